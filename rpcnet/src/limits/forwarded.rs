//! Lets a director receive as many large requests at once as its queue holds.
//!
//! The requests of a burst arrive interleaved, so none of them reaches the queue before all are nearly complete.

use std::sync::Arc;

use super::{Charge, Resource, Share};

/// The allowance of all clients, as a multiple of the server's memory. By default, it has the size of a queue.
const ALLOWANCE_FACTOR: usize = 2;

/// The bytes of a forwarded request that do not count towards its client's memory.
pub(crate) struct ForwardedRequest<'a> {
    share: &'a Share,
    bytes: usize,
    charge: Charge,
}

impl<'a> ForwardedRequest<'a> {
    pub(crate) fn new(share: &'a Arc<Share>) -> Self {
        Self { share, bytes: 0, charge: Charge::new(share, Resource::Forwarded, 0) }
    }

    /// Adds received bytes, unless the allowance is used up.
    pub(crate) fn add(&mut self, bytes: usize) {
        let limits = self.share.limits();
        let usage = self.share.usage(Resource::Forwarded).with(bytes);
        if usage.server / ALLOWANCE_FACTOR <= limits.buffer_bytes_max()
            && usage.connection / ALLOWANCE_FACTOR <= limits.buffer_bytes_per_connection_max()
        {
            self.bytes += bytes;
            self.charge.set(self.bytes);
        }
    }
}
