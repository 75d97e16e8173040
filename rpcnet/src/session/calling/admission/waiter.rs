//! Describes a call for the queue.

use crate::{
    ErrorKind, Executed, RpcError,
    call::{AnyCall, StreamingCall, UnaryCall},
    limits::{Occupants, Rank, priority_of, priority_of_stream},
    sys::Instant,
};

/// The properties of a call that matter while it waits.
#[derive(Clone, Copy, Debug)]
pub struct Waiter {
    pub(in crate::session::calling) method_id: u64,
    pub(in crate::session::calling) method: &'static str,
    /// Whether the call is a streaming one.
    pub is_stream: bool,
    pub(in crate::session::calling) rank: Rank,
    /// The deadline for the wait.
    pub starts_by: Instant,
    pub(in crate::session::calling) ends_by: Option<Instant>,
    /// Whether the call may succeed elsewhere. It then leaves the line although its caller has not given up.
    pub(super) has_alternative: bool,
}

impl Waiter {
    /// Describes a call.
    pub fn of(call: AnyCall<'_>) -> Self {
        match call {
            AnyCall::Unary(call) => Self::unary(call),
            AnyCall::Streaming(call) => Self::streaming(call),
        }
    }

    /// Describes a unary call.
    pub fn unary(call: &UnaryCall) -> Self {
        Self {
            method_id: call.method_id,
            method: call.method(),
            is_stream: false,
            rank: Rank::new(priority_of(&call.metadata), call.started_at()),
            starts_by: call.deadline,
            ends_by: Some(call.deadline),
            has_alternative: false,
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
            has_alternative: false,
        }
    }

    /// Returns when the call was made.
    pub fn since(&self) -> Instant {
        self.rank.since
    }

    /// Returns the waiter with the rank of a call that is made at `since`.
    #[must_use]
    pub fn ranked_from(self, since: Instant) -> Self {
        Self { rank: Rank { since, ..self.rank }, ..self }
    }

    /// Returns the waiter of a call that also waits in another line, or already runs at a worker.
    #[must_use]
    pub fn with_alternative(self) -> Self {
        Self { has_alternative: true, ..self }
    }

    /// Returns the error for the end of the wait. `occupants` is `None` unless the call has waited for a slot.
    pub(super) fn expired(&self, occupants: Option<Occupants>) -> RpcError {
        let kind = if self.is_stream { "streaming" } else { "unary" };
        let cause = match occupants {
            None => format!(
                "all servers were overloaded, at their limit of slots, or at `with_max_{kind}_calls_per_connection`; \
                 add workers, or increase that limit"
            ),
            Some(own) if own.is_empty() => {
                "the call was waiting for a slot; the slots are held by other clients or by stuck calls, which `rpcnet \
                 status` shows; add slots or workers"
                    .to_owned()
            }
            Some(own) => {
                format!("the call was waiting for a slot; this client's slots are held by {own}; add slots or workers")
            }
        };
        let message = format!("deadline exceeded in the queue: {cause}");
        RpcError::new(ErrorKind::DeadlineExceeded, Executed::No, message)
    }
}
