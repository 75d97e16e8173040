//! Serves one lane, which is a stream that many small unary calls share.
//!
//! This file reads the requests in turns. [`calls`] passes them to the gate, and [`writer`] sends the responses as one
//! batch. Handlers that run as tasks return their responses through the [`ResponseQueue`].

mod calls;
mod writer;

use std::{
    future::poll_fn,
    mem,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, ready},
    time::Duration,
};

use tokio::time::Instant;

use super::{Session, response_queue::ResponseQueue};
use crate::{
    RpcError,
    carrier::{FrameReceiver, ReceiveStream, SendStream},
    limits::{MemoryReservation, Until, Use},
    wire::{Frame, FrameKind, FrameReader, ProtocolError, RequestHead, read_cancel},
};
use calls::Calls;
use writer::BatchSize;
use writer::Writer;

/// A lane of a connection.
pub(crate) struct Lane<'a> {
    session: &'a Arc<Session>,
    receive: ReceiveStream,
    reader: FrameReader,
    /// The memory reserved for a large request that has not arrived completely.
    partial: MemoryReservation,
    calls: Calls<'a>,
    batch_size: BatchSize,
    /// Whether the last turn has left its responses in the writer, so that the next one adds to them.
    continues_batch: bool,
}

impl<'a> Lane<'a> {
    pub(crate) fn new(session: &'a Arc<Session>, frames: FrameReceiver, send: SendStream) -> Self {
        let (receive, reader) = frames.into_parts();
        Self {
            session,
            receive,
            reader,
            partial: MemoryReservation::new(&session.share, Until::Transferred),
            calls: Calls::new(session, Writer::new(session, send)),
            batch_size: BatchSize::default(),
            continues_batch: false,
        }
    }

    /// Returns the queue for the responses of handlers that run in other tasks.
    pub(crate) fn response_queue(&self) -> Arc<ResponseQueue> {
        Arc::clone(&self.calls.response_queue)
    }

    /// Ends the lane, and waits until the client has acknowledged all responses or the connection is lost.
    pub(crate) async fn close(&mut self) {
        self.calls.writer.close().await;
    }

    /// Serves the lane until the client or a server shutdown ends it. Returns whether the client has ended it.
    ///
    /// # Errors
    ///
    /// Returns an error if the client violated the protocol, or if the connection was lost.
    pub(crate) async fn serve(&mut self) -> Result<bool, RpcError> {
        poll_fn(|cx| self.poll_serve(cx)).await
    }

    fn poll_serve(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<bool, RpcError>> {
        self.calls.response_queue.register(cx);
        let is_blocked = !mem::take(&mut self.continues_batch) && self.poll_flush(cx)?.is_pending();
        if is_blocked {
            // No requests are served meanwhile, so that responses cannot accumulate here.
            self.receive.pause();
            return Poll::Pending;
        }
        self.calls.collect_responses();
        // The turn begins with its first frame, so that a poll that only sends responses reads no clock.
        let mut turn_end = None;
        loop {
            let served = self.serve_frames(&mut turn_end);
            self.calls.count_message_bytes();
            let more = served?;
            if turn_end.is_some_and(|turn_end| self.calls.starter.clock > turn_end) {
                self.continues_batch = self.may_continue_batch() && self.batch_size.continues(self.calls.starter.clock);
                if !self.continues_batch {
                    // The turn ends even if the flush is incomplete. The next poll continues it.
                    let _ = self.poll_flush(cx)?;
                }
                self.session.end_turn(cx);
                return Poll::Pending;
            }
            if more || self.calls.writer.batch_bytes() >= BATCH_BYTES_MAX {
                ready!(self.poll_flush(cx))?;
            }
            if more {
                continue;
            }
            match self.receive.poll_receive(cx)? {
                Poll::Ready(Some(chunk)) => {
                    if self.partial.bytes() > 0 {
                        self.partial.record_progress(chunk.len());
                    }
                    self.reader.push(chunk);
                }
                Poll::Ready(None) if self.reader.is_at_boundary() => {
                    ready!(self.poll_flush(cx))?;
                    if self.must_end() || self.calls.are_done() {
                        return Poll::Ready(Ok(true));
                    }
                    self.free_idle_buffers();
                    return Poll::Pending;
                }
                Poll::Ready(None) => return Poll::Ready(Err(ProtocolError::Truncated.into())),
                Poll::Pending => {
                    self.hold_partial();
                    ready!(self.poll_flush(cx))?;
                    if self.must_end() {
                        return Poll::Ready(Ok(false));
                    }
                    self.free_idle_buffers();
                    return Poll::Pending;
                }
            }
        }
    }

    /// Returns whether more requests have arrived, and the responses are small enough to wait for them uncounted.
    fn may_continue_batch(&self) -> bool {
        !self.reader.is_at_boundary()
            && self.calls.writer.batch_bytes() < UNCOUNTED_BYTES_MAX
            && !self.session.has_many_lanes()
    }

    /// Accounts for a partially received request, so that a client that stops sending counts as stalled.
    fn hold_partial(&mut self) {
        let before = self.partial.bytes();
        let bytes = self.reader.partial_bytes();
        if bytes >= self.session.uncounted_bytes_max() {
            self.partial.record_progress(bytes.saturating_sub(before));
            self.partial.force(Use::Overhead, bytes);
        } else if before > 0 {
            self.partial.release();
        }
    }

    /// Cancels the calls in flight if the server has stopped. Returns whether the lane must end.
    fn must_end(&self) -> bool {
        let life = &self.session.host.accounts.life;
        if life.is_draining() && life.is_stopped() {
            self.calls.cancel_all();
        }
        self.session.drain.ends_lanes.load(Ordering::Acquire)
    }

    /// Serves the frames that have arrived. Returns `true` if frames are left because the turn has ended, or the
    /// batch is full.
    fn serve_frames(&mut self, turn_end: &mut Option<Instant>) -> Result<bool, RpcError> {
        if self.reader.is_at_boundary() {
            return Ok(false);
        }
        let host = &self.session.host;
        // Tasks that a handler spawns run on the application runtime, not on an IO thread.
        let _application = (!host.shares_runtime).then(|| host.application.enter());
        self.calls.starter.clock = Instant::now();
        let turn_end = *turn_end.get_or_insert_with(|| self.calls.starter.clock + TURN_TIME);
        let batch_bytes_max = self.calls.writer.batch_bytes_max();
        let mut frames = 0_u32;
        while let Some(Frame { kind, payload }) = self.reader.next()? {
            frames = frames.wrapping_add(1);
            if frames.is_multiple_of(FRAMES_PER_CLOCK) {
                // Requests update the clock themselves, but other frames do not.
                self.calls.starter.clock = Instant::now();
            }
            match kind {
                FrameKind::Request => {
                    let (head, message) = RequestHead::read(payload)?;
                    self.batch_size.add(head.call_id);
                    self.calls.serve(&head, message)?;
                }
                FrameKind::Cancel => self.calls.cancel(read_cancel(&payload)?),
                FrameKind::Void => {}
                _ => return Err(kind.unexpected()),
            }
            if self.calls.starter.clock > turn_end || self.calls.writer.batch_bytes() >= batch_bytes_max {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Frees large buffers of an idle lane if the server has many lanes. They could otherwise take gigabytes.
    fn free_idle_buffers(&mut self) {
        if self.session.has_many_lanes() {
            self.reader.free_spare(self.session.uncounted_bytes_max());
            self.calls.writer.free_buffer();
        }
    }

    /// Ends the batch, and passes it to the carrier. Returns `Pending` while the carrier accepts no more data.
    fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), RpcError>> {
        self.batch_size = BatchSize::default();
        self.calls.writer.poll_flush(cx)
    }
}

impl Session {
    /// Returns the number of bytes in transit on a lane, in either direction, below which no memory is reserved.
    fn uncounted_bytes_max(&self) -> usize {
        if self.has_many_lanes() { UNCOUNTED_BYTES_MAX / 8 } else { UNCOUNTED_BYTES_MAX }
    }

    fn has_many_lanes(&self) -> bool {
        self.host.lanes.load(Ordering::Relaxed) > MANY_LANES
    }
}

/// Frees the memory of an empty list after a burst of calls, because a client could otherwise make each of its lanes
/// keep that much memory.
fn free_if_large<T>(list: &mut Vec<T>) {
    if list.capacity() > KEPT_CALLS {
        *list = Vec::new();
    }
}

const KEPT_CALLS: usize = 64;

/// The longest time for which a lane serves requests before other tasks of its thread can run.
///
/// A turn ends a batch unless [`BatchSize`] continues it, so the client can process the first responses while the
/// server serves the other requests. With 100 us, 64 small calls are never split, and their throughput is a quarter
/// lower. Shorter turns need more system calls, which costs servers with many busy connections up to 10%
/// (`benches/peers`, `--parts grid` and `--growth`).
const TURN_TIME: Duration = Duration::from_micros(35);

/// A lane reads the clock after each request, and also after this number of frames, so that a turn without requests
/// ends in time. Handling this many frames of other kinds takes a few microseconds.
const FRAMES_PER_CLOCK: u32 = 64;

/// The number of lanes above which a server also counts small amounts of memory, and frees the buffers of idle lanes.
/// With fewer lanes, uncounted responses take at most 32 MiB in transit, and as much in continued batches.
const MANY_LANES: usize = 2048;

/// If a lane has fewer unacknowledged response bytes than this, they do not count towards the memory limit. Counting
/// them would cost about 100 ns per batch of responses.
const UNCOUNTED_BYTES_MAX: usize = 16 * 1024;

/// The number of response bytes that may accumulate before they are sent.
const BATCH_BYTES_MAX: usize = 64 * 1024;
