//! The memory for the responses of a streaming call.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Charge, MemoryReservation, Purpose, Refusal, Resource, Share, fair_share::LimitUsage};
use crate::call::ByteBudget;

/// Accounts for the responses of a streaming call, in the handler's queue and in the carrier's send buffer.
#[derive(Debug)]
pub(crate) struct StreamBudget {
    /// Counts the reservation as [`Resource::Streamed`] as well.
    streamed: Charge,
    /// The response that waits for memory. It does not count towards the reservation.
    delayed: Charge,
    reservation: MemoryReservation,
    /// When the wait for memory began, if clients cannot make room by reading.
    blocked_since: Option<Instant>,
}

impl StreamBudget {
    pub(crate) fn new(share: &Arc<Share>) -> Self {
        let [streamed, delayed] = [Resource::Streamed, Resource::Delayed].map(|counted| Charge::new(share, counted, 0));
        Self { streamed, delayed, reservation: MemoryReservation::new(share), blocked_since: None }
    }

    /// Returns whether the client's share has room for a response of `bytes`.
    fn has_room_for(&self, bytes: usize) -> bool {
        let share = self.reservation.share();
        let usage = share.memory().with(bytes);
        if usage.connection <= share.limits().message_bytes_max {
            // If the memory is exhausted, this disconnects the largest client.
            return share.allows(usage, Purpose::Existing);
        }
        self.is_within_share(usage)
    }

    fn is_within_share(&self, usage: LimitUsage) -> bool {
        let share = self.reservation.share();
        // If the peer uses most of the memory, an eighth of the limit stays free for others.
        let is_greedy = usage.connection > share.limits().message_bytes_max && usage.peer > usage.server / 2;
        let reserved = if is_greedy { share.limits().buffer_bytes_max() / 8 } else { 0 };
        share.is_within_share(LimitUsage { server: usage.server + reserved, ..usage }, Purpose::Existing)
    }

    /// Returns whether the stream, which has no room for a response of `bytes`, has waited too long.
    ///
    /// The wait has no limit if clients can make room by reading the responses of their streams. Otherwise, the memory
    /// may belong to calls that are waiting as well, so the stall timeout applies to prevent a deadlock. Later
    /// responses do not wait again until there has been room, because each one would take the whole timeout.
    fn has_timed_out(&mut self, bytes: usize) -> bool {
        let share = self.reservation.share();
        if self.is_within_share(share.memory().without(share.usage(Resource::Streamed)).with(bytes)) {
            self.blocked_since = None;
            return false;
        }
        self.blocked_since.get_or_insert_with(Instant::now).elapsed() >= share.limits().stall_timeout
    }

    /// Counts a response as waiting for memory. Returns whether it may wait: a quarter of the memory limit is available
    /// for this, and is divided fairly among the peers.
    fn delay(&mut self, bytes: usize) -> bool {
        self.delayed.set(bytes);
        let share = self.reservation.share();
        // A batch is slightly larger than its last item.
        let guaranteed = share.limits().message_bytes_max.saturating_mul(2);
        let limit = (share.limits().buffer_bytes_max() / 4).max(guaranteed);
        LimitUsage { connection: 0, ..share.usage(Resource::Delayed) }.is_fair(limit, guaranteed, Purpose::New)
    }
}

impl ByteBudget for StreamBudget {
    fn resize(&mut self, bytes: usize) -> bool {
        if bytes > self.reservation.bytes() {
            // A waiting response is pushed without another call of `fits` if its handler is dropped.
            self.delayed.set(0);
        }
        let is_resized = self.reservation.resize(bytes, Purpose::Existing);
        self.streamed.set(self.reservation.bytes());
        is_resized
    }

    /// Also returns `true` if there is no room, but the response has waited too long, or too many others are waiting.
    /// The stream then ends, unless [`resize`](Self::resize) can make room.
    fn fits(&mut self, bytes: usize) -> bool {
        if self.has_room_for(bytes) {
            self.blocked_since = None;
        } else if !self.has_timed_out(bytes) && self.delay(bytes) {
            return false;
        }
        self.delayed.set(0);
        true
    }

    /// Returns whether the next message may be written. A part of both limits stays free for it, because its size is
    /// unknown, and for new calls. A small message that does not fit would end its stream.
    fn has_room(&self) -> bool {
        let share = self.reservation.share();
        let limits = share.limits();
        let usage = share.memory();
        let free = limits.buffer_bytes_max().saturating_sub(usage.server);
        // If others use most of the memory, this client can still use a small part of the rest.
        let leaves_room = free >= limits.buffer_bytes_max() / 4 || usage.peer <= free / 8;
        usage.connection <= limits.buffer_bytes_per_connection_max() / 4 && leaves_room && share.has_room()
    }

    fn on_overflow(&self) {
        self.reservation.share().accounts.refusals.count(Refusal::ResponseDiscarded);
    }
}
