//! The carrier of this process, which the variable `CARRIER` selects. The cases identify a server by its address alone.

use std::net::SocketAddr;

use rpcnet::{Server, ServerConfigBuilder, Target};

use crate::Outcome;

#[cfg(not(feature = "carriers"))]
pub(crate) fn target(server: SocketAddr) -> Outcome<Target> {
    Ok(server.into())
}

#[cfg(not(feature = "carriers"))]
pub(crate) async fn start<F: Future<Output = Outcome<Server>>>(
    config: ServerConfigBuilder,
    start: impl FnOnce(ServerConfigBuilder) -> F,
) -> Outcome<Server> {
    start(config).await
}

#[cfg(feature = "carriers")]
pub(crate) fn target(server: SocketAddr) -> Outcome<Target> {
    Ok(match name().as_str() {
        "" | "quic" => server.into(),
        scheme @ ("tcp" | "wss") => format!("{scheme}://{server}").into(),
        "unix" => Target::unix(socket_path(server.port())),
        other => return Err(format!("unknown CARRIER `{other}`: use quic, tcp, wss or unix").into()),
    })
}

/// Starts a server that listens on the carrier.
#[cfg(feature = "carriers")]
pub(crate) async fn start<F: Future<Output = Outcome<Server>>>(
    config: ServerConfigBuilder,
    start: impl FnOnce(ServerConfigBuilder) -> F,
) -> Outcome<Server> {
    if name() != "unix" {
        return start(config.with_tcp_fallback(["tcp", "wss"].contains(&name().as_str()))).await;
    }
    // The socket gets its final name when the port is known.
    let path = socket_path(format_args!("of-{}", std::process::id()));
    let server = start(config.with_unix_socket(&path)).await?;
    std::fs::rename(path, socket_path(server.local_addr().port()))?;
    Ok(server)
}

#[cfg(feature = "carriers")]
fn name() -> String {
    std::env::var("CARRIER").unwrap_or_default()
}

#[cfg(feature = "carriers")]
fn socket_path(name: impl std::fmt::Display) -> std::path::PathBuf {
    std::env::temp_dir().join(format!("conformance-{name}"))
}
