# All four programs: isthmusd, domain-ctl, isthmus-csi and isthmus-operator.
# docker build -f deploy/kubernetes/Dockerfile -t isthmus-csi:0.4.0 .
FROM rust:1.95-bookworm AS build
ARG PROFILE=dist
WORKDIR /source
COPY . .
RUN cargo build --profile "$PROFILE" --locked --bin isthmusd --bin domain-ctl --bin isthmus-operator
# Linked statically: a copy runs on the machine itself (node.yaml), whose C library may be any.
RUN cargo rustc --profile "$PROFILE" --locked -p isthmus-csi --bin isthmus-csi -- -C target-feature=+crt-static \
    && mkdir /programs && cp target/*/isthmusd target/*/domain-ctl target/*/isthmus-csi target/*/isthmus-operator /programs/ \
    && chroot /programs /isthmus-csi --version

FROM debian:bookworm-slim
# For the driver: the file systems' tools and cryptsetup. For the operator: time zones, and what hooks need.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends cryptsetup-bin e2fsprogs mount util-linux xfsprogs ca-certificates curl tzdata \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 9540 isthmus \
    && useradd --uid 9540 --gid isthmus --home-dir /var/lib/isthmus --shell /usr/sbin/nologin isthmus
COPY --from=build /programs/ /usr/bin/
ENTRYPOINT ["/usr/bin/isthmus-csi"]
