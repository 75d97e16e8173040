//! Serves the connections of the gateway's own listener.

use std::{convert::Infallible, pin::pin, sync::Arc};

use futures::FutureExt;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use rpcnet::Channel;
use rpcnet_gateway::{Accepted, Protocol};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{
    body,
    head_timer::HeadTimer,
    idle::IdleTimeout,
    linger,
    meters::{self, Gauge},
    routes,
    state::State,
};

pub(crate) struct Http1<C>(pub(crate) Arc<State<C>>);

/// The protocols that the listener offers in a TLS handshake.
pub(crate) const ALPN: &[&[u8]] = &[b"http/1.1"];

impl<C: Channel> Protocol for Http1<C> {
    const NAME: &'static str = "HTTP";
    const UNSENT_BYTES_MAX: Option<u32> = Some(128 * 1024);

    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static, accepted: Accepted) {
        serve(stream, accepted, &self.0).await;
    }
}

/// Serves the requests on one connection.
pub(crate) async fn serve<C: Channel>(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut accepted: Accepted,
    state: &Arc<State<C>>,
) {
    let caller = accepted.caller.clone();
    let busy = accepted.busy.clone();
    let stall_timeout = state.settings.stall_timeout;
    let _counted = meters::count(Gauge::Connections);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(caller.clone());
        routes::respond(Arc::clone(state), request.map(body::boxed), busy.clone()).map(Ok::<_, Infallible>)
    });
    let mut http = http1::Builder::new();
    let timer =
        HeadTimer::new(stall_timeout, state.settings.idle_timeout.unwrap_or(state.settings.default_idle_timeout));
    http.timer(timer.clone()).header_read_timeout(stall_timeout);
    http.max_buf_size(HEADER_BYTES_MAX).max_header_size(HEADER_BYTES_MAX).max_headers(HEADERS_MAX);
    let result = {
        let stream = TokioIo::new(IdleTimeout::new(&mut stream, stall_timeout, busy.clone(), timer));
        let mut connection = pin!(http.serve_connection(stream, service));
        tokio::select! {
            biased;
            result = &mut connection => result,
            () = accepted.until_leaving() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection to the HTTP gateway failed");
        if error.is_parse() {
            linger::discard_input(stream, stall_timeout).await;
        }
    }
}

/// The maximum size in bytes of the buffer for a request's head.
const HEADER_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of header lines. Each member of `tracestate` and `baggage` may have its own.
const HEADERS_MAX: usize = 256;
