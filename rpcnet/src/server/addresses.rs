//! Counts the resources that each client address uses.

use std::{
    collections::{HashMap, VecDeque},
    net::IpAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use parking_lot::Mutex;

use super::{offload::SlowPolls, turns::TurnQueues};
use crate::transport::quic::network;

/// The resources that all connections from one client address use together.
#[derive(Debug, Default)]
pub(crate) struct AddressUsage {
    connections: AtomicUsize,
    pub(crate) calls: AtomicUsize,
    /// The number of buffered bytes.
    pub(crate) bytes: AtomicUsize,
    /// The part of `bytes` that is for responses of streaming calls.
    pub(super) streamed_bytes: AtomicUsize,
    /// The total size in bytes of the stream items that wait for memory.
    pub(super) delayed_bytes: AtomicUsize,
    /// The recent slow polls of handlers that clients with this address have called.
    pub(super) slow_polls: SlowPolls,
    /// The number of CPU-bound calls, each of which occupies a thread or waits for one.
    pub(super) cpu_bound_calls: AtomicUsize,
    /// The number of lanes with a [`ResponseTimer`](super::response_timer::ResponseTimer).
    pub(super) response_timers: AtomicUsize,
    /// The number of connections on which QUIC keeps trying to send without success.
    pub(super) spinning: AtomicUsize,
    /// The tasks that wait for their turn to accept more streams, or to serve another batch of requests.
    pub(super) turns: TurnQueues,
}

/// The usage of each client address.
///
/// IPv6 addresses are grouped by their /64 prefix, since every IPv6 host may use a whole /64 (RFC 4291, section 2.5.4).
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    all: Mutex<HashMap<IpAddr, Weak<AddressUsage>>>,
    connections: Arc<AtomicUsize>,
    /// The addresses with the latest slow polls. They are kept, because a client could otherwise reset its
    /// [`SlowPolls`] by reconnecting.
    slow: Mutex<VecDeque<Arc<AddressUsage>>>,
}

/// A guard that counts a QUIC connection until it is dropped.
#[derive(Debug)]
pub(crate) struct CountedConnection {
    address: Arc<AddressUsage>,
    server: Arc<AtomicUsize>,
}

impl Addresses {
    /// Counts a QUIC connection, from the start of its handshake until QUIC forgets it. This may be long after the
    /// connection was closed, because QUIC waits for three probe timeouts, and each includes an acknowledgement delay
    /// of up to 16 s that the client chooses.
    pub(super) fn count(&self, address: IpAddr) -> CountedConnection {
        let address = self.usage(address);
        address.connections.fetch_add(1, Ordering::Relaxed);
        self.connections.fetch_add(1, Ordering::Relaxed);
        CountedConnection { address, server: Arc::clone(&self.connections) }
    }

    /// Keeps the usage of an address that had a slow poll.
    pub(super) fn keep_slow(&self, address: &Arc<AddressUsage>) {
        let mut slow = self.slow.lock();
        slow.retain(|known| !Arc::ptr_eq(known, address));
        slow.truncate(SLOW_ADDRESSES_MAX - 1);
        slow.push_front(Arc::clone(address));
    }

    /// Returns the number of connections from all addresses, and from `address`.
    pub(super) fn connections(&self, address: IpAddr) -> (usize, usize) {
        let usage = self.all.lock().get(&network(address)).and_then(Weak::upgrade);
        let own = usage.map_or(0, |usage| usage.connections.load(Ordering::Relaxed));
        (self.connections.load(Ordering::Relaxed), own)
    }

    /// Returns whether there are connections from addresses other than `address`.
    pub(super) fn has_others(&self, address: &AddressUsage) -> bool {
        self.connections.load(Ordering::Relaxed) > address.connections.load(Ordering::Relaxed)
    }

    /// Returns the usage of an address, which all its connections share.
    pub(super) fn usage(&self, address: IpAddr) -> Arc<AddressUsage> {
        let mut all = self.all.lock();
        if all.len() == all.capacity() {
            all.retain(|_, usage| usage.strong_count() > 0);
        }
        let entry = all.entry(network(address)).or_default();
        entry.upgrade().unwrap_or_else(|| {
            let usage = Arc::default();
            *entry = Arc::downgrade(&usage);
            usage
        })
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.address.connections.fetch_sub(1, Ordering::Relaxed);
        self.server.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The maximum number of addresses whose slow polls are remembered while they have no connection.
const SLOW_ADDRESSES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_connections_by_address() {
        let addresses = Addresses::default();
        let (one, other) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let first = addresses.count(one);
        let _second = addresses.count(one);
        assert!(Arc::ptr_eq(&first.address, &addresses.usage(one)));
        assert_eq!([addresses.connections(one), addresses.connections(other)], [(2, 2), (2, 0)]);
        drop(first);
        assert_eq!(addresses.connections(one), (1, 1));
    }

    #[test]
    fn forgets_addresses_without_connections() {
        let addresses = Addresses::default();
        for host in 0..10_000_u32 {
            addresses.count(IpAddr::from(host.to_be_bytes()));
        }
        assert!(addresses.all.lock().len() < 10);
    }
}
