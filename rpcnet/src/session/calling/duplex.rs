//! The calling half of a connection on which both ends make calls.
//!
//! The calls of a handler to its own caller are *callbacks*. They never wait for a permit, because the calls that hold
//! all permits may be waiting for them. So that they rarely find none, other calls leave a reserve.

use std::{sync::Arc, time::Duration};

use futures::FutureExt;

use super::Connection;
use crate::{
    Context, ErrorKind, Executed, PeerIdentity, RpcError,
    call::{ByteBudget, ClientMemory, Link},
    carrier::Connected,
    sys::{Runtime, sleep, spawn, unconstrained},
    wire::CloseCode,
};

/// The directions in which a connection carries calls.
pub(crate) enum Direction {
    /// This end has opened the connection, and only makes calls.
    Forward,
    /// This end has opened the connection, and offers to serve the peer, which has these names.
    Offered(Option<PeerIdentity>),
    /// This end calls a client that has offered to serve. Its responses count towards the share. The lanes run on the
    /// application's runtime, near their callers, so that threads wake each other once for a batch and not for each
    /// call.
    Reverse(Arc<dyn ClientMemory>, Runtime),
}

/// The state that a calling half needs if the peer makes calls, too.
pub(super) struct Duplex {
    /// The parts for the serving half, until it is started.
    pub(super) incoming: Option<(Connected, Option<PeerIdentity>)>,
}

impl Connection {
    /// Removes and returns the peer's streams and names, if it has accepted the offer to serve. The caller must start a
    /// serving half with them.
    pub(crate) fn take_incoming(&self) -> Option<(Connected, Option<PeerIdentity>)> {
        self.duplex.as_ref()?.lock().incoming.take()
    }

    /// Returns a future that drains the connection, and waits until its last reference is dropped.
    pub(crate) fn release(&self) -> impl Future<Output = ()> + Send + use<> {
        let permits = Arc::clone(&self.shared.permits);
        let dropped = Arc::clone(&self.dropped);
        async move {
            permits.close();
            dropped.wait().await;
        }
    }

    /// Gives the peer only `time` to end its own calls once the last reference is dropped.
    pub(crate) fn limit_calls_after_drop(&self, time: Duration) {
        let dropped = Arc::clone(&self.dropped);
        let carrier = Arc::downgrade(&self.shared.carrier);
        spawn(async move {
            dropped.wait().await;
            sleep(time).await;
            if let Some(carrier) = carrier.upgrade() {
                carrier.close(CloseCode::Done);
            }
        });
    }

    /// Returns whether the current task makes a callback.
    pub(crate) fn is_callback(&self) -> bool {
        self.duplex.is_some() && Context::current().is_some_and(|call| call.is_from(&self.shared.carrier))
    }

    /// Waits for the permit of a stream, unless it is for a callback.
    pub(super) async fn unless_callback<T>(&self, permit: impl Future<Output = T>) -> Result<T, RpcError> {
        match self.is_callback() {
            true => unconstrained(permit).now_or_never().ok_or_else(|| self.no_permit_for_callback()),
            false => Ok(permit.await),
        }
    }

    pub(super) fn no_permit_for_callback(&self) -> RpcError {
        let message = "callback not sent: the connection is at its limit of calls, which may be waiting for this one; \
                       make fewer concurrent callbacks, or increase the limits of calls per connection";
        self.rejection().unwrap_or_else(|| RpcError::new(ErrorKind::Overloaded, Executed::No, message))
    }
}

/// The memory of a response that is arriving. It is counted only if a client sends it.
pub(super) struct ResponseMemory {
    budget: Option<Box<dyn ByteBudget>>,
    bytes: usize,
}

impl ResponseMemory {
    pub(super) fn new(share: Option<&Arc<dyn ClientMemory>>) -> Self {
        Self { budget: share.map(|share| Arc::clone(share).reserve_response()), bytes: 0 }
    }

    pub(super) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.resize(self.bytes + bytes)
    }

    pub(super) fn resize(&mut self, bytes: usize) -> Result<(), RpcError> {
        if self.budget.as_mut().is_some_and(|budget| !budget.resize(bytes)) {
            let message = "response discarded: this client has used up its share of `with_memory_budget`";
            return Err(RpcError::new(ErrorKind::Overloaded, Executed::Maybe, message));
        }
        self.bytes = bytes;
        Ok(())
    }
}

/// Calls other than callbacks use one of this many parts of the permits. So all of them can cause a chain of this many
/// nested calls at the same time, whichever end has started them.
pub(super) const NESTED_CALLS: usize = 4;
