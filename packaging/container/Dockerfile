# Tocsin in a container: docker build -f packaging/container/Dockerfile -t tocsin . (after packaging/build)
# docs/getting-started/containers.md says how to run it.
FROM --platform=$BUILDPLATFORM debian:13-slim AS files
ARG TARGETARCH
COPY target/packages/tocsin_*_${TARGETARCH}.deb /tmp/tocsin.deb
COPY packaging/container/layout /tmp/layout
RUN dpkg-deb -x /tmp/tocsin.deb /package && /tmp/layout /package /image

# Has glibc and certificates; no shell.
FROM gcr.io/distroless/base-nossl-debian13
COPY --from=files /image/ /
ENV TOCSIN_CONFIG_FILE=/etc/tocsin/alertmanager.yml TOCSIN_STORAGE_PATH=/data TOCSIN_LB_CONFIG_FILE=/etc/tocsin/lb.yml
# Any user will do, as long as it may write /data.
USER 65534:65534
VOLUME /data
EXPOSE 9093 9094 8404
ENTRYPOINT ["/usr/bin/tocsin"]
CMD ["node"]
