# syntax=docker/dockerfile:1
# A static program and the public CAs in an otherwise empty image:
#
#   docker build -f deploy/docker/Dockerfile -t proglog .
#
# deploy/README.md says how to run it, docs/kubernetes.md how to do so in Kubernetes.

FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY rust-toolchain.toml Cargo.toml Cargo.lock build.rs ./
COPY proto proto
COPY src src
COPY deploy/licenses deploy/ca-certificates deploy/
# With the default resolver, the program gets no features of test dependencies.
# The C library is linked statically. Packed relocations save a megabyte.
# Whoever runs the program can write to /data.
RUN sed -i '/^resolver = /d' Cargo.toml \
    && cargo rustc --profile dist --locked --bin proglog -- \
        -C target-feature=+crt-static -C link-arg=-Wl,-z,pack-relative-relocs \
    && install -D target/dist/proglog /image/proglog \
    && deploy/licenses /image/licenses \
    && deploy/ca-certificates /image \
    && install -d -m 0777 /image/data

FROM scratch
COPY LICENSE-APACHE LICENSE-MIT /
COPY --from=build /image/ /
USER 65532:65532
# A server in a container has to listen on all addresses, so it requires TLS and authentication, or --insecure.
ENV PROGLOG_DIR=/data \
    PROGLOG_LOG_FORMAT=json \
    PROGLOG_HTTP_ADDR=0.0.0.0:8080 \
    PROGLOG_GRPC_ADDR=0.0.0.0:8400
VOLUME ["/data"]
EXPOSE 8080 8400
STOPSIGNAL SIGTERM
ENTRYPOINT ["/proglog"]
CMD ["serve"]
