//! Reservations of memory: for requests that are being received or served, and for responses until the client has
//! acknowledged them.

use std::{
    mem,
    sync::{Arc, atomic::Ordering},
};

use super::{Charge, Purpose, Resource, Share, fair_share::LimitUsage};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{ByteBudget, ClientMemory},
};

/// Memory that is reserved for a connection until the reservation is dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    share: Arc<Share>,
    bytes: usize,
    /// Whether the client still has to send or acknowledge the bytes. Otherwise, the server still has to process them.
    wait_for_client: bool,
}

impl MemoryReservation {
    /// Creates an empty reservation for bytes that the client has to send or acknowledge.
    pub(crate) fn new(share: &Arc<Share>) -> Self {
        Self { share: Arc::clone(share), bytes: 0, wait_for_client: true }
    }

    /// Creates a reservation for bytes that the server still has to process, even beyond the client's share.
    pub(crate) fn of_server(share: &Arc<Share>, bytes: usize) -> Self {
        let mut reservation = Self { share: Arc::clone(share), bytes: 0, wait_for_client: false };
        reservation.force(bytes);
        reservation
    }

    /// Reserves the memory that an open stream needs while it is idle.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn of_stream(share: &Arc<Share>) -> Result<Self, RpcError> {
        let mut reservation = Self::of_server(share, 0);
        reservation.add(STREAM_BYTES)?;
        Ok(reservation)
    }

    pub(crate) fn share(&self) -> &Arc<Share> {
        &self.share
    }

    /// Adds received bytes of a request.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn add_received(&mut self, bytes: usize, purpose: Purpose) -> Result<(), RpcError> {
        self.share.progress.record(bytes);
        self.add_for(purpose, bytes)
    }

    /// Adds `bytes` for new work, without counting them as progress of the client.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.add_for(Purpose::New, bytes)
    }

    fn add_for(&mut self, purpose: Purpose, bytes: usize) -> Result<(), RpcError> {
        if self.resize(self.bytes + bytes, purpose) {
            return Ok(());
        }
        self.share.note_out_of_memory();
        Err(out_of_memory())
    }

    /// Returns the size of the reservation.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Resizes the reservation for an expected response. Waits until the client's share permits it.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe. If the future is dropped, the reservation is unchanged.
    pub(crate) async fn reserve(&mut self, bytes: usize) {
        if bytes <= SMALL_MESSAGE_BYTES {
            return;
        }
        self.wait_for_server();
        let share = Arc::clone(&self.share);
        share.progress.wait_for_room(|| self.resize(self.bytes.max(bytes), Purpose::New)).await;
    }

    /// Resizes the reservation to the size of a response. If this exceeds the client's share, returns `false` and
    /// releases all bytes, because the response must be discarded, and the request is no longer in memory.
    pub(crate) fn resize_for_response(&mut self, bytes: usize) -> bool {
        // Small responses are bounded by the number of calls, so they need no accounting.
        let is_small = bytes <= SMALL_MESSAGE_BYTES;
        if is_small || !self.resize(bytes, Purpose::Existing) {
            self.release();
            return is_small;
        }
        self.set_waiting(true);
        true
    }

    /// Records that the server still has to process the bytes, so the client does not count as stalled.
    pub(crate) fn wait_for_server(&mut self) {
        self.set_waiting(false);
    }

    fn set_waiting(&mut self, wait_for_client: bool) {
        if self.wait_for_client == wait_for_client {
            return;
        }
        self.wait_for_client = wait_for_client;
        let waiting = &self.share.progress.waiting;
        match wait_for_client {
            true => waiting.fetch_add(self.bytes, Ordering::Relaxed),
            false => waiting.fetch_sub(self.bytes, Ordering::Relaxed),
        };
    }

    /// Releases all bytes, and resets the reservation: bytes that are added later count as waiting for the client.
    pub(crate) fn release(&mut self) {
        self.shrink(0);
        self.wait_for_client = true;
    }

    /// Resizes the reservation to `bytes`. Returns `false` and leaves it unchanged if it would have to grow beyond the
    /// client's share.
    pub(super) fn resize(&mut self, bytes: usize, purpose: Purpose) -> bool {
        if bytes <= self.bytes {
            self.shrink(bytes);
            return true;
        }
        self.grow(bytes - self.bytes, |share, usage| share.allows(usage, purpose))
    }

    /// Resizes the reservation to `bytes`, even beyond the client's share.
    pub(crate) fn force(&mut self, bytes: usize) {
        if bytes <= self.bytes {
            self.shrink(bytes);
        } else {
            self.grow(bytes - self.bytes, |share, usage| {
                share.limit_excess(usage);
                true
            });
        }
    }

    fn grow(&mut self, more: usize, is_allowed: impl FnOnce(&Share, LimitUsage) -> bool) -> bool {
        if !self.share.add_held(more, is_allowed) {
            return false;
        }
        self.bytes += more;
        if self.wait_for_client {
            self.share.progress.waiting.fetch_add(more, Ordering::Relaxed);
        }
        true
    }

    fn shrink(&mut self, bytes: usize) {
        let less = self.bytes.saturating_sub(bytes);
        if less == 0 {
            return;
        }
        self.bytes = bytes;
        if self.wait_for_client {
            self.share.progress.waiting.fetch_sub(less, Ordering::Relaxed);
        }
        self.share.release_held(less);
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.release();
    }
}

impl Share {
    /// Counts `more` bytes as memory in use, unless `is_allowed` returns `false` for the new usage.
    pub(super) fn add_held(&self, more: usize, is_allowed: impl FnOnce(&Self, LimitUsage) -> bool) -> bool {
        let usage = self.change(Resource::Memory, 0, more);
        let is_allowed = is_allowed(self, self.without_credit(usage));
        if !is_allowed {
            self.change(Resource::Memory, more, 0);
        }
        is_allowed
    }

    /// Stops counting `less` bytes, and wakes a response that waits for memory.
    pub(super) fn release_held(&self, less: usize) {
        self.change(Resource::Memory, less, 0);
        self.progress.released.notify_one();
        self.notify();
    }
}

/// Counts a call that did not complete at its first poll, until the permit is dropped.
pub(crate) struct CallCharge {
    /// The memory of the call's request, and later of its response.
    pub(crate) memory: MemoryReservation,
    is_streaming: bool,
}

impl CallCharge {
    pub(crate) fn new(share: &Arc<Share>, is_streaming: bool) -> Self {
        if is_streaming {
            share.change(Resource::StreamingCalls, 0, 1);
        }
        share.change(Resource::Calls, 0, 1);
        Self { memory: MemoryReservation::new(share), is_streaming }
    }

    /// Counts a unary call, and its request of `request_bytes` until the handler has ended.
    pub(crate) fn with_request(share: &Arc<Share>, request_bytes: usize) -> Self {
        let mut permit = Self::new(share, false);
        if request_bytes > SMALL_MESSAGE_BYTES {
            permit.memory = MemoryReservation::of_server(share, request_bytes);
        }
        permit
    }

    /// Stops counting the call, and returns its memory reservation.
    pub(crate) fn into_memory(mut self) -> MemoryReservation {
        let nothing = MemoryReservation::new(&self.memory.share);
        mem::replace(&mut self.memory, nothing)
    }
}

impl Drop for CallCharge {
    fn drop(&mut self) {
        let share = &self.memory.share;
        // The counters are sequentially consistent: either a waiting task sees the end of this call, or this code sees
        // the waiting task. When a call is no longer counted, the reservation of its response is visible.
        let left = share.change(Resource::Calls, 1, 0);
        if self.is_streaming {
            share.change(Resource::StreamingCalls, 1, 0);
        }
        share.notify();
        if left.server == 0 {
            share.accounts.life.notify_ended();
        }
    }
}

/// Returns the error for a request that there is no memory for.
pub(crate) fn out_of_memory() -> RpcError {
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, "the server has no memory left for the request")
}

impl ClientMemory for Share {
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(DecodedRequest(MemoryReservation::of_server(&self, 0)))
    }

    fn reserve_response(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(ArrivingResponse(MemoryReservation::new(&self)))
    }

    fn credit(self: Arc<Self>, bytes: usize) -> Box<dyn Send + Sync> {
        let credit = Charge::new(&self, Resource::Credited, if bytes > SMALL_MESSAGE_BYTES { bytes } else { 0 });
        self.progress.released.notify_one();
        self.notify();
        Box::new(credit)
    }

    fn depth_max(&self) -> u16 {
        self.limits().depth_max
    }

    fn refuse(&self, bytes: usize) -> RpcError {
        // Other calls nearly always use some memory, so a request that needs almost the whole share never fits.
        let alone = LimitUsage::default().with(bytes + bytes / 8);
        if self.is_within_share(alone, Purpose::Existing) {
            self.refuse_for_memory();
            let message = "the server has no memory left for the decoded request";
            return RpcError::new(ErrorKind::Overloaded, Executed::Maybe, message);
        }
        self.note_out_of_memory();
        let message = "the decoded request needs more memory than a client may use: send it in parts, or increase the \
                       server's `with_max_memory_for_messages` and `with_max_memory_per_connection`";
        RpcError::new(ErrorKind::MessageTooLarge, Executed::Maybe, message)
    }
}

/// Accounts for a decoded request. If there is no memory for it, the call is refused.
#[derive(Debug)]
struct DecodedRequest(MemoryReservation);

impl ByteBudget for DecodedRequest {
    fn resize(&mut self, bytes: usize) -> bool {
        self.0.resize(bytes, Purpose::Existing)
    }

    fn has_room(&self) -> bool {
        self.0.share.has_room()
    }
}

/// Accounts for a response of a client that serves. Its growth counts as progress.
#[derive(Debug)]
struct ArrivingResponse(MemoryReservation);

impl ByteBudget for ArrivingResponse {
    fn resize(&mut self, bytes: usize) -> bool {
        if bytes < self.0.bytes() {
            self.0.release();
        }
        let more = bytes - self.0.bytes();
        more == 0 || self.0.add_received(more, Purpose::Existing).is_ok()
    }

    fn has_room(&self) -> bool {
        self.0.share.has_room()
    }
}

/// The memory in bytes of an idle streaming call: s2n-quic's state and first buffer, the task, and the handler.
/// Measured with `benches/attacks`, `idle-streams`.
pub(crate) const STREAM_BYTES: usize = 8 * 1024;

/// The size in bytes up to which messages are not counted. With the default of 4,096 calls per connection, they take 4
/// MiB at most.
pub(crate) const SMALL_MESSAGE_BYTES: usize = 1024;
