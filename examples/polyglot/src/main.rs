//! The director of a web application with authentication and Python workers. `examples/polyglot/run` starts all parts.
//!
//! It takes a directory and optionally a port. The directory has the page's files, the data, and the Unix socket for
//! the workers. The director prints the page's URL once `WORKERS` workers have dialed in.

mod contract;
mod login;
mod room;
mod table;

use std::{
    env,
    error::Error,
    fs,
    io::{Write, stdout},
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use axum::{
    Router,
    extract::ConnectInfo,
    http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE},
    routing::get,
    serve::ListenerExt,
};
use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, DialInWorkers};
use tokio::net::TcpListener;

use contract::{ChatServer, RoomServer};
use login::Logins;
use room::MyRoom;
use table::Table;

/// The number of workers that `run` starts.
const WORKERS: usize = 3;

/// The path, the file and the type of each part of the page.
const FILES: [(&str, &str, &str); 3] = [
    ("/", "index.html", "text/html"),
    ("/main.js", "main.js", "text/javascript"),
    ("/style.css", "style.css", "text/css"),
];
const POLICY: &str = "default-src 'self'; img-src data:; frame-ancestors 'none'";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(env::args_os().nth(1).ok_or("start this example with examples/polyglot/run")?);
    let port: u16 = env::args().nth(2).map_or(Ok(0), |port| port.parse())?;
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    let origin = format!("http://{}", listener.local_addr()?);

    // Clients of the Unix socket have an identity, their user id. Browser clients have none.
    let workers = DialInWorkers::new(|worker| match worker.identity {
        Some(_) => Ok(worker.tags.clone()),
        None => Err("workers must connect to the Unix socket".into()),
    });
    let config = ServerConfig::without_tls()
        .with_unix_socket(directory.join("workers.sock"))
        .with_allowed_origins([&origin])
        .with_calls_to_clients(true);
    let monitor = Arc::new(OnceLock::new());
    let logins =
        Arc::new(Logins { sessions: Table::open(directory.join("sessions.json"))?, server: Arc::clone(&monitor) });
    let session = Arc::clone(&logins).routes();
    let server = Server::builder(config.build()?)
        .authenticate(move |caller| Arc::clone(&logins).authenticate(caller))
        .service(workers.service());
    let models = ClusterClient::new(workers, ClientConfig::without_tls().build()?).channel("role=model");
    let room = MyRoom { messages: Table::open(directory.join("messages.json"))?, server: Arc::clone(&monitor) };
    let server = server.service(RoomServer::new(room)).service(ChatServer::forward(models.clone())).start().await?;
    monitor.get_or_init(|| server.monitor());

    let rpc = server.websocket_service().with_peer_addr(|request| Some(request.get::<ConnectInfo<SocketAddr>>()?.0));
    let mut app = Router::new().route("/session", session).route_service("/rpc", rpc);
    for (path, file, content_type) in FILES {
        let headers = [(CONTENT_TYPE, content_type), (CONTENT_SECURITY_POLICY, POLICY)];
        app = app.route(path, get((headers, fs::read_to_string(directory.join(file))?)));
    }

    models.wait_for_workers(WORKERS).await?;
    writeln!(stdout(), "{origin}")?;
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    Ok(axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).await?)
}
