//! One HTTP port for the page, its calls and its login.

use std::{env, io, net::SocketAddr, time::Duration};

use axum::{Router, extract::ConnectInfo, middleware, response::Response, serve::ListenerExt};
use rpcnet::Server;
use tokio::{net::TcpListener, sync::oneshot, task::JoinHandle, time::timeout};
use tower_http::services::ServeDir;

/// The addresses at which Vite and this server provide the page in development mode.
pub const DEVELOPMENT_ORIGINS: [&str; 4] = [
    "http://127.0.0.1:5173",
    "http://localhost:5173",
    "http://127.0.0.1:7480",
    "http://localhost:7480",
];

/// A running HTTP server.
pub struct Site {
    stop: oneshot::Sender<()>,
    task: JoinHandle<io::Result<()>>,
}

/// Serves the folder `WEB_DIR` at the address `WEB_ADDR`, with the server's calls at `/rpc`.
pub async fn start(server: &Server) -> Result<Site, String> {
    let addr = env::var("WEB_ADDR").unwrap_or("127.0.0.1:7480".into());
    let folder = env::var("WEB_DIR").unwrap_or("web/dist".into());
    let listener = TcpListener::bind(&addr)
        .await
        .map_err(|error| format!("cannot listen on `{addr}`: {error}; set another WEB_ADDR"))?
        .tap_io(|stream| _ = stream.set_nodelay(true));
    println!("serving {folder} on http://{addr}");

    let calls = server
        .websocket_service()
        .with_peer_addr(|request| Some(request.get::<ConnectInfo<SocketAddr>>()?.0));
    let app = Router::new()
        .fallback_service(ServeDir::new(folder))
        .layer(middleware::map_response(revalidate))
        .route_service("/rpc", calls)
        .merge(crate::login::routes(server.monitor()))
        .into_make_service_with_connect_info::<SocketAddr>();
    let (stop, stopped) = oneshot::channel();
    let serving = axum::serve(listener, app).with_graceful_shutdown(async { _ = stopped.await });
    let task = tokio::spawn(serving.into_future());
    Ok(Site { stop, task })
}

/// Keeps browsers from using the cached page of an earlier deployment.
async fn revalidate(file: Response) -> impl axum::response::IntoResponse {
    ([("cache-control", "no-cache")], file)
}

impl Site {
    /// Closes the port, and waits at most `limit` for the requests in flight.
    pub async fn shutdown(self, limit: Duration) {
        drop(self.stop);
        _ = timeout(limit, self.task).await;
    }
}
