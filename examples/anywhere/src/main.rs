//! Calls one service over each transport. Only the target differs between the clients.

use std::{error::Error, future::ready, io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, extract::ConnectInfo, routing::get, serve::ListenerExt};
use rpcnet::{Context, HandlerError, Target, prelude::*};
use tokio::net::TcpListener;

#[rpcnet::service]
trait Mirror {
    /// Returns what the server knows about the caller.
    async fn caller(&self) -> Result<String, HandlerError>;
}

struct MyMirror;

impl Mirror for MyMirror {
    async fn caller(&self) -> Result<String, HandlerError> {
        let context = Context::current().ok_or("no context")?;
        Ok(match (context.peer_identity(), context.peer_addr()) {
            (Some(identity), _) => identity.to_string(),
            (None, Some(addr)) if addr.port() != 0 => addr.to_string(),
            (None, _) => "a caller without an address".to_owned(),
        })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("mirror.sock");
    let mut config = ServerConfig::development().with_tcp_fallback(true);
    if cfg!(unix) {
        config = config.with_unix_socket(&socket);
    }
    let server = Arc::new(Server::builder(config.build()?).service(MirrorServer::new(MyMirror)).start().await?);
    let (addr, web) = (server.local_addr(), start_web_application(&server).await?);

    let mut targets: Vec<Target> = vec![
        // Without a scheme, the client uses QUIC, and TCP if UDP is blocked.
        addr.into(),
        format!("tcp://{addr}").into(),
        format!("wss://{addr}").into(),
        format!("ws://{web}/rpc").into(),
        pipe_to(Arc::clone(&server)),
    ];
    targets.extend(cfg!(unix).then(|| Target::unix(socket)));
    for target in targets {
        let client = Client::connect(target.clone(), ClientConfig::development().build()?).await?;
        let caller = MirrorClient::new(client.clone()).caller().await?;
        println!("{:<9}  {target}: the server sees {caller}", client.carrier());
    }
    server.shutdown(Duration::from_secs(10)).await;
    Ok(())
}

/// Starts an axum application that shares its port with the server.
async fn start_web_application(server: &Server) -> io::Result<SocketAddr> {
    let rpc = server.websocket_service().with_peer_addr(|request| Some(request.get::<ConnectInfo<SocketAddr>>()?.0));
    let app = Router::new().route("/", get(async || "a web page")).route_service("/rpc", rpc);
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    tokio::spawn(axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).into_future());
    Ok(addr)
}

/// Returns a target whose connections are pipes in memory. Any other byte stream works in the same way.
fn pipe_to(server: Arc<Server>) -> Target {
    Target::from_streams("a pipe", move || {
        let (near, far) = tokio::io::duplex(64 * 1024);
        ready(server.serve_stream(far, None, None).map(|()| near).map_err(io::Error::other))
    })
}
