//! Serves the connections of the gateway's own listener.

use std::{
    convert::Infallible,
    error::Error,
    pin::{Pin, pin},
    sync::Arc,
};

use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use rpcnet::Channel;
use rpcnet_gateway::{Accepted, DrainPhase, LAST_WRITES, Protocol};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::sleep,
};

use crate::{
    GrpcService, ResponseBody,
    activity::Activity,
    http2,
    service::CallerService,
    shared_writes::Unanswered,
    socket::{Socket, Version},
};

/// HTTP/2 and HTTP/1.1.
pub(crate) struct Http<C> {
    service: GrpcService<C>,
}

/// The protocols that the listener offers in a TLS handshake.
pub(crate) const ALPN: &[&[u8]] = &[b"h2", b"http/1.1"];

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

impl<C: Channel> Http<C> {
    pub(crate) fn new(service: GrpcService<C>) -> Self {
        Self { service }
    }

    /// Waits until the connection is old or idle, or a shutdown begins.
    async fn until_leaving(&self, accepted: &mut Accepted, activity: &Activity) {
        tokio::select! {
            () = accepted.until_leaving() => {}
            () = self.until_idle(activity) => {}
        }
    }

    async fn until_idle(&self, activity: &Activity) {
        let settings = &self.service.state.settings;
        sleep(settings.stall_timeout.min(settings.idle_timeout)).await;
        if !activity.is_unused() {
            activity.until_idle(settings.idle_timeout).await;
        }
    }

    async fn serve_either(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        accepted: &mut Accepted,
    ) -> Outcome {
        let state = &self.service.state;
        let caller = accepted.caller.clone();
        // Calls that the client has sent before it got the go-away are served.
        let service = Arc::new(self.service.for_caller(&caller, DrainPhase::Cancelling));
        let activity = &*service.activity;
        let mut leaving = pin!(self.until_leaving(accepted, activity));
        let (socket, version) = tokio::select! {
            biased;
            detected = Socket::detect(stream) => detected?,
            () = &mut leaving => return Ok(()),
        };
        let unanswered = Unanswered::default();
        match version {
            Version::Http1 => {
                let respond = service_fn(|request| Box::pin(respond(Arc::clone(&service), request)));
                let connection = http1::Builder::new()
                    .max_buf_size(HTTP1_BUFFER_BYTES)
                    .serve_connection(TokioIo::new(socket), respond);
                run(connection, http1::Connection::graceful_shutdown, leaving, &unanswered, activity).await
            }
            Version::Http2 => {
                let memory = state.unread_uploads.account(&caller);
                let connection = tokio::select! {
                    biased;
                    ready = http2::Connection::handshake(socket, &service, &state.settings, &memory, &unanswered) => ready?,
                    () = &mut leaving => return Ok(()),
                };
                run(connection, http2::Connection::graceful_shutdown, leaving, &unanswered, activity).await
            }
        }
    }
}

impl<C: Channel> Protocol for Http<C> {
    const NAME: &'static str = "gRPC";

    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static, mut accepted: Accepted) {
        if let Err(error) = self.serve_either(stream, &mut accepted).await {
            tracing::debug!(%error, caller = ?accepted.caller, "a connection to the gRPC gateway failed");
        }
    }
}

async fn respond<C: Channel>(
    service: Arc<CallerService<C>>,
    request: Request<Incoming>,
) -> Result<Response<ResponseBody>, Infallible> {
    Ok(service.respond(request).await)
}

/// Runs a connection, and asks its client to leave once `leaving` completes.
async fn run<F: Future<Output = Result<(), E>>, E: Error + Send + Sync + 'static>(
    connection: F,
    ask_to_leave: fn(Pin<&mut F>),
    leaving: impl Future<Output = ()>,
    unanswered: &Unanswered,
    activity: &Activity,
) -> Outcome {
    let mut connection = pin!(connection);
    tokio::select! {
        biased;
        result = unanswered.drive(connection.as_mut()) => return Ok(result?),
        () = leaving => {}
    }
    ask_to_leave(connection.as_mut());
    tokio::select! {
        _ = connection => {}
        // An idle client may never confirm the go-away.
        () = activity.until_idle(LAST_WRITES) => {}
    }
    Ok(())
}

/// Limits the head of a request.
const HTTP1_BUFFER_BYTES: usize = 64 * 1024;
