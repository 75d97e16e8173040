//! The director of a chat page whose tokens come from Python workers. `examples/polyglot/run` starts all parts.
//!
//! It takes a directory, in which it finds the page's script and creates the Unix socket for the workers. It prints
//! the page's URL once `WORKERS` workers have dialed in.

mod chat;

use std::{
    env,
    error::Error,
    fs,
    io::{Write, stdout},
    path::PathBuf,
};

use axum::{Router, http::header::CONTENT_TYPE, response::Html, routing::get, serve::ListenerExt};
use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, DialInWorkers};
use tokio::net::TcpListener;

use chat::ChatServer;

/// The number of workers that `run` starts.
const WORKERS: usize = 3;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(env::args_os().nth(1).ok_or("start this example with examples/polyglot/run")?);
    let script = fs::read_to_string(directory.join("page.js"))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let origin = format!("http://{}", listener.local_addr()?);

    // Clients of the Unix socket have an identity, their user id. Web pages have none.
    let workers = DialInWorkers::new(|worker| match worker.identity {
        Some(_) => Ok(worker.tags.clone()),
        None => Err("workers must connect to the Unix socket".into()),
    });
    let config = ServerConfig::without_tls()
        .with_unix_socket(directory.join("workers.sock"))
        .with_allowed_origins([&origin])
        .with_calls_to_clients(true);
    let server = Server::builder(config.build()?).service(workers.service());
    let models = ClusterClient::new(workers, ClientConfig::without_tls().build()?).channel("role=model");
    let server = server.service(ChatServer::forward(models.clone())).start().await?;

    let app = Router::new()
        .route("/", get(Html(include_str!("../page.html"))))
        .route("/page.js", get(([(CONTENT_TYPE, "text/javascript")], script)))
        .route_service("/rpc", server.websocket_service());
    models.wait_for_workers(WORKERS).await?;
    writeln!(stdout(), "{origin}")?;
    Ok(axum::serve(listener.tap_io(|stream| drop(stream.set_nodelay(true))), app).await?)
}
