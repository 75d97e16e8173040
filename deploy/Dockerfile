# Builds an image with one program of this workspace, and the CLI `rpcnet` for health checks.
#
#   docker build --file deploy/Dockerfile --tag rpcnet-deploy .
#
# For another program of this workspace, pass --build-arg PACKAGE=NAME.

FROM rust:1.100-slim-bookworm AS build
ARG PACKAGE=rpcnet-deploy
WORKDIR /source
COPY . .
ENV CARGO_PROFILE_RELEASE_DEBUG=false CARGO_PROFILE_RELEASE_STRIP=true
RUN --mount=type=cache,target=/source/target \
    cargo build --release --locked --package "$PACKAGE" --package rpcnet-cli \
    && mkdir -p /image/bin /image/etc \
    && cp "target/release/$PACKAGE" /image/bin/program \
    && cp target/release/rpcnet /image/bin/
# The final image contains only these programs, their libraries and the public CAs: no shell and no package manager.
RUN ldd /image/bin/* | grep -o '/lib[^ ]*' | sort --unique | xargs cp --dereference --parents --target-directory /image \
    && cp --parents /etc/ssl/certs/ca-certificates.crt /image \
    && echo 'hosts: files dns' > /image/etc/nsswitch.conf

FROM scratch
COPY --from=build /image /
USER 65532:65532
# Calls, their fallback, and gossip.
EXPOSE 7443/udp 7443/tcp 7444/udp
# Metrics, health checks and the dashboard.
EXPOSE 9464/tcp
# Uses the certificates that the variables RPCNET_CLIENT_… name. With another PORT, replace this check.
HEALTHCHECK --interval=10s --timeout=3s --start-period=10s \
    CMD ["/bin/rpcnet", "probe", "localhost:7443", "--timeout", "2s"]
ENTRYPOINT ["/bin/program"]
