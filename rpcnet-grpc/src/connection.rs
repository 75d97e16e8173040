//! Serves the connections of the gateway's own listener.

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use hyper::{Request, body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use rpcnet::Channel;
use rpcnet_gateway::{Accepted, DrainPhase, LAST_WRITES, Protocol};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::sleep,
};

use crate::{GrpcService, activity::Activity, shared_writes::Unanswered};

/// HTTP/2 and HTTP/1.1.
pub(crate) struct Http<C> {
    service: GrpcService<C>,
    http: auto::Builder<TokioExecutor>,
}

/// The protocols that the listener offers in a TLS handshake.
pub(crate) const ALPN: &[&[u8]] = &[b"h2", b"http/1.1"];

impl<C: Channel> Http<C> {
    pub(crate) fn new(service: GrpcService<C>) -> Self {
        let calls_max = service.state.settings.calls_per_connection_max;
        let mut http = auto::Builder::new(TokioExecutor::new());
        http.http1().max_buf_size(HTTP1_BUFFER_BYTES);
        http.http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .max_concurrent_streams(calls_max)
            // A client may cancel all its calls at once.
            .max_pending_accept_reset_streams(calls_max as usize)
            .max_send_buf_size(SEND_BUFFER_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        Self { service, http }
    }

    async fn until_idle(&self, activity: &Activity) {
        let settings = &self.service.state.settings;
        sleep(settings.stall_timeout.min(settings.idle_timeout)).await;
        if !activity.is_unused() {
            activity.until_idle(settings.idle_timeout).await;
        }
    }
}

impl<C: Channel> Protocol for Http<C> {
    const NAME: &'static str = "gRPC";

    /// Asks the client to leave when the connection is old or idle, or a shutdown begins.
    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static, mut accepted: Accepted) {
        let caller = accepted.caller.clone();
        // Calls that the client has sent before it got the go-away are served.
        let service = Arc::new(self.service.for_caller(&caller, DrainPhase::Cancelling));
        let activity = Arc::clone(&service.activity);
        let unanswered = Unanswered::default();
        let respond = service_fn(|request: Request<Incoming>| {
            let service = Arc::clone(&service);
            let call = unanswered.begin();
            Box::pin(async move {
                let response = service.respond(request).await;
                drop(call);
                Ok::<_, Infallible>(response)
            })
        });
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), respond));
        tokio::select! {
            biased;
            result = unanswered.drive(connection.as_mut()) => {
                if let Err(error) = result {
                    tracing::debug!(%error, ?caller, "a connection to the gRPC gateway failed");
                }
                return;
            }
            () = accepted.until_leaving() => {}
            () = self.until_idle(&activity) => {}
        }
        connection.as_mut().graceful_shutdown();
        tokio::select! {
            _ = connection => {}
            // An idle client may never confirm the go-away.
            () = activity.until_idle(LAST_WRITES) => {}
        }
    }
}

/// The unread data that a client may send. A few streams with slow handlers leave room for the others.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 * STREAM_WINDOW_BYTES;

/// The unsent data of a stream beyond which it takes no further items.
const SEND_BUFFER_BYTES: usize = 64 * 1024;

/// Limits the head of a request.
const HTTP1_BUFFER_BYTES: usize = 64 * 1024;

/// The silence after which a ping checks that the client still exists.
const PING_INTERVAL: Duration = Duration::from_secs(60);
