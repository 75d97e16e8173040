//! Serves a connection of HTTP/2.
//!
//! It uses h2 instead of hyper's server, which cannot change the windows of an open connection.

mod reply;
mod single;
mod upload;
mod windows;

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use h2::{PingPong, RecvStream, server::SendResponse};
use http_body_util::Either;
use hyper::Request;
use parking_lot::Mutex;
use rpcnet::Channel;
use rpcnet_gateway::Account;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, sleep_until, timeout},
};

pub(crate) use self::upload::Eviction;
use self::windows::Windows;
use crate::{service::CallerService, shared_writes::Unanswered, socket::Socket, state::Settings};

/// A future that serves each request in a task, until the connection ends.
pub(crate) struct Connection<'a, S, C> {
    h2: h2::server::Connection<Socket<S>, Bytes>,
    windows: Windows,
    lost: Option<BoxFuture<'static, ()>>,
    service: &'a Arc<CallerService<C>>,
    unanswered: &'a Unanswered,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin, C: Channel> Connection<'a, S, C> {
    /// Starts a connection whose unread uploads count towards `memory`.
    pub(crate) async fn handshake(
        socket: Socket<S>,
        service: &'a Arc<CallerService<C>>,
        settings: &Settings,
        memory: &Arc<Account>,
        unanswered: &'a Unanswered,
    ) -> Result<Self, h2::Error> {
        let read_at = Arc::clone(&socket.read_at);
        let mut h2 = Windows::builder()
            .max_concurrent_streams(settings.calls_per_connection_max)
            // A client may cancel all its calls at once.
            .max_pending_accept_reset_streams(settings.calls_per_connection_max as usize)
            .max_header_list_size(HEADER_BYTES_MAX)
            .max_send_buffer_size(SEND_BUFFER_BYTES)
            .handshake(socket)
            .await?;
        let lost = h2.ping_pong().map(|pings| until_lost(pings, read_at).boxed());
        Ok(Self { h2, windows: Windows::new(memory, settings.stall_timeout), lost, service, unanswered })
    }

    /// Sends a go-away. The calls in flight continue.
    pub(crate) fn graceful_shutdown(self: Pin<&mut Self>) {
        self.get_mut().h2.graceful_shutdown();
    }

    fn spawn(&mut self, request: Request<RecvStream>, mut reply: SendResponse<Bytes>) {
        let (mut head, stream) = request.into_parts();
        let body = if self.service.streams_requests(&head) {
            let (body, eviction) = self.windows.add_upload(stream);
            head.extensions.insert(eviction);
            Either::Left(body)
        } else {
            Either::Right(self.windows.add_single(stream, &head.headers))
        };
        let service = Arc::clone(self.service);
        let call = self.unanswered.begin();
        // The future is large, and tokio moves a task several times.
        let respond = Box::pin(async move {
            let response = service.respond(Request::from_parts(head, body)).await;
            drop(call);
            response
        });
        tokio::spawn(async move {
            if let Err(error) = reply::send(respond, &mut reply).await {
                tracing::debug!(%error, "a response of the gRPC gateway was cut off");
            }
        });
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, C: Channel> Future for Connection<'_, S, C> {
    type Output = io::Result<()>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if this.lost.as_mut().is_some_and(|lost| lost.poll_unpin(cx).is_ready()) {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client has not answered a ping")));
        }
        loop {
            this.windows.adjust(&mut this.h2, cx);
            let Some(accepted) = ready!(this.h2.poll_accept(cx)) else { return Poll::Ready(Ok(())) };
            let (request, reply) = accepted.map_err(io::Error::other)?;
            this.spawn(request, reply);
        }
    }
}

/// Waits until a silent client fails to answer a ping.
async fn until_lost(mut pings: PingPong, read_at: Arc<Mutex<Instant>>) {
    loop {
        let due = *read_at.lock() + PING_INTERVAL;
        if Instant::now() < due {
            sleep_until(due).await;
        } else if !matches!(timeout(PING_TIMEOUT, pings.ping(h2::Ping::opaque())).await, Ok(Ok(_))) {
            return;
        }
    }
}

/// Limits the head of a request.
const HEADER_BYTES_MAX: u32 = 16 * 1024;

/// The unsent data of a stream beyond which it takes no further items.
const SEND_BUFFER_BYTES: usize = 64 * 1024;

/// The silence after which a ping checks that the client still exists, and the time for its answer.
const PING_INTERVAL: Duration = Duration::from_secs(60);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
