# docker build -f deploy/kubernetes/Dockerfile -t isthmus-csi:0.2.0 .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
# Linked statically: a copy runs on the machine itself (node.yaml), whose C library may be any.
RUN cargo rustc --profile dist --locked -p isthmus-csi --bin isthmus-csi -- -C target-feature=+crt-static \
    && mkdir /empty && cp target/dist/isthmus-csi /empty/ && chroot /empty /isthmus-csi --version

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends e2fsprogs mount util-linux xfsprogs \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /source/target/dist/isthmus-csi /usr/bin/isthmus-csi
ENTRYPOINT ["/usr/bin/isthmus-csi"]
