//! Accepts the streams of a connection, and serves each in a task.

use std::{
    future::pending,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering},
    task::Poll,
    time::Duration,
};

use futures::poll;
use tokio::{
    task::{JoinSet, yield_now},
    time::{sleep, sleep_until, timeout},
};

use super::{Session, control, lane::Lane, own_stream};
use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{Acceptor, FrameReceiver, SendStream, Stream},
    dispatch::Arrival,
    lifecycle::CountGuard,
    limits::{MemoryReservation, RateLimiter},
    proto::{CloseCode, ProtocolError, StreamKind},
};

/// Accepts streams until the connection ends or must be closed.
pub(super) async fn accept(session: &Arc<Session>, mut acceptor: Acceptor) -> CloseCode {
    let (share, mut streams) = (&session.share, JoinSet::<Result<(), RpcError>>::new());
    let mut hello_timeout = pin!(sleep(session.host.hello_timeout));
    let mut abandoned = RateLimiter::new(ABANDONED_INTERVAL, ABANDONED_BURST);
    let mut accepted = 0_u32;
    loop {
        let next = async {
            if let Some(earliest) = abandoned.next_permitted() {
                sleep_until(earliest).await;
            }
            acceptor.accept().await
        };
        tokio::select! {
            // Completed tasks are removed first, since they take memory, and a client may end streams quickly.
            biased;
            Some(ended) = streams.join_next() => match ended {
                Ok(Ok(())) => {}
                Ok(Err(error)) if error.kind() != ErrorKind::Protocol => {
                    abandoned.record();
                    if abandoned.is_exceeded() {
                        share.log("client throttled: it abandons more than 1,000 calls per second", "");
                    }
                }
                Ok(Err(error)) => return violation(session, &error),
                // Only a bug in this crate can cause a panic here. The connection's state is then unreliable.
                Err(panic) => return violation(session, &panic),
            },
            () = &mut hello_timeout, if session.hello.get().is_none() => {
                // The hello may have arrived since this wait began.
                if session.hello.get().is_none() {
                    share.log("client disconnected: no hello frame within the handshake timeout", "");
                    return CloseCode::HelloTimeout;
                }
            }
            next = next => {
                let stream = match next {
                    Ok(Some(stream)) => stream,
                    Err(error) if error.kind() == ErrorKind::Protocol => return violation(session, &error),
                    ended => {
                        let reason = ended.err().map_or("closed by the client".into(), |error| error.to_string());
                        let (peer, carrier) = (share.link.peer_addr(), share.link.carrier());
                        tracing::debug!(%peer, %carrier, %reason, "connection ended");
                        return CloseCode::Done;
                    }
                };
                streams.spawn(serve(Arc::clone(session), stream));
                accepted = (accepted + 1) % STREAMS_AT_ONCE;
                if accepted == 0 {
                    yield_now().await;
                }
            }
        }
    }
}

fn violation(session: &Session, error: &dyn std::error::Error) -> CloseCode {
    session.share.log("client disconnected: protocol violation: ", error);
    CloseCode::Protocol
}

/// Serves a stream until it ends. An error of the kind `Protocol` closes the connection.
///
/// Each kind of stream has a boxed future, because a task has the size of its largest state, and most tasks of a server
/// are idle lanes and control streams.
async fn serve(session: Arc<Session>, (receive, send): Stream) -> Result<(), RpcError> {
    let mut frames = FrameReceiver::opened(receive);
    let kind = session.first_data(frames.kind()).await?;
    let serving: Pin<Box<dyn Future<Output = _> + Send>> = match kind {
        StreamKind::Control if session.has_control_stream.swap(true, Ordering::Relaxed) => {
            return Err(ProtocolError::SecondControlStream.into());
        }
        StreamKind::Control => Box::pin(control::serve(&session, &mut frames, send)),
        _ if session.hello.get().is_none() => return Err(ProtocolError::StreamBeforeHello.into()),
        StreamKind::Lane => Box::pin(serve_lane(&session, frames, send)),
        StreamKind::Call => Box::pin(own_stream::serve(&session, Arrival::Unary, frames, send)),
        StreamKind::Streaming => Box::pin(own_stream::serve(&session, Arrival::Streaming, frames, send)),
        StreamKind::Response => return Err(ProtocolError::UnknownStream { kind: kind.byte() }.into()),
    };
    serving.await
}

fn serve_lane(
    session: &Arc<Session>,
    frames: FrameReceiver,
    send: SendStream,
) -> impl Future<Output = Result<(), RpcError>> {
    let (share, id) = (&session.share, send.id());
    // The lane is created outside of the future, which would otherwise store the stream twice.
    let mut lane = Lane::new(session, frames, send);
    async move {
        let (open, number) = session.open_lane(id, lane.response_queue())?;
        let Ok(_memory) = (number > UNCOUNTED_LANES).then(|| MemoryReservation::of_stream(share)).transpose() else {
            share.disconnect(CloseCode::Stalled, "client disconnected: no memory left for its additional streams");
            return Ok(());
        };
        let _counted = CountGuard::begin(&session.host.lanes);
        let ended_by_client = lane.serve().await?;
        // The timeout is needed because a client may answer pings, but never read its responses.
        let closed = timeout(share.limits().stall_timeout, lane.close()).await;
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
    /// Waits for the first data on a stream that a client has opened. If nothing arrives within the stall timeout, the
    /// client is disconnected.
    pub(super) async fn first_data<T>(&self, first: impl Future<Output = Result<T, RpcError>>) -> Result<T, RpcError> {
        let mut first = pin!(first);
        if let Poll::Ready(read) = poll!(&mut first) {
            return read;
        }
        let stream = MemoryReservation::of_stream(&self.share);
        let _silent = CountGuard::begin(&self.unused_streams);
        let are_too_many = || self.unused_streams.load(Ordering::Relaxed) > UNUSED_STREAMS_MAX;
        if are_too_many() || stream.is_err() {
            // The first packet may have been lost, so the client gets time to send it again.
            if let Ok(read) = timeout(SILENCE_GRACE, &mut first).await {
                return read;
            }
        }
        let _stream = stream?;
        if !are_too_many()
            && let Ok(read) = timeout(self.share.limits().stall_timeout, first).await
        {
            return read;
        }
        self.share.disconnect(CloseCode::Stalled, "client disconnected: it opens streams without sending requests");
        Err(RpcError::new(ErrorKind::Stream, Executed::No, "no data on a new stream"))
    }
}

/// The number of streams that a connection accepts before the other tasks of its thread run. One packet can open
/// hundreds of streams, and the tasks of other clients would wait behind theirs (`benches/attacks`,
/// `reopened-streams`).
const STREAMS_AT_ONCE: u32 = 8;

/// The number of calls with their own streams that a client may abandon at once. Afterwards, it may abandon one
/// call per [`ABANDONED_INTERVAL`]. Starting such a call costs the server more than the client (compare CVE-2023-44487,
/// HTTP/2 rapid reset).
const ABANDONED_BURST: u32 = 1000;
const ABANDONED_INTERVAL: Duration = Duration::from_millis(1);

/// The number of lanes that each client can open without a memory reservation. Clients with a long round-trip time open
/// this many by default. If these lanes needed reservations, the memory limit would prevent thousands of such clients
/// from connecting.
const UNCOUNTED_LANES: usize = 4;

/// The maximum number of open streams without a request. Clients send a request as soon as they open a stream, so this
/// number is exceeded only if packets were lost.
const UNUSED_STREAMS_MAX: usize = 256;
const SILENCE_GRACE: Duration = Duration::from_secs(1);
