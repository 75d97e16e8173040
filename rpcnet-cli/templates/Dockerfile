# Builds an image with the server: docker build --tag {image} .
#
# Docker reads only this folder. If Cargo.toml has a `path` to rpcnet outside of it, first follow README.md.

FROM rust:1.100-slim-bookworm AS skeleton
WORKDIR /source
COPY . .
# A project without code, which changes only with the dependencies.
RUN mkdir -p /skeleton/src/bin && cp -a Cargo.* /skeleton && if [ -d vendor ]; then cp -a vendor /skeleton; fi \
    && echo 'fn main() {}' > /skeleton/src/bin/server.rs && touch /skeleton/src/lib.rs

FROM rust:1.100-slim-bookworm AS build
WORKDIR /source
COPY --from=skeleton /skeleton .
# Docker caches this step, which also creates a missing Cargo.lock. If the manifest needs further files, the next one
# builds the dependencies instead.
RUN cargo build --release --bin server || true
COPY . .
RUN touch src/lib.rs src/bin/server.rs && cargo build --locked --release --bin server

FROM debian:bookworm-slim
WORKDIR /app
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/server server
USER 65532:65532
# The container needs settings: a mounted file in RPCNET_CONFIG, or RPCNET_SERVER_WITHOUT_TLS=true behind a proxy.
ENV RPCNET_SERVER_DEVELOPMENT=false
ENV RPCNET_SERVER_CERTIFICATE_RELOAD_INTERVAL=1m
EXPOSE 7443/udp 7443/tcp
# Platforms such as Cloud Run choose the port with PORT.
ENTRYPOINT ["sh", "-c", "RPCNET_SERVER_BIND_ADDR=${RPCNET_SERVER_BIND_ADDR:-0.0.0.0:${PORT:-7443}} exec /app/server \"$@\"", "--"]
