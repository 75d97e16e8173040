//! The memory of streams and requests that arrive, for all entrances.
//!
//! A client that can wait announces a large message, which is then granted as a whole. The messages of other clients
//! count as they arrive, and can be refused halfway. Entrances make the same calls for both.

use std::sync::Arc;

use super::{
    Claimant, Exemption, MemoryReservation, Precedence, SMALL_MESSAGE_BYTES, STREAM_BYTES, Share, Until, Use, Window,
    memory::Cover,
};
use crate::{RpcError, call::WindowMemory, wire::FIRST_CREDIT_BYTES};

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

    /// Reserves a unary request of `bytes` that the client is already sending.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if there is no memory.
    pub(crate) fn expect_request(&mut self, bytes: usize) -> Result<(), RpcError> {
        if self.share().can_wait() { self.grow_to(Use::Request, bytes) } else { Ok(()) }
    }

    /// Waits until the client may send a request of `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the wait has stalled, and might never end.
    pub(crate) async fn await_request(&mut self, bytes: usize, rank: Precedence) -> Result<(), RpcError> {
        if !self.share().can_wait() {
            return Ok(());
        }
        self.release();
        self.acquire(Use::Request, bytes.max(1), rank).await
    }

    /// Reserves at least one byte, so that the client counts as stalled if it sends nothing.
    pub(crate) fn await_data(&mut self) {
        if self.bytes() == 0 {
            self.force(Use::Request, 1);
        }
    }

    /// Returns whether the client may send an item of `bytes` before its handler asks for it.
    pub(crate) fn expect_item(&mut self, bytes: usize) -> bool {
        !self.share().can_wait() || self.resize(Use::Ahead, bytes)
    }

    /// Waits until the client may send an item of `bytes` that its handler awaits.
    pub(crate) async fn await_item(&mut self, bytes: usize) {
        // Only requests are refused.
        let _ = self.acquire(Use::Item, bytes, Precedence::NORMAL).await;
    }

    /// Returns whether the reservation comes from [`await_item`](Self::await_item).
    pub(crate) fn is_awaited_item(&self) -> bool {
        self.bytes() > 0 && self.usage() == Use::Item && self.share().can_wait()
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
    forwarded: Option<&'a mut Exemption>,
}

impl<'a> ArrivingMessage<'a> {
    /// Counts a call's first message. A client that can wait sends up to `unannounced` bytes without a grant.
    pub(crate) fn request(
        memory: &'a mut MemoryReservation,
        unannounced: usize,
        forwarded: Option<&'a mut Exemption>,
    ) -> Self {
        let forwarded = forwarded.filter(|_| !memory.share().can_wait());
        Self { forwarded, ..Self::new(memory, Use::Request, unannounced) }
    }

    /// Counts an item for a handler's queue of `queue_bytes`.
    pub(crate) fn item(memory: &'a mut MemoryReservation, queue_bytes: usize) -> Self {
        let usage = if memory.share().can_wait() && !memory.is_awaited_item() { Use::Ahead } else { Use::Item };
        Self::new(memory, usage, queue_bytes)
    }

    fn new(memory: &'a mut MemoryReservation, usage: Use, uncounted: usize) -> Self {
        let covered = memory.bytes().max(if memory.share().can_wait() { uncounted } else { 0 });
        // A message whose memory was granted cannot be refused for the data before and after it in its buffers.
        let granted = if covered > 1 { covered + SHARED_BYTES_MAX } else { 0 };
        Self { memory, usage, arrived: 0, covered, granted, forwarded: None }
    }

    /// Counts further `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if there is no memory for them.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.memory.record_progress(bytes);
        self.arrived += bytes;
        if let Some(forwarded) = &mut self.forwarded {
            // The requests of a burst arrive interleaved, so none of them reaches the director's queue early.
            forwarded.grow_if_allowed(self.arrived);
        }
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
    /// Returns the memory for the window of a stream of requests, and the bytes that may leave the carrier before the
    /// handler reads them. `in_carrier` returns a window whose data stays in the carrier, and counts when it has arrived.
    pub(crate) fn request_window(
        self: &Arc<Self>,
        claimant: Claimant,
        in_carrier: impl FnOnce() -> Box<dyn WindowMemory>,
    ) -> (Box<dyn WindowMemory>, usize) {
        if self.can_wait() {
            (Box::new(Window::new(self, claimant)), usize::MAX)
        } else {
            (in_carrier(), FIRST_CREDIT_BYTES)
        }
    }

    /// Returns whether a stream's `window` is so small for lack of memory that it should not have an uncounted queue of
    /// `queue_bytes`.
    pub(crate) fn is_narrow(&self, window: usize, queue_bytes: usize) -> bool {
        window < 2 * queue_bytes && self.can_wait()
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
