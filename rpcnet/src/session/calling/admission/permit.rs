//! The permission to start a call on a connection.

use std::{sync::Arc, time::Duration};

use super::{Lease, Supplier, Waiter, lease::BorrowedPool};
use crate::{
    RpcError,
    call::{AnyCall, StreamingCall},
    limits::{Estimate, Feedback, Stopwatch},
    session::calling::{CallPermit, Connection, ResponseFuture, StreamPermit, permits::OwnedCallPermit},
    sys::Instant,
};

/// The resources that are reserved for one call on a connection. Dropping the permit passes them on.
#[derive(Default)]
pub struct Permit(Box<Resources>);

#[derive(Default)]
struct Resources {
    capacity: Option<Capacity>,
    lease: Option<Lease>,
    /// The parts of the queue that learn from a unary call without a slot.
    duration: Option<Arc<Estimate>>,
    feedback: Option<Feedback>,
    /// Runs since the connection's own queue has chosen the call.
    stopwatch: Option<Stopwatch>,
}

/// A call's part of the connection's limit for its kind of calls.
enum Capacity {
    Call(OwnedCallPermit),
    Stream(StreamPermit),
}

impl Permit {
    pub(super) fn of_slot(lease: Lease) -> Self {
        Self(Box::new(Resources { lease: Some(lease), ..Resources::default() }))
    }

    pub(super) fn timed(mut self, duration: &Arc<Estimate>) -> Self {
        self.0.duration = Some(Arc::clone(duration));
        self
    }

    pub(super) fn with_feedback(mut self, feedback: Feedback) -> Self {
        match &mut self.0.lease {
            Some(lease) => lease.feedback = Some(feedback),
            None => self.0.feedback = Some(feedback),
        }
        self
    }

    /// Takes the part with which a unary call is sent. `connection` must be the one that has issued the permit.
    pub(crate) fn take_for_call<'a>(&mut self, connection: &'a Connection) -> Option<CallPermit<'a>> {
        let Capacity::Call(permit) = self.0.capacity.take()? else { return None };
        Some(permit.attach(&connection.shared.permits))
    }

    /// Keeps the slot until the response of a unary call has arrived.
    pub(crate) fn keep_for(self, response: &mut ResponseFuture<'_>) {
        if let Some(lease) = self.0.lease {
            response.hold(lease);
        }
        if let Some(stopwatch) = self.0.stopwatch {
            response.measure(stopwatch);
        } else if self.0.duration.is_some() || self.0.feedback.is_some() {
            response.measure(Stopwatch::since(Instant::now(), self.0.duration, self.0.feedback));
        }
    }

    /// Returns the permit of a streaming call, with its slot.
    pub(crate) fn into_stream_permit(self) -> Option<StreamPermit> {
        let Resources { capacity: Some(Capacity::Stream(permit)), lease, .. } = *self.0 else { return None };
        Some(permit.with_lease(lease))
    }
}

impl Connection {
    /// Returns whether calls of this method need a slot.
    #[inline]
    pub fn has_slots_for(&self, method_id: u64) -> bool {
        self.pool_of(method_id).is_some()
    }

    #[inline]
    pub(super) fn pool_of(&self, method_id: u64) -> Option<&Arc<BorrowedPool>> {
        self.pools.as_ref()?.by_method.get(&method_id)
    }

    /// Returns the mean time after which a slot of the full pool becomes free, or `None` if the call needs no slot.
    pub fn slot_interval(&self, waiter: &Waiter) -> Option<Duration> {
        Some(self.pool_of(waiter.method_id)?.slot_interval(waiter.method_id))
    }

    /// Returns whether the server has slots for the call that this connection does not use. They may be idle.
    pub fn has_other_slots(&self, waiter: &Waiter) -> bool {
        self.pool_of(waiter.method_id).is_some_and(|pool| !pool.is_filled())
    }

    /// Returns whether the server reports all slots for the call as stuck.
    pub fn is_stuck_for(&self, waiter: &Waiter) -> bool {
        self.pool_of(waiter.method_id).is_some_and(|pool| pool.is_stuck())
    }

    pub(in crate::session::calling) fn lease_by_ticket(&self, call: &StreamingCall) -> Option<Lease> {
        Some(self.pool_of(call.method_id)?.lease_by_ticket(call.method_id, call.method()))
    }

    /// Returns whether the call could start now.
    pub fn can_admit(&self, waiter: &Waiter) -> bool {
        self.pool_of(waiter.method_id).is_none_or(|pool| pool.has_idle()) && self.try_reserve(waiter).is_some()
    }

    /// Returns a permit if the call can start now.
    pub fn try_admit(&self, waiter: &Waiter) -> Option<Permit> {
        let capacity = Some(self.try_reserve(waiter)?);
        let lease = match self.pool_of(waiter.method_id) {
            Some(pool) => Some(pool.try_lease(waiter)?),
            None => None,
        };
        Some(Permit(Box::new(Resources { capacity, lease, ..Resources::default() })))
    }

    fn try_reserve(&self, waiter: &Waiter) -> Option<Capacity> {
        if waiter.is_stream {
            return self.try_acquire_stream().map(Capacity::Stream);
        }
        let permits = &self.shared.permits;
        let permit = match permits.try_acquire() {
            Some(permit) => permit,
            None if self.is_callback() => permits.try_borrow()?,
            None => return None,
        };
        Some(Capacity::Call(permit.detach(permits)))
    }

    /// Fails for a callback that could wait for its own caller's call.
    ///
    /// # Errors
    ///
    /// Returns the error with which the callback is refused.
    pub fn check_wait(&self, waiter: &Waiter) -> Result<(), RpcError> {
        let is_blocked = self.is_callback() && !self.has_other_slots(waiter);
        if is_blocked { Err(self.no_permit_for_callback()) } else { Ok(()) }
    }

    /// Waits for the capacity that `permit` lacks. Returns `None` if the connection accepts no more calls.
    pub(super) async fn complete(&self, mut permit: Permit, waiter: &Waiter) -> Option<Permit> {
        let permits = &self.shared.permits;
        // This can also take a callback's permit from the reserve.
        let capacity = match permit.0.capacity.take().or_else(|| self.try_reserve(waiter)) {
            Some(capacity) => capacity,
            None if waiter.is_stream => Capacity::Stream(self.next_stream_permit().await?),
            None => Capacity::Call(permits.acquire(waiter).await.ok()?.0.detach(permits)),
        };
        permit.0.capacity = Some(capacity);
        Some(permit)
    }

    /// Waits for the permit of a call that can use only this connection. `size` returns the size of its request.
    pub(crate) async fn wait_for_permit(
        self: &Arc<Self>,
        call: AnyCall<'_>,
        size: &mut (dyn FnMut() -> usize + Send),
    ) -> Result<Permit, RpcError> {
        let (capacity, stopwatch) = match call {
            _ if self.has_slots_for(call.method_id()) => return self.wait_for_slot(Waiter::of(call), size).await,
            AnyCall::Unary(call) => {
                let (permit, stopwatch) = self.acquire_measured(call).await?;
                (Capacity::Call(permit.detach(&self.shared.permits)), stopwatch)
            }
            AnyCall::Streaming(call) => (Capacity::Stream(self.acquire_stream(call.start_deadline).await?), None),
        };
        Ok(Permit(Box::new(Resources { capacity: Some(capacity), stopwatch, ..Resources::default() })))
    }

    async fn wait_for_slot(
        self: &Arc<Self>,
        waiter: Waiter,
        size: &mut (dyn FnMut() -> usize + Send),
    ) -> Result<Permit, RpcError> {
        if let Some(permit) = self.try_admit(&waiter) {
            return Ok(permit);
        }
        let Some(pools) = self.pools.as_ref().filter(|_| self.is_open()) else { return Err(self.rejection_error()) };
        self.check_wait(&waiter)?;
        let suppliers = |_: &u64| vec![Supplier::new(Arc::clone(self), || true)];
        let permit = pools.queue.acquire(waiter.method_id, &waiter, suppliers);
        let found = tokio::select! {
            biased;
            () = self.shared.permits.closed() => None,
            found = pools.queue.hold(&waiter, size(), true, permit) => found?,
        };
        found.map(|(_, permit)| permit).ok_or_else(|| self.rejection_error())
    }
}
