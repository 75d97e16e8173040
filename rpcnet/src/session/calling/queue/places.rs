//! Counts and limits the waiting calls of a client.

use parking_lot::Mutex;
#[cfg(feature = "metrics")]
use tokio::time::Instant;

use super::Need;
#[cfg(feature = "metrics")]
use crate::metrics::{CLIENT_QUEUE_DURATION, CLIENT_QUEUED_CALLS, Counted};
use crate::{ClientConfig, ErrorKind, Executed, RpcError, config::QueueLimits};

const DEFAULT_CALLS_MAX: usize = 10_000;
const DEFAULT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The number and the size of a client's waiting calls.
#[derive(Debug)]
pub struct CallQueue {
    limits: QueueLimits,
    used: Mutex<Used>,
}

#[derive(Debug, Default)]
struct Used {
    calls: usize,
    bytes: usize,
}

/// Counts a call as waiting until it is dropped.
pub struct Place<'a> {
    queue: &'a CallQueue,
    /// The size of the request, if the call counts towards the limits.
    bytes: Option<usize>,
    #[cfg(feature = "metrics")]
    measured: (&'static str, Instant, Counted),
}

impl CallQueue {
    /// Creates the queue of a client.
    pub fn of(config: &ClientConfig) -> Self {
        Self::new(config.settings().queue)
    }

    pub(super) fn new(limits: QueueLimits) -> Self {
        Self { limits, used: Mutex::default() }
    }

    /// Adds a call whose request has `bytes`. Unless the user has set a limit, only waits for a slot are limited.
    ///
    /// # Errors
    ///
    /// Returns an error if the queue is full.
    #[cfg_attr(not(feature = "metrics"), expect(unused_variables))]
    pub fn enter(&self, need: &Need, bytes: usize, waits_for_slot: bool) -> Result<Place<'_>, RpcError> {
        let is_limited = waits_for_slot || self.limits.calls_max.is_some() || self.limits.bytes_max.is_some();
        if is_limited {
            self.reserve(bytes)?;
        }
        Ok(Place {
            queue: self,
            bytes: is_limited.then_some(bytes),
            #[cfg(feature = "metrics")]
            measured: (need.method, Instant::now(), CLIENT_QUEUED_CALLS.count(&[need.method.into()])),
        })
    }

    fn reserve(&self, bytes: usize) -> Result<(), RpcError> {
        let mut used = self.used.lock();
        if used.calls >= self.limits.calls_max.unwrap_or(DEFAULT_CALLS_MAX) {
            return Err(full(used.calls, "calls"));
        }
        // A single request may exceed the limit, because it could otherwise never wait.
        if used.calls > 0 && used.bytes + bytes > self.limits.bytes_max.unwrap_or(DEFAULT_BYTES_MAX) {
            return Err(full(used.bytes, "bytes"));
        }
        used.calls += 1;
        used.bytes += bytes;
        Ok(())
    }
}

fn full(count: usize, unit: &str) -> RpcError {
    let message = format!(
        "the queue is full: {count} {unit} wait for a server; add workers, or increase `with_max_queued_{unit}`"
    );
    RpcError::new(ErrorKind::Overloaded, Executed::No, message)
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        #[cfg(feature = "metrics")]
        {
            let (method, since, _) = self.measured;
            CLIENT_QUEUE_DURATION.to_histogram(&[method.into()]).record(since.elapsed());
        }
        if let Some(bytes) = self.bytes {
            let mut used = self.queue.used.lock();
            used.calls -= 1;
            used.bytes -= bytes;
        }
    }
}
