# docker build -f deploy/container/Dockerfile -t isthmus:0.4.0 .
# How to run it: docs/start/install.md.
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN deploy/package/build --only deb --fast --output /package

FROM debian:bookworm-slim
# A fixed id, so that the next image can read this one's volumes.
RUN --mount=from=build,source=/package,target=/package \
    groupadd --gid 9540 isthmus \
    && useradd --uid 9540 --gid isthmus --home-dir /var/lib/isthmus --shell /usr/sbin/nologin isthmus \
    && dpkg --install /package/isthmus_*.deb
USER 9540:9540
VOLUME ["/etc/isthmus", "/var/lib/isthmus"]
EXPOSE 9540/tcp 9540/udp 9443/tcp 10809/tcp
ENTRYPOINT ["/usr/bin/isthmusd"]
CMD ["run"]
