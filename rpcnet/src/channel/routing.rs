//! Routes each resumption of a stream that a director forwards, and notices that its worker is gone.

use std::time::Duration;

use super::{AnyChannel, Availability, RawChannel};
use crate::{
    ErrorKind, Executed, RpcError,
    call::StreamingCall,
    sys::{Instant, sleep},
};

/// The way in which a director finds the channel for the next call of a stream that it forwards.
pub(super) struct Routing {
    /// The channel to all workers of the service.
    pub(super) workers: AnyChannel,
    pub(super) route: RouteArguments,
}

type RouteArguments = Box<dyn Fn(&[u8]) -> Result<AnyChannel, RpcError> + Send + Sync>;

/// A forwarded stream that has lost its worker.
#[derive(Clone)]
pub(super) struct Interruption {
    pub(super) since: Instant,
    /// The channel that the stream was routed to.
    pub(super) own: AnyChannel,
    /// The channel to all workers of the service.
    pub(super) all: AnyChannel,
    pub(super) call: StreamingCall,
}

impl Interruption {
    /// Returns whether the stream should ask its caller to resume it, because its worker may have joined another
    /// director. Without any worker, the director announces that instead, and the stream waits.
    pub(super) fn has_stranded(&self) -> bool {
        let has_worker = |channel: &AnyChannel| channel.availability(&self.call) == Availability::Now;
        Instant::now() >= self.since + STRANDED_AFTER && !has_worker(&self.own) && has_worker(&self.all)
    }

    pub(super) async fn until_stranded(self) -> RpcError {
        while !self.has_stranded() {
            sleep(STRANDED_CHECK_INTERVAL).await;
        }
        stranded()
    }
}

pub(super) fn stranded() -> RpcError {
    RpcError::new(ErrorKind::NoWorker, Executed::Yes, "the stream's worker has not returned to this director")
}

/// The time for the worker of a forwarded stream to return to the same director.
const STRANDED_AFTER: Duration = Duration::from_secs(3);
const STRANDED_CHECK_INTERVAL: Duration = Duration::from_millis(500);
