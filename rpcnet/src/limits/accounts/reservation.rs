//! A guard for memory that a connection holds.

use std::{
    future::poll_fn,
    sync::{Arc, atomic::Ordering},
    task::{self, Poll, Waker},
};

use super::{
    Share,
    memory::{Answer, Claimant, HoldingId, Ledger, MemoryClaim, MemoryLine, Precedence, Size, Standing, Until, Use},
};
use crate::{ErrorKind, Executed, RpcError};

/// Memory that is reserved for a connection until the reservation is dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    share: Arc<Share>,
    /// `None` while the reservation is empty, and does not wait.
    holding: Option<HoldingId>,
    bytes: usize,
    usage: Use,
    until: Until,
    pub(super) claimant: Claimant,
    /// `None` unless the reservation is for many messages, whose size then does not follow from their sum.
    size: Option<Size>,
    /// The task that is woken if the reservation is granted or revoked.
    waker: Option<Waker>,
}

impl MemoryReservation {
    /// Creates an empty reservation.
    pub(crate) fn new(share: &Arc<Share>, until: Until) -> Self {
        Self::of_call(share, until, Claimant::default())
    }

    /// Creates an empty reservation for a call.
    pub(crate) fn of_call(share: &Arc<Share>, until: Until, claimant: Claimant) -> Self {
        let share = Arc::clone(share);
        Self { share, holding: None, bytes: 0, usage: Use::Ahead, until, claimant, size: None, waker: None }
    }

    /// Creates an empty reservation for the responses that a lane sends.
    pub(crate) fn of_lane(share: &Arc<Share>) -> Self {
        let mut reservation = Self::new(share, Until::Transferred);
        reservation.size = Some(Size::Small);
        reservation
    }

    /// Creates a reservation for bytes that the server still has to process, even beyond the client's share.
    pub(crate) fn of_server(share: &Arc<Share>, usage: Use, bytes: usize) -> Self {
        let mut reservation = Self::new(share, Until::Processed);
        reservation.force(usage, bytes);
        reservation
    }

    /// Returns an empty reservation for the same call.
    pub(crate) fn sibling(&self, until: Until) -> Self {
        Self::of_call(&self.share, until, self.claimant)
    }

    pub(super) fn usage(&self) -> Use {
        self.usage
    }

    pub(crate) fn share(&self) -> &Arc<Share> {
        &self.share
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn add(&mut self, usage: Use, bytes: usize) -> Result<(), RpcError> {
        self.grow_to(usage, self.bytes + bytes)
    }

    /// Reserves at least `bytes`. Fails like [`add`](Self::add).
    pub(crate) fn grow_to(&mut self, usage: Use, bytes: usize) -> Result<(), RpcError> {
        if bytes <= self.bytes || self.resize(usage, bytes) {
            return Ok(());
        }
        self.share.note_refusal();
        Err(out_of_memory())
    }

    /// Resizes the reservation to `bytes`. Returns `false` and leaves it unchanged if there is no room.
    pub(crate) fn resize(&mut self, usage: Use, bytes: usize) -> bool {
        let claim = self.claim(usage, bytes);
        let is_granted = self.with_holding(|ledger, holding| ledger.try_claim(holding, &claim));
        if is_granted {
            self.set_bytes(usage, bytes);
        }
        is_granted
    }

    /// Counts a request that was admitted, and has arrived.
    pub(crate) fn count_request(&mut self, bytes: usize) {
        if !self.resize(Use::Request, bytes) {
            self.force(Use::Request, bytes);
        }
    }

    /// Resizes the reservation to a unary response of `bytes`. Returns `false` and releases all bytes if the response
    /// must be discarded.
    pub(crate) fn resize_for_response(&mut self, bytes: usize) -> bool {
        // Small responses are bounded by the number of calls, so they need no accounting.
        if bytes <= SMALL_MESSAGE_BYTES {
            self.release();
            return true;
        }
        let is_kept = self.resize_if(Use::Response, bytes, |standing, more| standing.keeps_result(more));
        if !is_kept {
            self.release();
        }
        is_kept
    }

    /// Counts the bytes as data ahead of its reader if there is room for that, so that no call waits for them.
    pub(crate) fn count_as_ahead(&mut self) {
        let bytes = self.bytes;
        self.resize_to(Use::Ahead, |standing| standing.tolerates_ahead(bytes).then_some(bytes));
    }

    /// Resizes the reservation, unless it grows and `is_allowed` returns `false` for the additional bytes.
    pub(super) fn resize_if(
        &mut self,
        usage: Use,
        bytes: usize,
        is_allowed: impl FnOnce(Standing<'_>, usize) -> bool,
    ) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        self.resize_to(usage, |standing| (more == 0 || is_allowed(standing, more)).then_some(bytes))
    }

    /// Resizes the reservation to the size that `choose` returns, if any.
    pub(super) fn resize_to(&mut self, usage: Use, choose: impl FnOnce(Standing<'_>) -> Option<usize>) -> bool {
        let (connection, size, depth) = (self.share.in_ledger, self.size, self.claimant.depth);
        let chosen = self.with_holding(|ledger, holding| {
            let bytes = choose(ledger.standing(connection))?;
            ledger.set(holding, MemoryLine::new(usage, size.unwrap_or(Size::of(bytes)), depth), bytes);
            Some(bytes)
        });
        chosen.inspect(|bytes| self.set_bytes(usage, *bytes)).is_some()
    }

    /// Lets all bytes count towards the reserve.
    pub(super) fn borrow(&mut self) {
        self.with_holding(|ledger, holding| ledger.borrow(holding, usize::MAX));
    }

    /// Returns whether a lane may send another batch before its earlier responses are acknowledged.
    pub(crate) fn has_room_for_batch(&mut self, bytes: usize) -> bool {
        if self.share.has_room() {
            return true;
        }
        let claim = self.claim(Use::Response, bytes);
        let is_light = self.share.is_contended() && self.share.standing(|standing| standing.reserve_has(&claim, bytes));
        if is_light {
            self.borrow();
        }
        is_light
    }

    /// Resizes the reservation to `bytes`, even beyond the client's share. Far beyond it, the client is disconnected.
    pub(crate) fn force(&mut self, usage: Use, bytes: usize) {
        if bytes == 0 {
            return self.release();
        }
        let grows = bytes > self.bytes;
        let mut is_excessive = false;
        self.resize_to(usage, |standing| {
            is_excessive = grows && standing.is_excessive();
            Some(bytes)
        });
        if is_excessive {
            self.share.evict_for_excess();
        }
    }

    /// Takes over the bytes of another reservation of the connection. The ledger never counts them twice, or as free.
    #[inline]
    pub(crate) fn take_over(&mut self, usage: Use, other: &mut Self) {
        let Some(replaced) = other.holding.take() else { return };
        let bytes = self.bytes + other.bytes;
        let line = self.line(usage, bytes);
        self.with_holding(|ledger, holding| ledger.merge(holding, line, replaced));
        other.set_bytes(usage, 0);
        self.set_bytes(usage, bytes);
    }

    /// Waits until an empty reservation has `bytes` for a response, which will `likely` need fewer. It keeps its place
    /// in the line until it is released.
    pub(crate) fn poll_response(
        &mut self,
        bytes: usize,
        likely: usize,
        rank: Precedence,
        cx: &task::Context<'_>,
    ) -> Poll<()> {
        let claim = MemoryClaim { bytes, rank, ..self.claim(Use::Response, likely) };
        // Only requests are refused.
        self.poll_claim(&claim, cx).map(drop)
    }

    /// Waits until an empty reservation has `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the wait has stalled, and might never end.
    pub(super) async fn acquire(&mut self, usage: Use, bytes: usize, rank: Precedence) -> Result<(), RpcError> {
        let claim = MemoryClaim { rank, ..self.claim(usage, bytes) };
        poll_fn(|cx| self.poll_claim(&claim, cx)).await
    }

    pub(super) fn poll_claim(&mut self, claim: &MemoryClaim, cx: &task::Context<'_>) -> Poll<Result<(), RpcError>> {
        if self.bytes > 0 {
            return Poll::Ready(Ok(()));
        }
        let (answer, bytes) = self.with_holding(|ledger, holding| {
            ledger.set_waker(holding, cx.waker());
            (ledger.claim(holding, claim), ledger.bytes(holding))
        });
        self.waker = Some(cx.waker().clone());
        match answer {
            Answer::Granted => self.set_bytes(claim.line.usage(), bytes),
            Answer::Waits => {
                self.share.log_shortage();
                return Poll::Pending;
            }
            Answer::Refused => return Poll::Ready(Err(self.share.refuse_nested_call())),
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn claim(&self, usage: Use, bytes: usize) -> MemoryClaim {
        MemoryClaim { is_alone: self.claimant.is_alone, ..MemoryClaim::new(self.line(usage, bytes), bytes) }
    }

    fn line(&self, usage: Use, bytes: usize) -> MemoryLine {
        MemoryLine::new(usage, self.size.unwrap_or(Size::of(bytes)), self.claimant.depth)
    }

    /// Returns `Ready` when other calls need the memory, because the reservation has stalled or was a wrong guess.
    pub(crate) fn poll_revoked(&mut self, cx: &task::Context<'_>) -> Poll<()> {
        let is_registered = self.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker()));
        if is_registered && !self.share.accounts.memory.is_short() {
            return Poll::Pending;
        }
        self.waker = Some(cx.waker().clone());
        let Some(holding) = self.holding else { return Poll::Pending };
        let is_revoked = self.share.accounts.memory.with(|ledger| {
            ledger.set_waker(holding, cx.waker());
            ledger.is_revoked(holding)
        });
        if is_revoked { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Records that the client has sent or acknowledged `bytes`.
    pub(crate) fn record_progress(&self, bytes: usize) {
        let memory = &self.share.accounts.memory;
        if let Some(holding) = self.holding.filter(|_| memory.is_short()) {
            memory.with(|ledger| {
                ledger.record_progress(holding, bytes);
                if self.size.is_some() {
                    ledger.record_delivery(holding, bytes);
                }
            });
        }
    }

    /// Sets the event that the memory waits for.
    pub(crate) fn set_until(&mut self, until: Until) {
        if until == self.until {
            return;
        }
        let bytes = self.bytes;
        self.set_bytes(self.usage, 0);
        self.until = until;
        self.set_bytes(self.usage, bytes);
        if let Some(holding) = self.holding {
            self.share.accounts.memory.with(|ledger| ledger.set_until(holding, until));
        }
    }

    /// Releases all bytes, or the place in the line.
    pub(crate) fn release(&mut self) {
        if let Some(holding) = self.holding.take() {
            self.share.accounts.memory.with(|ledger| ledger.remove(holding));
            self.set_bytes(self.usage, 0);
        }
    }

    fn with_holding<T>(&mut self, change: impl FnOnce(&mut Ledger, HoldingId) -> T) -> T {
        let Self { share, holding, until, waker, .. } = self;
        share.accounts.memory.with(|ledger| {
            let id = *holding.get_or_insert_with(|| {
                let id = ledger.add(share.in_ledger, *until);
                waker.iter().for_each(|waker| ledger.set_waker(id, waker));
                id
            });
            change(ledger, id)
        })
    }

    fn set_bytes(&mut self, usage: Use, bytes: usize) {
        self.usage = usage;
        let before = std::mem::replace(&mut self.bytes, bytes);
        if self.until == Until::Transferred && bytes != before {
            // If the size has decreased, the difference wraps around, so that adding it subtracts.
            self.share.untransferred.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
        if bytes < before {
            self.share.notify();
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.release();
    }
}

/// Returns the error for a request that there is no memory for.
pub(crate) fn out_of_memory() -> RpcError {
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, crate::wire::BUDGET_FULL)
}

/// The memory in bytes of an idle streaming call: s2n-quic's state and first buffer, the task, and the handler.
/// Measured with `benches/attacks`, `idle-streams`.
pub(crate) const STREAM_BYTES: usize = 8 * 1024;

/// The size in bytes up to which messages are not counted. With the default of 4,096 calls per connection, they take 4
/// MiB at most.
pub(crate) const SMALL_MESSAGE_BYTES: usize = 1024;
