//! Passes the responses of a lane to the carrier in batches, and accounts for their memory until they have arrived.

use std::{
    mem,
    task::{self, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use tokio::time::Instant;

use super::{BATCH_BYTES_MAX, UNCOUNTED_BYTES_MAX, free_if_large};
use crate::{
    RpcError,
    call::Reply,
    carrier::{SendStream, SentBuffers},
    limits::{CallCharge, MemoryReservation, Resource, Use},
    session::serving::{Session, response_queue::CompletedCalls},
    wire::{FrameBuffer, put_load},
};

/// The sending half of a lane.
pub(super) struct Writer<'a> {
    session: &'a Session,
    send: SendStream,
    /// Responses of the current batch.
    out: FrameBuffer,
    /// The part of the last batch that the carrier has not accepted yet.
    unsent: Bytes,
    /// The permits of calls whose responses have not been passed to the carrier yet.
    permits: Vec<CallCharge>,
    /// The bytes of messages that have not been added to the server's total yet.
    message_bytes: usize,
    /// The batches that were passed to the carrier.
    sent: SentBuffers,
    /// The number of bytes that have been passed to the carrier but not acknowledged, as of the last check.
    in_transit: usize,
    /// The memory of the responses that are unsent or in transit. A few bytes in transit are not counted.
    reservation: MemoryReservation,
    load_report: LoadReport,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LoadReport {
    /// The client has not asked for load reports.
    Unwanted,
    Sent,
    /// A call has ended since the last report.
    Due,
}

impl<'a> Writer<'a> {
    pub(super) fn new(session: &'a Session, send: SendStream) -> Self {
        let wants_load_reports = session.hello.get().is_some_and(|hello| hello.wants_load_reports());
        Self {
            session,
            send,
            out: FrameBuffer::default(),
            unsent: Bytes::new(),
            permits: Vec::new(),
            message_bytes: 0,
            sent: SentBuffers::default(),
            in_transit: 0,
            reservation: MemoryReservation::of_lane(&session.share),
            load_report: if wants_load_reports { LoadReport::Sent } else { LoadReport::Unwanted },
        }
    }

    pub(super) fn stream_id(&self) -> u64 {
        self.send.id()
    }

    /// Returns the size of the current batch.
    pub(super) fn batch_bytes(&self) -> usize {
        self.out.len()
    }

    /// Returns the size at which a batch is full. A client that has used up its share of the memory gets smaller ones.
    pub(super) fn batch_bytes_max(&self) -> usize {
        let is_short_of_memory = self.reservation.bytes() > 0 && !self.session.share.has_room();
        if is_short_of_memory { UNCOUNTED_BYTES_MAX } else { BATCH_BYTES_MAX }
    }

    /// Returns the size of the messages that were added since the last call of this method.
    pub(super) fn take_message_bytes(&mut self) -> usize {
        mem::take(&mut self.message_bytes)
    }

    /// Adds a response to the batch.
    #[inline]
    pub(super) fn put(&mut self, call_id: u32, reply: &Reply) {
        self.message_bytes += reply.message.as_slice().len();
        reply.put(call_id, self.out.end());
    }

    /// Moves the responses and permits of calls to the batch. The writer takes over their memory.
    pub(super) fn put_completed(&mut self, completed: &mut CompletedCalls) {
        if !completed.frames.is_empty() {
            self.out.end().extend_from_slice(&completed.frames);
            completed.frames.clear();
        }
        self.message_bytes += mem::take(&mut completed.message_bytes);
        for permit in &mut completed.permits {
            self.reservation.take_over(Use::Response, &mut permit.memory);
        }
        self.permits.append(&mut completed.permits);
        if self.load_report == LoadReport::Sent && !completed.call_ids.is_empty() {
            self.load_report = LoadReport::Due;
        }
    }

    /// Passes all responses to the carrier. Returns `Pending` while the carrier accepts no more data.
    pub(super) fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), RpcError>> {
        loop {
            if self.unsent.is_empty() {
                self.put_load_report();
                if self.out.is_empty() {
                    self.release_sent(cx);
                    return Poll::Ready(Ok(()));
                }
                let batch = self.out.take();
                self.sent.add(batch.len(), batch.capacity());
                self.unsent = batch.freeze();
            }
            ready!(self.poll_room(cx));
            let bytes = self.unsent.len();
            ready!(self.send.poll_send(&mut self.unsent, cx))?;
            self.in_transit += bytes;
        }
    }

    /// Adds the number of calls of other connections to a batch, if the client wants to know it.
    fn put_load_report(&mut self) {
        match self.load_report {
            LoadReport::Unwanted => return,
            LoadReport::Sent if self.out.is_empty() => return,
            LoadReport::Sent | LoadReport::Due => self.load_report = LoadReport::Sent,
        }
        // The result is approximate, because the counters may change while they are read.
        let calls = self.session.share.usage(Resource::Calls);
        let others = calls.server.saturating_sub(calls.connection);
        put_load(self.out.end(), u32::try_from(others).unwrap_or(u32::MAX));
    }

    /// Releases the permits of the responses that the carrier has, and the memory of the acknowledged ones.
    fn release_sent(&mut self, cx: &mut task::Context<'_>) {
        self.permits.clear();
        free_if_large(&mut self.permits);
        if self.in_transit >= self.session.uncounted_bytes_max() || self.reservation.bytes() > 0 {
            let bytes = self.send.unacknowledged();
            self.note_in_transit(bytes);
        }
        if self.reservation.bytes() > 0 && self.send.poll_acknowledged(cx).is_ready() {
            self.note_in_transit(0);
        }
    }

    /// Waits while the client's unacknowledged responses exceed its share of the server's memory. A lane without
    /// unacknowledged bytes may always send.
    fn poll_room(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        if self.in_transit < self.session.uncounted_bytes_max() {
            return Poll::Ready(());
        }
        let bytes = self.send.unacknowledged();
        self.note_in_transit(bytes);
        if self.in_transit > 0 && !self.reservation.has_room_for_batch(self.unsent.len()) {
            ready!(self.send.poll_acknowledged(cx));
            self.note_in_transit(0);
        }
        Poll::Ready(())
    }

    /// Records how many of the bytes passed to the carrier are still unacknowledged.
    fn note_in_transit(&mut self, bytes: usize) {
        let acknowledged = self.in_transit.saturating_sub(bytes);
        self.reservation.record_progress(acknowledged);
        self.in_transit = bytes;
        let held = self.sent.held(bytes + self.unsent.len());
        self.reservation.force(Use::Response, if held < self.session.uncounted_bytes_max() { 0 } else { held });
    }

    /// Frees the buffer for batches if it is empty and large.
    pub(super) fn free_buffer(&mut self) {
        self.out.free(self.session.uncounted_bytes_max());
    }

    /// Ends the stream, and waits until the client has acknowledged all responses or the connection is lost.
    pub(super) async fn close(&mut self) {
        self.send.close().await;
    }
}

/// The calls that a lane has served since it last sent responses.
///
/// Decides whether a lane sends its responses at the end of a turn, or first serves more requests.
///
/// A turn has room for only five calls with ten structs each, and sending a batch costs both sides as much as one or
/// two of them. But the client must get responses early enough to work while the server does. So a batch ends once it
/// has about half of the client's calls. The part `records` of `benches/peers` measures the effect.
#[derive(Debug, Default)]
pub(super) struct BatchSize {
    calls: u32,
    /// An estimate of the client's calls in flight, because clients reuse ids. It can be too high after a burst.
    highest_call_id: u32,
    first_turn_end: Option<Instant>,
}

impl BatchSize {
    #[inline]
    pub(super) fn add(&mut self, call_id: u32) {
        self.calls = self.calls.saturating_add(1);
        self.highest_call_id = self.highest_call_id.max(call_id);
    }

    /// Records the end of a turn. Returns whether the next turn should add to the batch.
    pub(super) fn continues(&mut self, now: Instant) -> bool {
        self.calls < (self.highest_call_id / 2).min(SUFFICIENT_CALLS)
            && now - *self.first_turn_end.get_or_insert(now) < DELAY_MAX
    }
}

/// The number of calls that always ends a batch. 24 calls were no faster.
const SUFFICIENT_CALLS: u32 = 16;

/// The time after which a batch ends with the current turn. If many lanes take turns, this is its second turn.
const DELAY_MAX: Duration = Duration::from_micros(250);

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn batch_takes_half_of_the_calls_in_flight_but_at_most_sixteen() {
        let now = Instant::now();
        let calls_of_batch = |in_flight: u32| {
            let mut size = BatchSize::default();
            let ends_batch = |id| {
                size.add(id);
                !size.continues(now)
            };
            (0..in_flight).rev().position(ends_batch).map(|position| position + 1)
        };
        assert_eq!([1, 4, 9, 33, 4096].map(calls_of_batch), [1, 1, 4, 16, 16].map(Some));
    }

    #[test]
    fn batch_ends_in_time_without_further_requests() {
        let mut size = BatchSize::default();
        let start = Instant::now();
        size.add(63);
        let turn_ends = [start, start + DELAY_MAX / 2, start + DELAY_MAX];
        assert_eq!(turn_ends.map(|now| size.continues(now)), [true, true, false]);
    }
}
