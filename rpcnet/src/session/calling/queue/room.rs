//! The permit and the slot with which a call starts on a connection.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Lease, Line, borrowed::Borrowed};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{StreamingCall, UnaryCall},
    session::calling::{CallPermit, Connection, ResponseFuture, StreamPermit, permits::OwnedCallPermit},
    slots::{Rank, priority_of, priority_of_stream},
};

/// The properties of a call that matter while it waits.
#[derive(Clone, Copy, Debug)]
pub struct Need {
    pub(super) method_id: u64,
    #[cfg_attr(not(feature = "metrics"), expect(dead_code))]
    pub(super) method: &'static str,
    /// Whether the call is a streaming one.
    pub is_stream: bool,
    pub(super) rank: Rank,
    /// The deadline for the wait.
    pub starts_by: Instant,
    pub(super) ends_by: Option<Instant>,
}

impl Need {
    /// Describes a unary call.
    pub fn unary(call: &UnaryCall) -> Self {
        Self {
            method_id: call.method_id,
            method: call.method(),
            is_stream: false,
            rank: Rank::new(priority_of(&call.metadata), call.started_at()),
            starts_by: call.deadline,
            ends_by: Some(call.deadline),
        }
    }

    /// Describes a streaming call.
    pub fn streaming(call: &StreamingCall) -> Self {
        let priority = priority_of_stream(call, &call.metadata);
        Self {
            method_id: call.method_id,
            method: call.method(),
            is_stream: true,
            rank: Rank::new(priority, call.timeline.started_at()),
            starts_by: call.start_deadline,
            ends_by: call.deadline,
        }
    }

    pub(super) fn expired(&self) -> RpcError {
        let kind = if self.is_stream { "streaming" } else { "unary" };
        let message = format!(
            "deadline exceeded in the queue: all servers were at their limit of slots, or at \
             `with_max_{kind}_calls_per_connection`; add workers, or increase that limit"
        );
        RpcError::new(ErrorKind::DeadlineExceeded, Executed::No, message)
    }
}

/// The resources that are reserved for one call on a connection. Dropping them passes them on.
#[derive(Default)]
pub struct Room(Box<Resources>);

#[derive(Default)]
struct Resources {
    permit: Option<Permit>,
    lease: Option<Lease>,
}

enum Permit {
    Call(OwnedCallPermit),
    Stream(StreamPermit),
}

impl Room {
    pub(super) fn of_slot(lease: Lease) -> Self {
        Self(Box::new(Resources { permit: None, lease: Some(lease) }))
    }

    /// Takes the permit of a unary call. `connection` must be the one that the room is on.
    pub fn take_permit<'a>(&mut self, connection: &'a Connection) -> Option<CallPermit<'a>> {
        let Permit::Call(permit) = self.0.permit.take()? else { return None };
        Some(permit.attach(&connection.shared.permits))
    }

    /// Keeps the slot until the response of a unary call has arrived.
    pub fn keep_for(self, response: &mut ResponseFuture<'_>) {
        if let Some(lease) = self.0.lease {
            response.hold(lease);
        }
    }

    /// Returns the permit of a streaming call, with its slot.
    pub fn into_stream_permit(self) -> Option<StreamPermit> {
        let Resources { permit: Some(Permit::Stream(permit)), lease } = *self.0 else { return None };
        Some(permit.with_lease(lease))
    }
}

impl Connection {
    /// Returns whether calls of this method need a slot.
    #[inline]
    pub fn has_slots_for(&self, method_id: u64) -> bool {
        self.pool_of(method_id).is_some()
    }

    /// Returns whether the call needs a slot.
    pub fn needs_slot(&self, need: &Need) -> bool {
        self.has_slots_for(need.method_id)
    }

    #[inline]
    pub(super) fn pool_of(&self, method_id: u64) -> Option<&Arc<Borrowed>> {
        Some(&self.pools.as_ref()?.methods.get(&method_id)?.pool)
    }

    /// Returns whether the call could start now.
    pub fn has_room(&self, need: &Need) -> bool {
        self.pool_of(need.method_id).is_none_or(|pool| pool.has_idle()) && self.try_permit(need).is_some()
    }

    /// Reserves room for a call if it can start now.
    pub fn try_room(&self, need: &Need) -> Option<Room> {
        let permit = Some(self.try_permit(need)?);
        let lease = match self.pool_of(need.method_id) {
            Some(pool) => Some(pool.try_lease(need.method_id, need.rank)?),
            None => None,
        };
        Some(Room(Box::new(Resources { permit, lease })))
    }

    fn try_permit(&self, need: &Need) -> Option<Permit> {
        if need.is_stream {
            return self.try_acquire_stream().map(Permit::Stream);
        }
        let permits = &self.shared.permits;
        let permit = permits.try_acquire().or_else(|| self.is_callback().then(|| permits.try_borrow())?)?;
        Some(Permit::Call(permit.detach(permits)))
    }

    /// Fails for a callback that could wait for its own caller's call.
    ///
    /// # Errors
    ///
    /// Returns the error with which the callback is refused.
    pub fn check_wait(&self, need: &Need) -> Result<(), RpcError> {
        let is_blocked = self.is_callback() && self.pool_of(need.method_id).is_none_or(|pool| pool.is_filled());
        if is_blocked { Err(self.no_permit_for_callback()) } else { Ok(()) }
    }

    /// Waits for a permit, unless `room` has one. Returns `None` if the connection accepts no more calls.
    pub(super) async fn with_permit(&self, mut room: Room, need: &Need) -> Option<Room> {
        let permits = &self.shared.permits;
        // This can also take a callback's permit from the reserve.
        room.0.permit = room.0.permit.take().or_else(|| self.try_permit(need));
        if room.0.permit.is_none() {
            room.0.permit = Some(match need.is_stream {
                true => Permit::Stream(self.next_stream_permit().await?),
                false => Permit::Call(permits.acquire().await.ok()?.detach(permits)),
            });
        }
        Some(room)
    }

    /// Waits for the slot of a call that can use only this connection. `size` returns the size of its request.
    pub(crate) async fn wait_for_slot(
        self: &Arc<Self>,
        need: Need,
        size: impl FnOnce() -> usize,
    ) -> Result<Room, RpcError> {
        if let Some(room) = self.try_room(&need) {
            return Ok(room);
        }
        let pooled = self.pools.as_ref().and_then(|pools| Some((pools, pools.methods.get(&need.method_id)?)));
        let Some((pools, method)) = pooled.filter(|_| self.is_open()) else { return Err(self.rejection_error()) };
        self.check_wait(&need)?;
        let _place = pools.queue.enter(&need, size(), true)?;
        let line = Line::get_or_create(&mut method.line.lock(), &need);
        let found = tokio::select! {
            biased;
            () = self.shared.permits.closed() => None,
            found = line.wait(&need, || vec![Arc::clone(self)]) => found?,
        };
        found.map(|(_, room)| room).ok_or_else(|| self.rejection_error())
    }
}
