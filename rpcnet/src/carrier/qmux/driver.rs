//! The task of a connection, which reads and writes its socket and runs its timers.
//!
//! It always reads, whether or not the streams are read and the socket takes data. Both ends could otherwise wait for
//! each other. Flow control bounds the memory.

use std::{
    future::{Future, poll_fn},
    io::{self, IoSlice},
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::{Buf, Bytes};
use tokio::io::AsyncWriteExt;

use super::{
    UNCOUNTED_BYTES,
    batch::Batch,
    in_flight::InFlight,
    mux::{Mux, register},
    shared::{Shared, State},
    timers::{Due, Timers},
};
use crate::{
    carrier::{
        Path,
        byte_stream::{LINGER_TIME, Socket, arrived, linger, socket_error, thread_buffer},
        errors::lost,
    },
    sys::{Instant, Sleep, sleep, timeout},
};

/// The task of a connection. Dropping it closes the connection.
pub(crate) struct Task(pub(super) Arc<Shared>);

impl Task {
    /// Runs until the socket is closed. Returns whether the idle timeout has ended the connection.
    pub(crate) async fn drive(self) -> bool {
        let shared = &self.0;
        // The first poll sets the timer.
        let mut timer = pin!(sleep(Duration::MAX));
        let is_idle = poll_fn(|cx| match &mut *shared.driver.lock() {
            Some(driver) => driver.poll_drive(shared, timer.as_mut(), cx),
            None => Poll::Ready(false),
        });
        let is_idle = is_idle.await;
        let ended = shared.driver.lock().take().map(Box::new);
        // Some streams panic if they are written after a failure, such as tokio's pipes on Windows.
        if let Some(mut driver) = ended.filter(|driver| !driver.is_broken) {
            // Errors do not matter any more.
            let _ = timeout(LINGER_TIME, driver.close(shared)).await;
        }
        is_idle
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        let driver = self.0.driver.lock().take();
        self.0.with(|mux| mux.close(lost("the connection was closed: its runtime has ended"), None));
        drop(driver);
    }
}

/// The socket of a connection, and the state of its use.
pub(super) struct Driver {
    socket: Socket,
    path: Arc<Path>,
    /// The rest of the batch that is being written. If it is empty, the socket must still be flushed.
    unsent: Option<Bytes>,
    /// Whether writing has failed. Reading continues, because the reason may have arrived before.
    is_broken: bool,
    started_at: Instant,
    timers: Timers,
    in_flight: InFlight,
}

impl Driver {
    pub(super) fn new(socket: Socket, path: Arc<Path>, timers: Timers) -> Self {
        let now = Instant::now();
        Self { socket, path, unsent: None, is_broken: false, started_at: now, timers, in_flight: InFlight::new(now) }
    }

    /// Returns whether the peer may soon find this end silent.
    pub(super) fn owes_sign_of_life(&self, now: Instant) -> bool {
        self.timers.owes_sign_of_life(now)
    }

    /// Writes a batch outside of the connection's task. Leaves the rest to that task if the socket is full.
    pub(super) fn write_without_waiting(&mut self, shared: &Shared, now: Instant) {
        if self.unsent.is_some() {
            return;
        }
        self.write(shared, now, &mut Context::from_waker(Waker::noop()));
        if self.unsent.is_some() {
            shared.with_state(|State { mux, task }| mux.wakers.extend(task.take()));
        }
    }

    fn poll_drive(&mut self, shared: &Shared, timer: Pin<&mut Sleep>, cx: &mut Context<'_>) -> Poll<bool> {
        // This task is running, and needs no wakeup.
        shared.with_state(|state| state.task = None);
        let now = Instant::now();
        // Reading comes before the timer, because this process may have been suspended while data arrived.
        if self.read(shared, now, cx) {
            return Poll::Ready(false);
        }
        if self.poll_idle(shared, timer, now, cx).is_ready() {
            shared.with(|mux| mux.close(Path::expired_error(), None));
            return Poll::Ready(true);
        }
        self.write(shared, now, cx);
        // If there is more to send, this wakes the task at once, so that others run between two batches.
        shared.with_state(|State { mux, task }| {
            register(task, cx);
            if mux.end.is_some() { Poll::Ready(false) } else { Poll::Pending }
        })
    }

    /// Processes the bytes that have arrived. Returns whether the connection has ended.
    fn read(&mut self, shared: &Shared, now: Instant, cx: &mut Context<'_>) -> bool {
        let arrived_before = arrived::total();
        let mut received = 0;
        while let Poll::Ready(read) = self.socket.as_mut().poll_fill_buf(cx) {
            let bytes = match read {
                Ok([]) => Err(io::ErrorKind::UnexpectedEof.into()),
                read => read,
            };
            let length = bytes.as_ref().map_or(0, |bytes| bytes.len());
            let has_ended = shared.with(|mux| {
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
        // A part of a TLS record or of a WebSocket message is a sign of life, too.
        let received = received.max(arrived::total().wrapping_sub(arrived_before));
        if received > 0 {
            self.on_received(shared, received, now);
        }
        false
    }

    fn on_received(&mut self, shared: &Shared, bytes: usize, now: Instant) {
        let needs_sign_of_life = self.timers.on_received(bytes, now);
        let (peer, pongs, unread, stream_bytes) = shared.with(|mux| {
            if needs_sign_of_life {
                let _ = mux.ping();
            }
            (mux.peer, mux.pongs, mux.unread_memory(), mux.stream_bytes_received())
        });
        if let Some(peer) = peer.filter(|peer| peer.idle_timeout_ms > 0) {
            self.timers.idle_timeout = self.timers.idle_timeout.min(Duration::from_millis(peer.idle_timeout_ms));
        }
        self.path.restart_idle_timeout(self.timers.idle_timeout, now - self.started_at);
        self.path.record_received();
        let new_bytes = (stream_bytes as usize).wrapping_sub(self.path.stream_bytes_received());
        if new_bytes > 0 {
            self.path.record_stream_bytes_received(new_bytes);
        }
        if let Some(rtt) = self.in_flight.on_answered(pongs, now) {
            self.path.record_round_trip(rtt);
        }
        if unread >= UNCOUNTED_BYTES {
            shared.unread_grown.notify_one();
        }
    }

    /// Sends keep-alive pings. Returns `Ready` after the idle timeout.
    fn poll_idle(
        &mut self,
        shared: &Shared,
        mut timer: Pin<&mut Sleep>,
        now: Instant,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let (due, next_check) = self.timers.check(now);
        match due {
            Due::Nothing => {}
            Due::Ping => drop(shared.with(Mux::ping)),
            Due::IdleTimeout => return Poll::Ready(()),
        }
        // The timer is not moved to a later time before it has fired, which would be necessary for each read.
        if timer.is_elapsed() || timer.deadline() > next_check {
            timer.as_mut().reset(next_check);
        }
        if timer.poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn write(&mut self, shared: &Shared, now: Instant, cx: &mut Context<'_>) {
        self.is_broken = self.is_broken || matches!(self.poll_write(shared, now, cx), Poll::Ready(Err(_)));
    }

    /// Completes the previous batch, and writes the next one.
    fn poll_write(&mut self, shared: &Shared, now: Instant, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(unsent) = &mut self.unsent {
            let mut rest = &mut [IoSlice::new(unsent)][..];
            let written = poll_write_all(&mut self.socket, &mut rest, cx);
            let left = rest.first().map_or(0, |slice| slice.len());
            unsent.advance(unsent.len() - left);
            ready!(written)?;
            self.unsent = None;
            shared.with(Mux::written);
        }
        let batch = shared.with(|mux| {
            if !mux.may_transmit() {
                return None;
            }
            let mut batch = Batch::new(thread_buffer::take(), self.socket.is_write_vectored());
            let pings = mux.pings;
            let stream_bytes = mux.transmit(&mut batch, self.in_flight.budget(mux.peers_bulk, now));
            // This is recorded under the lock, so that it is final once the connection is closed.
            if stream_bytes > 0 {
                self.path.send();
                self.path.record_stream_bytes(stream_bytes);
                self.in_flight.on_sent(stream_bytes, now);
            }
            if mux.pings > pings {
                self.in_flight.on_ping(mux.pings, mux.peers_bulk, now);
            }
            Some(batch)
        });
        let Some(batch) = batch else { return Poll::Ready(Ok(())) };
        let mut written = Poll::Ready(Ok(()));
        if !batch.is_empty() {
            self.timers.on_sent(now);
            self.path.record_activity(now - self.started_at);
            written = match batch.as_slice() {
                Some(whole) => self.poll_write_batch(&mut [IoSlice::new(whole)], cx),
                None => self.poll_write_batch(&mut batch.slices(), cx),
            };
            if self.unsent.is_none() {
                shared.with(Mux::written);
            }
        }
        thread_buffer::put(batch.into_buffer());
        written
    }

    /// Writes and flushes a batch. If that is not complete, the rest becomes `unsent`.
    fn poll_write_batch(&mut self, mut slices: &mut [IoSlice<'_>], cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let written = poll_write_all(&mut self.socket, &mut slices, cx);
        if !matches!(written, Poll::Ready(Ok(()))) {
            let rest: Vec<&[u8]> = slices.iter().map(|slice| &**slice).collect();
            self.unsent = Some(rest.concat().into());
        }
        written
    }

    /// Sends the close frame, and waits until the peer has closed as well.
    async fn close(&mut self, shared: &Shared) -> io::Result<()> {
        self.socket.write_all(&self.unsent.take().unwrap_or_default()).await?;
        self.socket.write_all(&shared.with(Mux::last_record)).await?;
        linger(&mut self.socket).await
    }
}

/// Writes and flushes `slices`, which keeps the bytes that were not written.
fn poll_write_all(socket: &mut Socket, slices: &mut &mut [IoSlice<'_>], cx: &mut Context<'_>) -> Poll<io::Result<()>> {
    while slices.iter().any(|slice| !slice.is_empty()) {
        match ready!(socket.as_mut().poll_write_vectored(cx, slices))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            length => IoSlice::advance_slices(slices, length),
        }
    }
    socket.as_mut().poll_flush(cx)
}
