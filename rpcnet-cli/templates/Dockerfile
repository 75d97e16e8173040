# Builds an image with the server: docker build --tag {image} .
#
# Docker reads only this folder. If Cargo.toml has a `path` to rpcnet outside of it, first follow README.md.

FROM rust:1.95-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --bin server

FROM debian:bookworm-slim
WORKDIR /app
COPY --from=build /source/target/release/server server
USER 65532:65532
# Development mode refuses this address, so the container needs settings: set RPCNET_CONFIG to a mounted file.
ENV RPCNET_SERVER_BIND_ADDR=0.0.0.0:7443
EXPOSE 7443/udp 7443/tcp
ENTRYPOINT ["/app/server"]
