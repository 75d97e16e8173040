//! The carrier of this process, which the variable `CARRIER` selects. The cases identify a server by its address alone.

use std::{net::SocketAddr, sync::Arc};

use rpcnet::{Server, ServerConfigBuilder, Target};

use crate::Outcome;

pub(crate) fn target(server: SocketAddr) -> Outcome<Target> {
    Ok(match name().as_str() {
        "" | "quic" => server.into(),
        scheme @ ("tcp" | "wss") => format!("{scheme}://{server}").into(),
        "unix" => Target::unix(socket_path(server.port())),
        "stream" => Target::from_streams("plain TCP", move || open_stream(server)),
        other => return Err(format!("unknown CARRIER `{other}`: use quic, tcp, wss, unix or stream").into()),
    })
}

/// Starts a server that listens on the carrier.
pub(crate) async fn start<F: Future<Output = Outcome<Server>>>(
    config: ServerConfigBuilder,
    start: impl FnOnce(ServerConfigBuilder) -> F,
) -> Outcome<Arc<Server>> {
    let config = config.with_allowed_origins(std::env::var("ORIGIN"));
    if name() != "unix" {
        let server = Arc::new(start(config.with_tcp_fallback(["tcp", "wss"].contains(&name().as_str()))).await?);
        if name() == "stream" {
            serve_streams(&server).await?;
        }
        return Ok(server);
    }
    // The socket gets its final name when the port is known.
    let path = socket_path(format_args!("of-{}", std::process::id()));
    let server = start(config.with_unix_socket(&path)).await?;
    std::fs::rename(path, socket_path(server.local_addr().port()))?;
    Ok(Arc::new(server))
}

/// Accepts TCP connections with the server's port number, and passes them to it as custom streams.
async fn serve_streams(server: &Arc<Server>) -> Outcome {
    let listener = tokio::net::TcpListener::bind(own_addr(server.local_addr().port())).await?;
    let server = Arc::downgrade(server);
    tokio::spawn(async move {
        while let (Ok((stream, addr)), Some(server)) = (listener.accept().await, server.upgrade()) {
            // The client notices that its stream was dropped.
            let _ = (stream.set_nodelay(true), server.serve_stream(stream, Some(addr), None));
        }
    });
    Ok(())
}

async fn open_stream(server: SocketAddr) -> std::io::Result<tokio::net::TcpStream> {
    let stream = tokio::net::TcpStream::connect(own_addr(server.port())).await?;
    stream.set_nodelay(true).map(|()| stream)
}

fn name() -> String {
    std::env::var("CARRIER").unwrap_or_default()
}

fn socket_path(name: impl std::fmt::Display) -> std::path::PathBuf {
    std::env::temp_dir().join(format!("conformance-{name}"))
}

/// Returns an address of loopback on which no other program uses the TCP port. Other systems than Linux and
/// Windows have only 127.0.0.1, where the port may be in use.
fn own_addr(port: u16) -> SocketAddr {
    ([127, 0, 0, if cfg!(any(target_os = "linux", windows)) { 77 } else { 1 }], port).into()
}
