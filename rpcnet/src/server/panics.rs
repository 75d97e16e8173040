//! Limits how often the clients of one address can make a method's handler panic.
//!
//! The panic hook prints each panic. With a backtrace, this takes up to a millisecond and writes kilobytes, so a client
//! could otherwise fill the server's disk with small requests.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;

use super::{rate_limit::RateLimiter, router::Route};
use crate::{log_limit::LogLimit, proto::Status, service::Reply, transport::quic::network};

/// The recent panics of one method, by the address of the caller.
///
/// Each method has its own limit, so that a handler with a bug does not affect the calls of other methods.
#[derive(Debug, Default)]
pub(crate) struct PanicLimit {
    /// Whether `recent` has entries. If not, calls do not take its lock.
    has_recent: AtomicBool,
    recent: Mutex<Recent>,
}

#[derive(Debug)]
struct Recent {
    by_address: HashMap<IpAddr, RateLimiter>,
    /// Counts the panics of all addresses. Once it is restored, all entries of `by_address` are restored as well.
    total: RateLimiter,
}

impl Default for Recent {
    fn default() -> Self {
        Self { by_address: HashMap::new(), total: RateLimiter::new(INTERVAL, BURST) }
    }
}

impl PanicLimit {
    /// Returns whether the address has caused too many panics to call the method now.
    #[inline]
    pub(super) fn is_exceeded_by(&self, address: IpAddr) -> bool {
        self.has_recent.load(Ordering::Relaxed) && self.look_up(address)
    }

    #[cold]
    fn look_up(&self, address: IpAddr) -> bool {
        let mut recent = self.recent.lock();
        if recent.total.is_restored() {
            recent.by_address = HashMap::new();
            self.has_recent.store(false, Ordering::Relaxed);
        }
        recent.by_address.get(&network(address)).is_some_and(|panics| panics.next_permitted().is_some())
    }

    /// Records a panic in a call from `peer`. In-process calls have no peer, and are not limited.
    #[cold]
    pub(super) fn record(&self, peer: Option<SocketAddr>) {
        let Some(peer) = peer else { return };
        let Recent { by_address, total } = &mut *self.recent.lock();
        if by_address.len() == by_address.capacity() {
            by_address.retain(|_, panics| !panics.is_restored());
        }
        by_address.entry(network(peer.ip())).or_insert_with(|| RateLimiter::new(INTERVAL, BURST)).record();
        total.record();
        self.has_recent.store(true, Ordering::Relaxed);
    }
}

/// Records and logs a panic of the route's handler, and returns the reply to the call. The panic message is not sent,
/// since it may contain internal details.
#[cold]
pub(super) fn panicked(route: &Route, peer: Option<SocketAddr>) -> Reply {
    static LOG: LogLimit = LogLimit::new();
    route.panics.record(peer);
    if let Some(suppressed) = LOG.next_line("handler panicked") {
        tracing::error!(method = route.name, suppressed, "handler panicked; see the output of the panic hook");
    }
    Reply::status(Status::Internal, "the handler panicked")
}

/// The number of panics that an address may cause at once. Afterwards, it may cause one per [`INTERVAL`].
const BURST: u32 = 1000;
const INTERVAL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn peer(host: u32) -> SocketAddr {
        (IpAddr::from(host.to_be_bytes()), 1).into()
    }

    #[tokio::test(start_paused = true)]
    async fn limits_only_the_address_that_causes_many_panics() {
        let limit = PanicLimit::default();
        (0..BURST).for_each(|_| limit.record(Some(peer(1))));
        assert!(!limit.is_exceeded_by(peer(1).ip()));
        limit.record(Some(peer(1)));
        assert!(limit.is_exceeded_by(peer(1).ip()) && !limit.is_exceeded_by(peer(2).ip()));
        advance(INTERVAL).await;
        assert!(!limit.is_exceeded_by(peer(1).ip()));
    }

    #[tokio::test(start_paused = true)]
    async fn forgets_addresses_without_recent_panics() {
        let limit = PanicLimit::default();
        for host in 0..10_000 {
            limit.record(Some(peer(host)));
            advance(INTERVAL / 10).await;
        }
        assert!(limit.recent.lock().by_address.len() < 100);
        advance(10_000 * INTERVAL).await;
        assert!(!limit.is_exceeded_by(peer(0).ip()));
        assert!(!limit.has_recent.load(Ordering::Relaxed));
    }
}
