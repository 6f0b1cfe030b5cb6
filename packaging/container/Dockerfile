# The image of a release, with the binary of the package:
#   packaging/build && docker build -f packaging/container/Dockerfile -t tocsin .
FROM docker.io/library/busybox:1.37-uclibc AS tools

FROM --platform=$BUILDPLATFORM docker.io/library/debian:13-slim AS files
ARG TARGETARCH
COPY target/packages/tocsin_*_${TARGETARCH}.deb /tmp/tocsin.deb
RUN dpkg-deb -x /tmp/tocsin.deb /package
COPY --from=tools /bin/ /tools/
COPY packaging/container/layout /tmp/layout
RUN sh /tmp/layout /package /image /tools

# Has glibc, certificates and time zones.
FROM gcr.io/distroless/base-nossl-debian13
COPY --from=files /image/ /
# With TOCSIN_IN_IMAGE, a node chooses its default paths by what is mounted.
ENV TOCSIN_IN_IMAGE=1 TOCSIN_LB_CONFIG_FILE=/etc/tocsin/lb.yml
# This is nobody, as in Alertmanager's image. Any other user works too.
USER 65534:65534
VOLUME /alertmanager
WORKDIR /alertmanager
EXPOSE 9093 9094 8404
ENTRYPOINT ["/usr/bin/tocsin"]
CMD ["node"]
