# The CSI driver and the operator.
# docker build -f deploy/kubernetes/Dockerfile -t isthmus-csi:0.4.0 .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
# Linked statically: a copy runs on the machine itself (node.yaml), whose C library may be any.
RUN cargo rustc --profile dist --locked -p isthmus-csi --bin isthmus-csi -- -C target-feature=+crt-static \
    && mkdir /empty && cp target/dist/isthmus-csi /empty/ && chroot /empty /isthmus-csi --version
RUN cargo build --profile dist --locked -p isthmus-operator --bin isthmus-operator

FROM debian:bookworm-slim
# For the driver: the file systems' tools and cryptsetup. For the operator: time zones, and what hooks need.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends cryptsetup-bin e2fsprogs mount util-linux xfsprogs ca-certificates curl tzdata \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /source/target/dist/isthmus-csi /source/target/dist/isthmus-operator /usr/bin/
ENTRYPOINT ["/usr/bin/isthmus-csi"]
