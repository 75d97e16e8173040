//! The properties that unary and streaming calls share.

use super::{StreamingCall, UnaryCall};
use crate::{call::Timeline, sys::Instant};

/// A call of either kind.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum AnyCall<'a> {
    Unary(&'a UnaryCall),
    Streaming(&'a StreamingCall),
}

impl<'a> AnyCall<'a> {
    /// Returns the id of the method on the wire.
    #[inline]
    pub fn method_id(self) -> u64 {
        match self {
            Self::Unary(call) => call.method_id(),
            Self::Streaming(call) => call.method_id(),
        }
    }

    /// Returns the timeline of the call.
    #[inline]
    pub fn timeline(self) -> &'a Timeline {
        match self {
            Self::Unary(call) => call.timeline(),
            Self::Streaming(call) => call.timeline(),
        }
    }

    /// Returns the deadline for the response, or for its start if it is a stream.
    pub fn deadline(self) -> Instant {
        match self {
            Self::Unary(call) => call.deadline(),
            Self::Streaming(call) => call.start_deadline(),
        }
    }

    /// Returns the only worker for the call, if another director has named it.
    #[inline]
    pub fn named_worker(self) -> Option<&'a str> {
        match self {
            Self::Unary(call) => call.named_worker.as_deref(),
            Self::Streaming(call) => call.named_worker.as_deref(),
        }
    }

    /// Returns whether the call can be sent again after a refusal.
    pub fn keeps_request(self) -> bool {
        !matches!(self, Self::Streaming(call) if !call.keeps_request)
    }

    /// Makes the further attempts wait at a server whose budget is full.
    pub fn wait_for_memory(self) {
        match self {
            Self::Unary(call) => call.waits_for_memory.set(),
            Self::Streaming(call) => call.waits_for_memory.set(),
        }
    }

    /// Returns whether the call can be sent again although its handler may have run.
    #[inline]
    pub fn is_repeatable(self) -> bool {
        match self {
            Self::Unary(call) => call.is_idempotent(),
            Self::Streaming(call) => call.is_repeatable(),
        }
    }
}
