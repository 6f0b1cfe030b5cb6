# The image from source: docker build -t tocsin .
# Releases use packaging/container/Dockerfile, which ends with the same lines.
FROM docker.io/library/busybox:1.37-uclibc AS tools

FROM docker.io/library/rust:1-slim-trixie AS files
RUN apt-get update && apt-get install -y --no-install-recommends cmake make
WORKDIR /source
COPY . .
# The empty RUSTFLAGS turns off a flag in .cargo/config.toml that only the tests need.
RUN RUSTFLAGS= CARGO_PROFILE_DIST_DEBUG=false CARGO_PROFILE_DIST_STRIP=symbols \
        cargo build --locked --profile dist --bin tocsin \
    && install -D target/dist/tocsin /package/usr/bin/tocsin \
    && install -D -m 644 packaging/etc/lb.yml /package/etc/tocsin/lb.yml \
    && install -D -m 644 LICENSE /package/usr/share/doc/tocsin/copyright \
    && rm -r target
# Unlike the packaged binary, this one needs libgcc, which the base lacks.
RUN install -D -t /image/usr/lib /lib/*-linux-gnu/libgcc_s.so.1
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
