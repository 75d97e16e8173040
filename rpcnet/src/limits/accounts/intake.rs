//! The memory of streams and requests that arrive, for all entrances.
//!
//! A client announces a large message, which is then granted as a whole. Data beyond a grant counts as it arrives, and
//! can be refused halfway.

use std::sync::Arc;

use super::{
    Claimant, Exemption, MemoryReservation, Precedence, ReservedWindow, SMALL_MESSAGE_BYTES, STREAM_BYTES, Share,
    Until, Use, memory::Cover,
};
use crate::{RpcError, call::WindowMemory};

impl MemoryReservation {
    /// Reserves the memory of a stream without a call, or of a lane.
    pub(crate) fn of_stream(share: &Arc<Share>) -> Self {
        Self::of_server(share, Use::Overhead, STREAM_BYTES)
    }

    /// Reserves the memory of the metadata of a call on a stream of its own.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if there is no memory.
    pub(crate) fn of_admitted(share: &Arc<Share>, metadata_bytes: usize) -> Result<Self, RpcError> {
        let mut reservation = Self::new(share, Until::Processed);
        reservation.add(Use::Overhead, unless_small(metadata_bytes))?;
        Ok(reservation)
    }

    /// Waits until the client may send a request of `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the wait has stalled, and might never end.
    pub(crate) async fn await_request(&mut self, bytes: usize, rank: Precedence) -> Result<(), RpcError> {
        self.release();
        self.acquire(Use::Request, bytes.max(1), rank).await
    }

    /// Reserves at least one byte, so that the client counts as stalled if it sends nothing.
    pub(crate) fn await_data(&mut self) {
        if self.bytes() == 0 {
            self.force(Use::Request, 1);
        }
    }

    /// Waits until the client may send an item of `bytes` that its handler awaits.
    pub(crate) async fn await_item(&mut self, bytes: usize) {
        // Only requests are refused.
        let _ = self.acquire(Use::Item, bytes, Precedence::NORMAL).await;
    }

    /// Returns whether the reservation comes from [`await_item`](Self::await_item).
    pub(crate) fn is_awaited_item(&self) -> bool {
        self.bytes() > 0 && self.usage() == Use::Item
    }

    /// Waits until a caller in this process may pass a request of `bytes`. A caller that `is_nested` is a handler of
    /// this server, and never waits. Returns `None` if the request is too small to count.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the wait has stalled, and might never end.
    pub(crate) async fn of_local_request(
        share: &Arc<Share>,
        bytes: usize,
        depth: u8,
        is_nested: bool,
    ) -> Result<Option<Self>, RpcError> {
        if bytes <= SMALL_MESSAGE_BYTES {
            return Ok(None);
        }
        let mut memory = Self::of_call(share, Until::Processed, Claimant::new(depth, None));
        match is_nested {
            true => memory.count_request(bytes),
            false => memory.acquire(Use::Request, bytes, Precedence::NORMAL).await?,
        }
        Ok(Some(memory))
    }

    /// Counts a streaming call from this process, with the `bytes` of its arguments and metadata.
    pub(crate) fn count_local_stream(&mut self, bytes: usize) {
        self.force(Use::Request, unless_small(bytes));
    }
}

/// Returns the memory that counts for a call which keeps `bytes`. The limit of calls bounds the small ones, so that quiet
/// subscriptions take nothing from messages.
fn unless_small(bytes: usize) -> usize {
    if bytes <= SMALL_MESSAGE_BYTES { 0 } else { bytes }
}

/// Counts the parts of one message as they arrive.
pub(crate) struct ArrivingMessage<'a> {
    pub(crate) memory: &'a mut MemoryReservation,
    usage: Use,
    arrived: usize,
    /// The bytes that are counted already, or need no counting.
    covered: usize,
    /// The bytes that cannot be refused.
    granted: usize,
}

impl<'a> ArrivingMessage<'a> {
    /// Counts a call's first message. A client sends up to `unannounced` bytes without a grant.
    pub(crate) fn request(memory: &'a mut MemoryReservation, unannounced: usize) -> Self {
        Self::new(memory, Use::Request, unannounced)
    }

    /// Counts an item for a handler's queue of `queue_bytes`.
    pub(crate) fn item(memory: &'a mut MemoryReservation, queue_bytes: usize) -> Self {
        let usage = if memory.is_awaited_item() { Use::Item } else { Use::Ahead };
        Self::new(memory, usage, queue_bytes)
    }

    fn new(memory: &'a mut MemoryReservation, usage: Use, uncounted: usize) -> Self {
        let covered = memory.bytes().max(uncounted);
        // A message whose memory was granted cannot be refused for the data before and after it in its buffers.
        let granted = if covered > 1 { covered + SHARED_BYTES_MAX } else { 0 };
        Self { memory, usage, arrived: 0, covered, granted }
    }

    /// Counts further `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if there is no memory for them.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.memory.record_progress(bytes);
        self.arrived += bytes;
        if self.arrived > self.granted {
            return self.memory.grow_to(self.usage, self.arrived);
        }
        if self.arrived > self.covered {
            self.memory.force(self.usage, self.arrived);
        }
        Ok(())
    }
}

impl Share {
    /// Returns the memory for the window of a stream of requests.
    pub(crate) fn request_window(self: &Arc<Self>, claimant: Claimant) -> Box<dyn WindowMemory> {
        Box::new(ReservedWindow::new(self, claimant))
    }

    /// Returns whether a caller in this process may produce items that its handler has not asked for.
    pub(crate) fn has_room_for_local_items(&self) -> bool {
        !self.is_contended() || self.standing(|standing| standing.room_ahead(0) > 0)
    }

    /// Returns a guard that exempts a unary request of `bytes`, because a gateway counts it.
    pub(crate) fn exempt_behind_gateway(self: &Arc<Self>, bytes: usize) -> Option<Exemption> {
        /// The server counts the message and its decoded value.
        const COPIES: usize = 2;
        (bytes > SMALL_MESSAGE_BYTES).then(|| Exemption::new(self, Cover::Queue, COPIES * bytes))
    }
}

/// The most that the first and the last buffer of a message add to its size. It is twice s2n-quic's largest buffer, with
/// the headers of a message of the default maximum.
const SHARED_BYTES_MAX: usize = 130 * 1024;
