//! Accepts the streams of a connection, and serves all of them in one task.
//!
//! So the streams of a connection never run at the same time, connections take turns regardless of their numbers of
//! streams, and the responses of many handlers reach the carrier together.

use std::{
    future::{pending, poll_fn},
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, ready},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture, poll};
use tokio::time::{sleep, sleep_until, timeout};

use super::{Session, control, future_set::FutureSet, lane::Lane, own_stream, streaming};
use crate::{
    ErrorKind, Executed, RpcError,
    call::CountGuard,
    carrier::{Acceptor, FrameReceiver, SendStream, Stream},
    dispatch::Arrival,
    limits::{Charge, MemoryReservation, RateLimiter, Resource, STALL_TIMEOUT},
    sys::{Gather, yield_task},
    wire::{CloseCode, ProtocolError, StreamKind},
};

/// The streams of a connection, and its other futures. Each is polled only when it was woken.
pub(super) struct Streams<'a> {
    session: &'a Arc<Session>,
    futures: FutureSet<BoxFuture<'a, Event<'a>>>,
    /// Counts the calls that the client has abandoned.
    abandoned: RateLimiter,
}

/// The result of one of the futures.
enum Event<'a> {
    Accepted(Box<(Acceptor, Stream)>),
    /// This future continues to serve the stream.
    Continued(BoxFuture<'a, Event<'a>>),
    StreamEnded(Result<(), RpcError>),
    HelloDue,
    Close(CloseCode),
}

impl<'a> Streams<'a> {
    /// The connection must be closed when `end` completes.
    pub(super) fn new(session: &'a Arc<Session>, acceptor: Acceptor, end: BoxFuture<'a, CloseCode>) -> Self {
        let abandoned = RateLimiter::new(ABANDONED_INTERVAL, ABANDONED_BURST);
        let mut streams = Self { session, futures: FutureSet::default(), abandoned };
        streams.futures.push(Box::pin(end.map(Event::Close)));
        streams.futures.push(Box::pin(sleep(session.host.hello_timeout).map(|()| Event::HelloDue)));
        streams.accept_next(acceptor);
        streams
    }

    /// Serves streams until the connection ends or must be closed.
    pub(super) async fn serve(&mut self) -> CloseCode {
        let session = self.session;
        let mut responses = Gather::default();
        poll_fn(|cx| {
            ready!(responses.poll(session.share.has_several_calls(), cx));
            // Only a bug in this crate can cause a panic here. The connection's state is then unreliable.
            let polled = catch_unwind(AssertUnwindSafe(|| session.carrier.send_together(|| self.poll_woken(cx))));
            polled.unwrap_or_else(|_| Poll::Ready(violation(session, "the server has panicked")))
        })
        .await
    }

    fn poll_woken(&mut self, cx: &mut task::Context<'_>) -> Poll<CloseCode> {
        for _ in 0..POLLS_AT_ONCE {
            let Some(key) = self.futures.next_woken(cx) else { return Poll::Pending };
            if let Some((_, event)) = self.futures.poll(key, FutureExt::poll_unpin)
                && let Some(code) = self.handle(event)
            {
                return Poll::Ready(code);
            }
            if self.session.is_turn_over.load(Ordering::Relaxed) {
                self.session.is_turn_over.store(false, Ordering::Relaxed);
                break;
            }
        }
        yield_task(cx);
        Poll::Pending
    }

    /// Returns a code if the connection must be closed.
    fn handle(&mut self, event: Event<'a>) -> Option<CloseCode> {
        let session = self.session;
        match event {
            Event::Accepted(accepted) => self.start(*accepted),
            Event::Continued(serving) => self.futures.push(serving),
            Event::StreamEnded(Ok(())) => {}
            Event::StreamEnded(Err(error)) if error.kind() == ErrorKind::Protocol => {
                return Some(violation(session, error));
            }
            Event::StreamEnded(Err(_)) => self.count_abandoned(),
            Event::HelloDue if session.hello.get().is_some() => {}
            Event::HelloDue if session.gate.is_logging_in() => {
                session.share.log("client disconnected: `authenticate` has exceeded the handshake timeout", "");
                return Some(CloseCode::Done);
            }
            Event::HelloDue => {
                session.share.log("client disconnected: no hello frame within the handshake timeout", "");
                return Some(CloseCode::HelloTimeout);
            }
            Event::Close(code) => return Some(code),
        }
        None
    }

    /// Starts serving a stream, and waiting for the next one.
    fn start(&mut self, (acceptor, stream): (Acceptor, Stream)) {
        let session = self.session;
        let identified = identify(session, stream).map(|identified| match identified {
            Ok(serving) => Event::Continued(serving),
            Err(error) => Event::StreamEnded(Err(error)),
        });
        self.futures.push(Box::pin(identified));
        self.accept_next(acceptor);
    }

    fn accept_next(&mut self, mut acceptor: Acceptor) {
        let session = self.session;
        let earliest = self.abandoned.next_permitted();
        self.futures.push(Box::pin(async move {
            if let Some(earliest) = earliest {
                Box::pin(sleep_until(earliest)).await;
            }
            if session.credits.due_count() > UNSENT_GRANTS_MAX || session.share.has_many_unused_streams() {
                Box::pin(session.until_more_streams_fit()).await;
            }
            match acceptor.accept().await {
                Ok(Some(stream)) => Event::Accepted(Box::new((acceptor, stream))),
                Err(error) if error.kind() == ErrorKind::Protocol => Event::Close(violation(session, error)),
                ended => {
                    let reason = ended.err().map_or("closed by the client".into(), |error| error.to_string());
                    let link = &session.share.link;
                    tracing::debug!(peer = %link.peer_addr(), carrier = %link.carrier(), %reason, "connection ended");
                    Event::Close(CloseCode::Done)
                }
            }
        }));
    }

    fn count_abandoned(&mut self) {
        self.abandoned.record();
        if self.abandoned.is_exceeded() {
            self.session.share.log("client throttled: it abandons more than 1,000 calls per second", "");
        }
    }
}

fn violation(session: &Session, error: impl std::fmt::Display) -> CloseCode {
    session.share.log("client disconnected: protocol violation: ", error);
    CloseCode::Protocol
}

/// Reads the kind of a stream, and returns the future that serves it. An error of the kind `Protocol` closes the
/// connection.
///
/// Each kind has its own future, because most streams of a server are idle lanes and control streams, which are small.
async fn identify(session: &Arc<Session>, (receive, send): Stream) -> Result<BoxFuture<'_, Event<'_>>, RpcError> {
    let mut frames = FrameReceiver::opened(receive);
    let kind = session.first_data(frames.kind()).await?;
    let arrival = match kind {
        StreamKind::Control if session.has_control_stream.swap(true, Ordering::Relaxed) => {
            return Err(ProtocolError::SecondControlStream.into());
        }
        StreamKind::Control => return Ok(Box::pin(control::serve(session, frames, send).map(Event::StreamEnded))),
        _ if session.hello.get().is_none() => return Err(ProtocolError::StreamBeforeHello.into()),
        StreamKind::Lane => return Ok(Box::pin(serve_lane(session, frames, send).map(Event::StreamEnded))),
        StreamKind::Call => Arrival::Unary,
        StreamKind::Streaming => Arrival::Streaming(0),
        StreamKind::Response => return Err(ProtocolError::UnknownStream { kind: kind.byte() }.into()),
    };
    Ok(Box::pin(own_stream::serve(session, arrival, frames, send).map(|served| match served {
        Ok(Some(call)) => Event::Continued(Box::pin(streaming::serve(call).map(Event::StreamEnded))),
        ended => Event::StreamEnded(ended.map(drop)),
    })))
}

fn serve_lane(
    session: &Arc<Session>,
    frames: FrameReceiver,
    send: SendStream,
) -> impl Future<Output = Result<(), RpcError>> {
    let share = &session.share;
    let id = send.id();
    // The lane is created outside of the future, which would otherwise store the stream twice.
    let mut lane = Lane::new(session, frames, send);
    async move {
        let (open, number) = session.open_lane(id, lane.response_queue())?;
        let _memory = (number > UNCOUNTED_LANES).then(|| MemoryReservation::of_stream(share));
        let _counted = CountGuard::begin(&session.host.lanes);
        let ended_by_client = lane.serve().await?;
        // The timeout is needed because a client may answer pings, but never read its responses.
        let closed = timeout(STALL_TIMEOUT, lane.close()).await;
        drop(open);
        if !ended_by_client {
            // Returning would drop the stream, which asks the client to stop sending. The client might then fail before
            // it reads its last responses.
            pending::<()>().await;
        }
        if closed.is_err() {
            // The carrier would keep the responses, although their memory is no longer reserved. Resetting the stream
            // is no alternative, because QUIC then fails the connection if the responses exceed the client's window.
            let reason = "client disconnected: it has ended a stream, but does not read the responses on it";
            share.disconnect(CloseCode::Stalled, reason);
        }
        Ok(())
    }
}

impl Session {
    /// Lets other tasks run. The current stream continues after the other woken streams of this connection.
    pub(super) fn end_turn(&self, cx: &task::Context<'_>) {
        self.is_turn_over.store(true, Ordering::Relaxed);
        cx.waker().wake_by_ref();
    }

    /// Waits for the first data on a stream that a client has opened. If nothing arrives within the stall timeout, the
    /// client is disconnected.
    pub(super) async fn first_data<T>(&self, first: impl Future<Output = Result<T, RpcError>>) -> Result<T, RpcError> {
        let mut first = pin!(first);
        if let Poll::Ready(read) = poll!(&mut first) {
            return read;
        }
        let _memory = MemoryReservation::of_stream(&self.share);
        let _unused = Charge::new(&self.share, Resource::UnusedStreams, 1);
        if let Ok(read) = timeout(STALL_TIMEOUT, first).await {
            return read;
        }
        self.share.disconnect(CloseCode::Stalled, "client disconnected: it opens streams without sending requests");
        Err(RpcError::new(ErrorKind::Stream, Executed::No, "no data on a new stream"))
    }

    /// Waits until the client has sent the requests of its open streams, and has read their credit or refusals. Its
    /// further streams take less memory in the carrier.
    async fn until_more_streams_fit(&self) {
        while (self.credits.due_count() > UNSENT_GRANTS_MAX || self.share.has_many_unused_streams())
            && self.carrier.close_reason().is_none()
        {
            sleep(ACCEPT_INTERVAL).await;
        }
    }
}

/// The number of polls of a connection's futures before other tasks run. One packet can open hundreds of streams, and
/// other clients would wait behind them (`benches/attacks`, `reopened-streams`).
const POLLS_AT_ONCE: usize = 32;

/// The number of calls with their own streams that a client may abandon at once. Afterwards, it may abandon one
/// call per [`ABANDONED_INTERVAL`]. Starting such a call costs the server more than the client (compare CVE-2023-44487,
/// HTTP/2 rapid reset).
const ABANDONED_BURST: u32 = 1000;
const ABANDONED_INTERVAL: Duration = Duration::from_millis(1);

/// The number of lanes that each client can open without a memory reservation. Clients with a long round-trip time open
/// this many by default. If these lanes needed reservations, the memory limit would prevent thousands of such clients
/// from connecting.
const UNCOUNTED_LANES: usize = 4;

/// The number of streams with unsent credit beyond which no stream is accepted. Only a client that does not read its
/// control stream reaches it.
const UNSENT_GRANTS_MAX: usize = 4096;

/// How often a session that has paused accepting streams checks whether it can continue.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(20);
