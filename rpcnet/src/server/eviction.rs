//! Disconnects the client that uses the most memory, or has the most calls, when there is no room for another client.
//!
//! Fair shares shrink as clients connect, but clients keep the memory and calls that they already use. Without
//! eviction, clients that connect one after the other and never read, or make calls that never end, could leave almost
//! nothing for the next one.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv6Addr},
    sync::{Arc, OnceLock, Weak, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    ConnectionLoad,
    fair_share::Usage,
    shared::{CALLS_GUARANTEED, ConnectionShared},
};
use crate::{proto::CloseCode, transport::quic::network};

/// The connections of a server, including some that have ended.
#[derive(Default)]
pub(super) struct Connections(Mutex<State>);

#[derive(Default)]
struct State {
    all: Vec<Weak<ConnectionShared>>,
    /// For each [`Resource`], the last search for the client that uses the most of it.
    searches: [Option<Search>; 2],
}

/// A limited resource that clients share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Memory,
    Calls,
}

/// The result of a search for the largest client.
struct Search {
    at: Instant,
    largest: Weak<ConnectionShared>,
    /// The amount of the resource that each network uses, keyed by the network's address.
    sites: HashMap<IpAddr, usize>,
    /// The amount that disconnected clients will release when their handlers have ended.
    closing: usize,
}

/// When a connection was closed to make room for others.
#[derive(Debug, Default)]
pub(super) struct Evicted(OnceLock<Instant>);

impl Connections {
    pub(super) fn add(&self, connection: &Arc<ConnectionShared>) {
        let all = &mut self.0.lock().all;
        if all.len() == all.capacity() {
            all.retain(|connection| connection.strong_count() > 0);
        }
        all.push(Arc::downgrade(connection));
    }

    /// Returns the load of each open connection.
    pub(super) fn clients(&self) -> Vec<(ConnectionLoad, Option<crate::PeerIdentity>)> {
        let connections = self.0.lock().all.clone();
        let connections = connections.iter().filter_map(Weak::upgrade);
        let client = |connection: &ConnectionShared| ConnectionLoad {
            address: connection.peer,
            calls_in_flight: connection.calls_in_flight(),
            memory_for_messages: connection.memory.held(),
        };
        connections.map(|connection| (client(&connection), connection.identity().cloned())).collect()
    }

    /// Disconnects the client that uses the most of a resource, to make room for a request of the client `asking`. Does
    /// nothing unless the largest client uses more than four times as much as `asking`. Returns whether some of the
    /// resource will be free soon.
    ///
    /// If the largest client mostly holds requests that its handlers have not read, discards these requests instead.
    ///
    /// `usage` includes the requested amount. `is_fair` returns whether a usage is permitted.
    #[cold]
    pub(super) fn make_room_for(
        &self,
        asking: &ConnectionShared,
        usage: Usage,
        resource: Resource,
        is_fair: impl FnOnce(Usage) -> bool,
    ) -> bool {
        let (largest, most, asked, closing) = {
            let mut state = self.0.lock();
            let Some((largest, search)) = state.largest(resource) else {
                return false;
            };
            let total =
                |connection: &ConnectionShared| search.sites.get(&connection.site()).copied().unwrap_or_default();
            // Compares the totals of the clients' addresses or networks, unless these are the same. Otherwise, a client
            // with many small connections could cause the disconnection of unrelated clients.
            let (most, asked) = if Arc::ptr_eq(&largest.address, &asking.address) {
                (resource.used_by(&largest), usage.connection)
            } else if largest.site() == asking.site() {
                (resource.used_by_address(&largest), usage.address)
            } else {
                (total(&largest), usage.address.max(total(asking)))
            };
            (largest, most, asked, search.closing)
        };
        // No other client needs to be disconnected if the previous ones release enough.
        if closing > 0 && is_fair(Usage { server: usage.server.saturating_sub(closing), ..usage }) {
            return true;
        }
        // Another thread has just evicted this client. It will release its resources soon.
        if largest.is_evicted() {
            return true;
        }
        let is_much_larger = most > 4 * asked.max(resource.little());
        if is_much_larger && resource == Resource::Memory && largest.has_mostly_unread_requests() {
            // The client keeps its connection, because slow handlers have caused its usage.
            largest.discard_unread();
            self.0.lock().searches[resource as usize] = None;
        } else if is_much_larger {
            largest.evict(match resource {
                Resource::Memory => "client disconnected: the server is out of memory, and this client uses the most",
                Resource::Calls => {
                    "client disconnected: the server is at its limit of calls, and this client has the most"
                }
            });
        }
        is_much_larger
    }
}

impl State {
    /// Finds the network that uses the most of `resource`, and the address with the highest usage in this network.
    /// Returns the largest connection of this address, and the search that found it.
    fn largest(&mut self, resource: Resource) -> Option<(Arc<ConnectionShared>, &Search)> {
        let search = &mut self.searches[resource as usize];
        // A search over ten thousand connections takes half a millisecond, and a client can trigger one with a few
        // bytes.
        let recent = search.as_ref().filter(|search| search.at.elapsed() < SEARCH_INTERVAL);
        let largest = recent.and_then(|search| search.largest.upgrade());
        // An eviction makes room for a few requests, not for all that arrive until the next search. This causes at most
        // one more search per eviction.
        let largest = match largest.filter(|largest| !largest.is_evicted()) {
            Some(largest) => largest,
            None => {
                self.all.retain(|connection| connection.strong_count() > 0);
                let connections = self.all.iter().filter_map(Weak::upgrade);
                let (evicted, connections): (Vec<_>, Vec<_>) =
                    connections.partition(|connection| connection.is_evicted());
                let closing = evicted.iter().filter(|connection| connection.is_closing());
                let closing = closing.map(|connection| resource.used_by(connection)).sum();
                let mut sites = HashMap::<_, usize>::new();
                for connection in &connections {
                    *sites.entry(connection.site()).or_default() += resource.used_by(connection);
                }
                let largest = connections.into_iter().max_by_key(|connection| {
                    let site = sites.get(&connection.site()).copied();
                    (site, resource.used_by_address(connection), resource.used_by(connection))
                })?;
                *search = Some(Search { at: Instant::now(), largest: Arc::downgrade(&largest), sites, closing });
                largest
            }
        };
        search.as_ref().map(|search| (largest, search))
    }
}

impl Resource {
    fn used_by(self, connection: &ConnectionShared) -> usize {
        match self {
            Self::Memory => connection.memory.held(),
            Self::Calls => connection.calls_in_flight(),
        }
    }

    fn used_by_address(self, connection: &ConnectionShared) -> usize {
        let address = &connection.address;
        let used = if self == Self::Memory { &address.bytes } else { &address.calls };
        used.load(Ordering::Relaxed)
    }

    /// Returns the amount up to which a client's usage counts as small. A client that uses at most four times this
    /// amount is never disconnected to make room.
    fn little(self) -> usize {
        match self {
            Self::Memory => 16 * 1024,
            Self::Calls => CALLS_GUARANTEED,
        }
    }
}

impl ConnectionShared {
    /// Disconnects the client if the server uses more than twice its memory limit, and the client's address uses too
    /// much of it.
    ///
    /// Responses on [lanes](super::lane) are sent before their memory is reserved. Clients with thousands of lanes
    /// could use any amount in this way.
    pub(super) fn limit_excess(&self, usage: Usage) {
        let limits = &self.server.config.settings().limits;
        if is_excessive(usage, limits.buffer_bytes_max(), limits.message_bytes_max) {
            self.note_out_of_memory();
            self.evict("client disconnected: the server is out of memory, and this client requests more");
        }
    }

    fn evict(&self, reason: &'static str) {
        if self.evicted.0.set(Instant::now()).is_ok() {
            self.server.log_refusal(self.peer, reason);
            self.close(CloseCode::Stalled);
            self.start_handlers_first();
        }
    }

    fn is_evicted(&self) -> bool {
        self.evicted.0.get().is_some()
    }

    /// Returns whether the client was evicted so recently that its handlers may still be ending.
    fn is_closing(&self) -> bool {
        self.evicted.0.get().is_some_and(|at| at.elapsed() < CLOSING_TIMEOUT)
    }

    fn site(&self) -> IpAddr {
        site(self.peer.ip())
    }
}

/// Returns whether the server uses more than twice its memory limit, and an address uses too much of it.
///
/// When the server's usage reaches twice the limit, an address may use a quarter of the limit. This share shrinks as
/// the server's usage grows, but never below `guaranteed`. Without this share, an attacker who keeps the server above
/// twice the limit could cause the disconnection of all busy clients.
fn is_excessive(usage: Usage, limit: usize, guaranteed: usize) -> bool {
    let free = limit.saturating_mul(4).saturating_sub(usage.server);
    usage.server > limit.saturating_mul(2) && usage.address > guaranteed.max(free / 8)
}

/// Returns the /48 prefix of an IPv6 address, or an IPv4 address unchanged, so that usage can be compared by site. An
/// IPv6 site usually gets a /48 or /56 prefix (RFC 6177), and may use each /64 in it.
fn site(address: IpAddr) -> IpAddr {
    match network(address) {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 80 << 80).into(),
        address => address,
    }
}

/// How long to wait for the handlers of an evicted client to end before another client is evicted.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time between two searches for the largest connection.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_of_others_does_not_disconnect_a_client_with_little_memory() {
        let is_excessive = |server, address| is_excessive(Usage { server, connection: 0, address }, 1000, 10);
        assert!(!is_excessive(2000, 2000));
        assert!(!is_excessive(2001, 200) && is_excessive(2001, 300));
        assert!(!is_excessive(3200, 90) && is_excessive(3200, 110));
        assert!(!is_excessive(5000, 10) && is_excessive(5000, 11));
    }

    #[test]
    fn groups_ipv6_networks_by_site() {
        let parse = |text: &str| site(text.parse().expect("an address"));
        assert_eq!(parse("2001:db8:1:2:3::4"), parse("2001:db8:1:ff00::"));
        assert_ne!(parse("2001:db8:1::"), parse("2001:db8:2::"));
        assert_ne!(parse("192.0.2.1"), parse("192.0.2.2"));
    }
}
