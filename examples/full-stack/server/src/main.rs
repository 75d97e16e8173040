//! Serves the browser client and its calls on one port. `examples/full-stack/run` builds both, and starts this program.

mod board;
mod login;
mod store;

use std::{env, error::Error, fs, net::SocketAddr, path::PathBuf, sync::Arc};

use axum::{Router, extract::ConnectInfo, http::header::CONTENT_TYPE, routing::get, serve::ListenerExt};
use board_api::BoardServer;
use rpcnet::prelude::*;
use tokio::net::TcpListener;

use board::MyBoard;
use store::Store;

/// The path, the file and the type of each part of the page.
const FILES: [(&str, &str, &str); 3] = [
    ("/", "index.html", "text/html"),
    ("/board-page.js", "board-page.js", "text/javascript"),
    ("/board-page_bg.wasm", "board-page_bg.wasm", "application/wasm"),
];

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder = PathBuf::from(env::args_os().nth(1).ok_or("start this example with examples/full-stack/run")?);
    let port: u16 = env::args().nth(2).map_or(Ok(0), |port| port.parse())?;
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    let origin = format!("http://{}", listener.local_addr()?);
    let store = Arc::new(Store::open(folder.join("board.json"))?);

    let sessions = Arc::clone(&store);
    let server = Server::builder(ServerConfig::without_tls().with_allowed_origins([&origin]).build()?)
        .authenticate(move |caller| std::future::ready(login::user_of(&sessions, &caller)))
        .service(BoardServer::new(MyBoard { store: Arc::clone(&store) }))
        .start()
        .await?;
    let rpc = server.websocket_service().with_peer_addr(|request| Some(request.get::<ConnectInfo<SocketAddr>>()?.0));

    let mut app = Router::new().route("/login", login::route(store)).route_service("/rpc", rpc);
    for (path, file, content_type) in FILES {
        let content = axum::body::Bytes::from(fs::read(folder.join(file))?);
        app = app.route(path, get(([(CONTENT_TYPE, content_type)], content)));
    }
    println!("Open {origin}");
    let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
    Ok(axum::serve(listener, app.into_make_service_with_connect_info::<SocketAddr>()).await?)
}
