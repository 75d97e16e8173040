//! Disconnects the client that uses the most memory, or has the most calls, when there is no room for another client.
//!
//! Fair shares shrink as clients connect, but clients keep the memory and calls that they already use. Without
//! eviction, clients that connect one after the other and never read, or make calls that never end, could leave almost
//! nothing for the next one.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Resource, Share, fair_share::LimitUsage, share::CALLS_GUARANTEED};
use crate::{proto::CloseCode, target::PeerKey};

/// The shares of a server's connections, including some that have ended.
#[derive(Default)]
pub(crate) struct Shares(Mutex<State>);

#[derive(Default)]
struct State {
    all: Vec<Weak<Share>>,
    /// The last search for the client with the most memory, and for the one with the most calls.
    searches: [Option<Search>; 2],
}

/// The result of a search for the largest client.
struct Search {
    at: Instant,
    largest: Weak<Share>,
    /// The amount of the resource that each site uses.
    sites: HashMap<PeerKey, usize>,
    /// The amount that disconnected clients will release when their handlers have ended.
    closing: usize,
}

impl Shares {
    pub(super) fn add(&self, share: &Arc<Share>) {
        let all = &mut self.0.lock().all;
        if all.len() == all.capacity() {
            all.retain(|share| share.strong_count() > 0);
        }
        all.push(Arc::downgrade(share));
    }

    pub(crate) fn all(&self) -> Vec<Arc<Share>> {
        let all = self.0.lock().all.clone();
        all.iter().filter_map(Weak::upgrade).collect()
    }
}

impl State {
    /// Finds the site that uses the most of `resource`, and the peer with the highest usage in this site. Returns the
    /// largest connection of this peer, and the search that found it.
    fn largest(&mut self, resource: Resource) -> Option<(Arc<Share>, &Search)> {
        let search = &mut self.searches[resource as usize];
        // A search over ten thousand connections takes half a millisecond, and a client can trigger one with a few
        // bytes. But an eviction makes room for only a few requests, so each one permits another search.
        let recent = search.as_ref().filter(|search| search.at.elapsed() < SEARCH_INTERVAL);
        let largest = recent.and_then(|search| search.largest.upgrade());
        if let Some(largest) = largest.filter(|largest| largest.evicted_at.get().is_none()) {
            return Some((largest, search.as_ref()?));
        }
        self.all.retain(|share| share.strong_count() > 0);
        let mut open = Vec::new();
        let mut sites = HashMap::new();
        let mut closing = 0;
        for share in self.all.iter().filter_map(Weak::upgrade) {
            match share.evicted_at.get() {
                Some(at) if at.elapsed() < CLOSING_TIMEOUT => closing += share.used.charged(resource),
                Some(_) => {}
                None => {
                    *sites.entry(share.site()).or_default() += share.used.charged(resource);
                    open.push(share);
                }
            }
        }
        let size = |share: &Arc<Share>| {
            (sites[&share.site()], share.account.used.charged(resource), share.used.charged(resource))
        };
        let largest = open.into_iter().max_by_key(size)?;
        let found = Search { at: Instant::now(), largest: Arc::downgrade(&largest), sites, closing };
        Some((largest, search.insert(found)))
    }
}

impl Share {
    /// Disconnects the client that uses the most memory or calls, to make room for a request of this one. Does nothing
    /// unless the largest client uses more than four times as much. Returns whether some of the resource will be free
    /// soon.
    ///
    /// If the largest client mostly holds requests that its handlers have not read, discards these requests instead.
    ///
    /// `usage` includes the requested amount. `is_fair` returns whether a usage is permitted.
    #[cold]
    pub(super) fn make_room(
        &self,
        usage: LimitUsage,
        resource: Resource,
        is_fair: impl FnOnce(LimitUsage) -> bool,
    ) -> bool {
        let mut state = self.accounts.shares.0.lock();
        let Some((largest, search)) = state.largest(resource) else { return false };
        let counted = largest.used.charged(resource);
        let of_site = |share: &Self| search.sites.get(&share.site()).copied().unwrap_or_default();
        // Compares the totals of the clients' peers or sites, unless these are the same. Otherwise, a client with many
        // small connections could cause the disconnection of unrelated clients.
        let (most, asked) = if largest.account.key == self.account.key {
            (counted, usage.connection)
        } else if largest.site() == self.site() {
            (largest.account.used.charged(resource), usage.peer)
        } else {
            (of_site(&largest), usage.peer.max(of_site(self)))
        };
        let closing = search.closing;
        drop(state);
        // No client needs to be disconnected if the previous ones release enough, or if another thread has just done
        // so.
        let remaining = LimitUsage { server: usage.server.saturating_sub(closing), ..usage };
        if closing > 0 && is_fair(remaining) || largest.evicted_at.get().is_some() {
            return true;
        }
        let little = if resource == Resource::Memory { LITTLE_BYTES } else { CALLS_GUARANTEED };
        if most <= 4 * asked.max(little) {
            return false;
        }
        if resource == Resource::Calls {
            largest.evict("client disconnected: the server is at its limit of calls, and this client has the most");
        } else {
            largest.free_memory(counted);
            self.accounts.shares.0.lock().searches[resource as usize] = None;
        }
        true
    }

    /// Frees most of the `counted` bytes that this client was found to use.
    fn free_memory(&self, counted: usize) {
        if self.has_mostly_unread_requests() {
            // The client keeps its connection, because slow handlers have caused its usage.
            return self.discard_unread();
        }
        // Its data may have been read or discarded since it was counted.
        self.release_read();
        let remaining = self.used.charged(Resource::Memory);
        let has_freed_most = remaining < counted / 2;
        if !has_freed_most {
            self.evict("client disconnected: the server is out of memory, and this client uses the most");
        }
    }

    /// Disconnects the client if the server uses more than twice its memory limit, and the peer uses too much of it.
    ///
    /// Responses on lanes are sent before their memory is reserved. Clients with thousands of lanes could use any
    /// amount in this way.
    pub(super) fn limit_excess(&self, usage: LimitUsage) {
        if is_excessive(usage, self.limits().buffer_bytes_max(), self.limits().message_bytes_max) {
            self.note_out_of_memory();
            self.evict("client disconnected: the server is out of memory, and this client requests more");
        }
    }

    fn evict(&self, reason: &'static str) {
        if self.evicted_at.set(Instant::now()).is_ok() {
            self.disconnect(CloseCode::Stalled, reason);
        }
    }

    fn site(&self) -> PeerKey {
        self.account.key.site()
    }
}

/// Returns whether the server uses more than twice its memory limit, and a peer uses too much of it.
///
/// When the server's usage reaches twice the limit, a peer may use a quarter of the limit. This share shrinks as
/// the server's usage grows, but never below `guaranteed`. Without this share, an attacker who keeps the server above
/// twice the limit could cause the disconnection of all busy clients.
fn is_excessive(usage: LimitUsage, limit: usize, guaranteed: usize) -> bool {
    let free = limit.saturating_mul(4).saturating_sub(usage.server);
    usage.server > limit.saturating_mul(2) && usage.peer > guaranteed.max(free / 8)
}

/// A client that uses at most four times this much memory is never disconnected to make room.
const LITTLE_BYTES: usize = 16 * 1024;

/// How long to wait for the handlers of an evicted client to end before another client is evicted.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time between two searches for the largest connection.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use std::{
        net::SocketAddr,
        sync::atomic::{AtomicUsize, Ordering},
    };

    use super::*;
    use crate::{
        Carrier,
        limits::{Accounts, MemoryReservation, ServerLimits},
        target::Link,
    };

    struct UnreadBytes(AtomicUsize);

    impl Link for UnreadBytes {
        fn peer_addr(&self) -> SocketAddr {
            ([127, 0, 0, 1], 1).into()
        }

        fn carrier(&self) -> Carrier {
            Carrier::Quic
        }

        fn peer_key(&self) -> PeerKey {
            self.peer_addr().into()
        }

        fn close(&self, _: CloseCode) {}

        fn unread_bytes(&self) -> usize {
            self.0.load(Ordering::Relaxed)
        }
    }

    #[test]
    fn client_is_not_disconnected_for_data_that_has_been_read() {
        const LIMIT: usize = 1 << 20;
        for (still_unread, is_evicted) in [(LIMIT, true), (0, false)] {
            let limits = ServerLimits { buffer_bytes_max: Some(LIMIT), ..ServerLimits::default() };
            let accounts = Arc::new(Accounts::new(limits, 1));
            let upload = Arc::new(UnreadBytes(LIMIT.into()));
            let uploader = Share::new(&accounts, Arc::clone(&upload) as _, None);
            assert!(uploader.reserve_unread());
            upload.0.store(still_unread, Ordering::Relaxed);
            let other = Share::new(&accounts, Arc::new(UnreadBytes(0.into())), None);
            MemoryReservation::of_stream(&other).expect("the server makes room");
            assert_eq!(uploader.evicted_at.get().is_some(), is_evicted);
        }
    }

    #[test]
    fn excess_of_others_does_not_disconnect_a_client_with_little_memory() {
        let is_excessive = |server, peer| is_excessive(LimitUsage { server, connection: 0, peer }, 1000, 10);
        assert!(!is_excessive(2000, 2000));
        assert!(!is_excessive(2001, 200) && is_excessive(2001, 300));
        assert!(!is_excessive(3200, 90) && is_excessive(3200, 110));
        assert!(!is_excessive(5000, 10) && is_excessive(5000, 11));
    }
}
