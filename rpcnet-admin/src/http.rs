//! Serves HTTP.

use std::{
    collections::VecDeque,
    convert::Infallible,
    sync::Arc,
    time::{Duration, Instant},
};

use http_body_util::Full;
use hyper::{
    Request, Response,
    body::{Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use rpcnet::__internal::sockets::skip_proxy_header;
use tokio::{
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinSet},
    time::{self, sleep, sleep_until},
};

use crate::{admin::State, routes};

/// Accepts connections until the task is aborted.
///
/// If there are too many connections, a new one replaces the oldest one, so that idle connections cannot block health
/// checks.
pub(crate) async fn serve(listener: TcpListener, state: Arc<State>) {
    let mut connections = JoinSet::new();
    let mut oldest_first = VecDeque::new();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "the admin endpoint cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        while connections.try_join_next().is_some() {}
        oldest_first.retain(|connection: &AbortHandle| !connection.is_finished());
        if oldest_first.len() >= CONNECTIONS_MAX
            && let Some(oldest) = oldest_first.pop_front()
        {
            oldest.abort();
        }
        oldest_first.push_back(connections.spawn(serve_connection(stream, Arc::clone(&state))));
    }
}

async fn serve_connection(mut stream: TcpStream, state: Arc<State>) {
    if time::timeout(HEADER_TIMEOUT, skip_proxy_header(&mut stream)).await.is_err() {
        return;
    }
    let service = service_fn(|request: Request<Incoming>| {
        let state = Arc::clone(&state);
        async move { Ok::<_, Infallible>(respond(&state, request).await) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    if let Err(error) = http.serve_connection(TokioIo::new(stream), service).await {
        tracing::debug!(%error, "a connection to the admin endpoint failed");
    }
}

/// Creates a response. Health checks are answered immediately.
///
/// All other pages are created one at a time, and take at most a tenth of a thread's time. Otherwise, any local user
/// could delay the application's handlers, which run on the same threads.
async fn respond<B>(state: &State, request: Request<B>) -> Response<Full<Bytes>> {
    if ["/livez", "/readyz"].contains(&request.uri().path()) {
        return routes::respond(state, &request);
    }
    let mut next_page = state.next_page.lock().await;
    if let Some(earliest) = *next_page {
        sleep_until(earliest).await;
    }
    let began = Instant::now();
    let response = routes::respond(state, &request);
    *next_page = Some(time::Instant::now() + 9 * began.elapsed());
    response
}

const CONNECTIONS_MAX: usize = 64;
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::timeout,
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pages_are_delayed_but_not_health_checks() {
        let state = State::default();
        let start = time::Instant::now();
        let get = async |path: &str| {
            respond(&state, Request::get(path).body(()).expect("a request")).await;
            start.elapsed()
        };
        for path in ["/history", "/livez", "/readyz"] {
            assert_eq!(get(path).await, Duration::ZERO, "{path}");
        }
        assert!(get("/history").await > Duration::ZERO);
    }

    #[tokio::test]
    async fn health_check_may_begin_with_a_proxy_header() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut probe = TcpStream::connect(listener.local_addr()?).await?;
        let endpoint = tokio::spawn(serve(listener, Arc::default()));
        probe.write_all(b"PROXY UNKNOWN\r\nGET /livez HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
        let mut response = String::new();
        probe.read_to_string(&mut response).await?;
        assert!(response.starts_with("HTTP/1.0 200"), "{response}");
        endpoint.abort();
        Ok(())
    }

    #[tokio::test]
    async fn silent_clients_do_not_keep_out_health_checks() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let endpoint = tokio::spawn(serve(listener, Arc::default()));
        let mut silent = Vec::new();
        for _ in 0..2 * CONNECTIONS_MAX {
            silent.push(TcpStream::connect(address).await?);
        }
        let mut probe = TcpStream::connect(address).await?;
        probe.write_all(b"GET /livez HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
        let mut response = String::new();
        timeout(HEADER_TIMEOUT / 2, probe.read_to_string(&mut response)).await??;
        assert!(response.starts_with("HTTP/1.0 200"), "{response}");
        endpoint.abort();
        Ok(())
    }
}
