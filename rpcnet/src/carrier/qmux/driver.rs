//! The task of a connection, which reads and writes its socket and runs its timers.
//!
//! It always reads, whether or not the streams are read and the socket takes data. Both ends could otherwise wait for
//! each other. Flow control bounds the memory.

use std::{
    future::{Future, poll_fn},
    io, mem,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use tokio::{
    io::AsyncWriteExt,
    time::{Instant, Sleep, sleep, timeout},
};

use super::{
    Shared, State, UNCOUNTED_BYTES,
    mux::{Mux, register},
    record::RECORD_BYTES,
};
use crate::{
    carrier::{
        Path,
        errors::lost,
        path::PING_INTERVAL,
        tcp::{BUFFER_BYTES, LINGER_TIME, Socket, linger, socket_error, spare},
    },
    config::ConnectionSettings,
};

pub(crate) struct Driver {
    socket: Socket,
    shared: Arc<Shared>,
    path: Arc<Path>,
    /// The rest of the batch that is being written. If it is empty, the socket must still be flushed.
    unsent: Option<Bytes>,
    /// Whether writing has failed. Reading continues, because the reason may have arrived before.
    is_broken: bool,
    idle_timeout: Duration,
    keep_alive_interval: Option<Duration>,
    started_at: Instant,
    /// When the idle timeout has started: at the last reception, or at the first batch after it (RFC 9000, section
    /// 10.1).
    active_at: Instant,
    heard_at: Instant,
    sent_at: Instant,
    kept_alive_at: Instant,
    /// The number of bytes that have arrived since the last batch was sent.
    unanswered: usize,
    /// The ping that measures the round-trip time: its count, and when it was sent.
    timed_ping: Option<(u64, Instant)>,
}

impl Driver {
    pub(super) fn new(socket: Socket, shared: Arc<Shared>, path: Arc<Path>, settings: &ConnectionSettings) -> Self {
        let now = Instant::now();
        // The first ping measures the round-trip time.
        let _ = shared.with(Mux::ping);
        Self {
            socket,
            shared,
            path,
            unsent: None,
            is_broken: false,
            idle_timeout: settings.idle_timeout,
            keep_alive_interval: settings.keep_alive_interval,
            started_at: now,
            active_at: now,
            heard_at: now,
            sent_at: now,
            kept_alive_at: now,
            unanswered: 0,
            timed_ping: None,
        }
    }

    /// Runs until the socket is closed. Returns whether the idle timeout has ended the connection.
    pub(crate) async fn run(&mut self) -> bool {
        let mut timer = pin!(sleep(self.idle_timeout));
        let is_idle = poll_fn(|cx| self.poll_drive(timer.as_mut(), cx)).await;
        // Errors do not matter any more.
        let _ = timeout(LINGER_TIME, self.close()).await;
        is_idle
    }

    fn poll_drive(&mut self, timer: Pin<&mut Sleep>, cx: &mut Context<'_>) -> Poll<bool> {
        let now = Instant::now();
        // Reading comes before the timer, because this process may have been suspended while data arrived.
        if self.read(now, cx) {
            return Poll::Ready(false);
        }
        if self.poll_idle(timer, now, cx).is_ready() {
            self.shared.with(|mux| mux.close(Path::expired_error(), None));
            return Poll::Ready(true);
        }
        self.is_broken = self.is_broken || matches!(self.poll_write(now, cx), Poll::Ready(Err(_)));
        // If there is more to send, this wakes the task at once, so that others run between two batches.
        self.shared.with_state(|State { mux, driver }| {
            register(driver, cx);
            if mux.end.is_some() { Poll::Ready(false) } else { Poll::Pending }
        })
    }

    /// Processes the bytes that have arrived. Returns whether the connection has ended.
    fn read(&mut self, now: Instant, cx: &mut Context<'_>) -> bool {
        let mut received = 0;
        while let Poll::Ready(read) = self.socket.as_mut().poll_fill_buf(cx) {
            let bytes = match read {
                Ok([]) => Err(io::ErrorKind::UnexpectedEof.into()),
                read => read,
            };
            let length = bytes.as_ref().map_or(0, |bytes| bytes.len());
            let has_ended = self.shared.with_state(|State { mux, driver }| {
                // This task is running, and needs no wakeup.
                *driver = None;
                match bytes {
                    Ok(bytes) => mux.receive(bytes),
                    Err(error) => mux.close(socket_error(error), None),
                }
                mux.end.is_some()
            });
            if has_ended {
                return true;
            }
            self.socket.as_mut().consume(length);
            received += length;
        }
        if received > 0 {
            self.on_received(received, now);
        }
        false
    }

    fn on_received(&mut self, bytes: usize, now: Instant) {
        (self.active_at, self.heard_at) = (now, now);
        self.unanswered = self.unanswered.saturating_add(bytes);
        self.path.record_received();
        self.path.record_activity(now - self.started_at);
        let (peer, pongs, unread) = self.shared.with(|mux| {
            // The peer's pings wait behind its large message. On a slow path, it needs another sign of life.
            if self.unanswered >= RECORD_BYTES / 4 && now - self.sent_at >= PING_INTERVAL {
                let _ = mux.ping();
            }
            (mux.peer, mux.pongs, mux.unread())
        });
        if let Some(peer) = peer.filter(|peer| peer.idle_timeout_ms > 0) {
            self.idle_timeout = self.idle_timeout.min(Duration::from_millis(peer.idle_timeout_ms));
        }
        self.path.set_idle_timeout(self.idle_timeout);
        if let Some((_, sent_at)) = self.timed_ping.take_if(|(count, _)| pongs >= *count) {
            self.path.record_round_trip(now - sent_at);
        }
        if unread >= UNCOUNTED_BYTES {
            self.shared.unread_grown.notify_one();
        }
    }

    /// Sends keep-alive pings. Returns `Ready` after the idle timeout.
    fn poll_idle(&mut self, mut timer: Pin<&mut Sleep>, now: Instant, cx: &mut Context<'_>) -> Poll<()> {
        let interval = self.keep_alive_interval.map(|interval| interval.min(self.idle_timeout * 3 / 4));
        if interval.is_some_and(|interval| now >= self.kept_alive_at + interval) {
            self.kept_alive_at = now;
            let _ = self.shared.with(Mux::ping);
        }
        let expiry = self.active_at + self.idle_timeout;
        if now >= expiry {
            return Poll::Ready(());
        }
        let due = interval.map_or(expiry, |interval| expiry.min(self.kept_alive_at + interval));
        // The timer is not moved to a later time before it has fired, which would be necessary for each read.
        if timer.is_elapsed() || timer.deadline() > due {
            timer.as_mut().reset(due);
        }
        if timer.poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Completes the previous batch, and writes the next one.
    fn poll_write(&mut self, now: Instant, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(unsent) = &mut self.unsent {
            ready!(poll_write_all(&mut self.socket, unsent, cx))?;
            self.unsent = None;
            self.shared.with(Mux::written);
        }
        let mut batch = spare::take();
        let pings = self.shared.with_state(|State { mux, driver }| {
            *driver = None;
            let pings = mux.pings;
            let stream_bytes = mux.transmit(&mut batch, BUFFER_BYTES);
            // This is recorded under the lock, so that it is final once the connection is closed.
            if stream_bytes > 0 {
                self.path.send();
                self.path.record_stream_bytes(stream_bytes);
            }
            (mux.pings > pings).then_some(mux.pings)
        });
        self.timed_ping = self.timed_ping.or(pings.map(|count| (count, now)));
        let mut written = Poll::Ready(Ok(()));
        if !batch.is_empty() {
            self.unanswered = 0;
            if mem::replace(&mut self.sent_at, now) <= self.heard_at {
                self.active_at = now;
            }
            self.path.record_activity(now - self.started_at);
            let mut rest = &batch[..];
            written = poll_write_all(&mut self.socket, &mut rest, cx);
            match written {
                Poll::Ready(Ok(())) => self.shared.with(Mux::written),
                _ => self.unsent = Some(Bytes::copy_from_slice(rest)),
            }
        }
        spare::put(batch);
        written
    }

    /// Sends the close frame, and waits until the peer has closed as well.
    async fn close(&mut self) -> io::Result<()> {
        self.socket.write_all(&self.unsent.take().unwrap_or_default()).await?;
        self.socket.write_all(&self.shared.with(Mux::last_record)).await?;
        linger(&mut self.socket).await
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.shared.with(|mux| mux.close(lost("the connection was closed: its runtime has ended"), None));
    }
}

fn poll_write_all(socket: &mut Socket, bytes: &mut impl Buf, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
    while bytes.has_remaining() {
        match ready!(socket.as_mut().poll_write(cx, bytes.chunk()))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            length => bytes.advance(length),
        }
    }
    socket.as_mut().poll_flush(cx)
}
