//! Disconnects the client that has the most calls when there is no room for the call of another client.
//!
//! Fair shares shrink as clients connect, but clients keep the calls that they already have. Without eviction, clients
//! that connect one after the other and make calls that never end could leave almost nothing for the next one.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    fair_share::LimitUsage,
    victims::{Amounts, Victims},
};
use crate::{
    PeerIdentity,
    call::{Link, PeerKey},
};

/// A connection, as the lists of a server see it.
pub(crate) trait Client: Send + Sync {
    fn link(&self) -> &dyn Link;

    fn identity(&self) -> Option<&PeerIdentity>;

    fn activity(&self) -> &super::Activity;

    /// Returns the calls in flight.
    fn calls(&self) -> LimitUsage;

    /// Returns the memory of the connection, including the part that another limit covers.
    fn memory_held(&self) -> usize;

    /// Returns when the connection was closed to make room for others.
    fn evicted_at(&self) -> Option<Instant>;

    /// Closes the connection, and logs the reason.
    fn evict(&self, reason: &'static str);
}

/// The connections of a server, including some that have ended.
#[derive(Default)]
pub(crate) struct Clients(Mutex<EvictionState>);

#[derive(Default)]
struct EvictionState {
    all: Vec<Weak<dyn Client>>,
    last_search: Option<Search>,
}

/// The result of a search for the largest client.
struct Search {
    at: Instant,
    largest: Weak<dyn Client>,
    /// The calls of each site.
    sites: Amounts,
    /// The calls that disconnected clients will release when their handlers have ended.
    closing: usize,
}

impl Clients {
    pub(super) fn add(&self, client: Weak<dyn Client>) {
        let all = &mut self.0.lock().all;
        if all.len() == all.capacity() {
            all.retain(|client| client.strong_count() > 0);
        }
        all.push(client);
    }

    pub(crate) fn all(&self) -> Vec<Arc<dyn Client>> {
        let all = self.0.lock().all.clone();
        all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Disconnects the client that has the most calls, to make room for a call of the peer `own`. Does nothing unless
    /// that client has more than four times as many. Returns whether there will be room soon.
    ///
    /// `usage` includes the new call. `is_fair` returns whether a usage is permitted.
    #[cold]
    pub(super) fn make_room(&self, own: PeerKey, usage: LimitUsage, is_fair: impl FnOnce(LimitUsage) -> bool) -> bool {
        let mut state = self.0.lock();
        let Some((largest, search)) = state.largest() else { return false };
        let key = largest.link().peer_key();
        let counted = largest.calls();
        let of_site = |key: PeerKey| search.sites.get(&key.site()).copied().unwrap_or_default();
        // Compares the totals of the clients' peers or sites, unless these are the same. Otherwise, a client with many
        // small connections could cause the disconnection of unrelated clients.
        let (most, asked) = if key == own {
            (counted.connection, usage.connection)
        } else if key.site() == own.site() {
            (counted.peer, usage.peer)
        } else {
            (of_site(key), usage.peer.max(of_site(own)))
        };
        let closing = search.closing;
        drop(state);
        // No client needs to be disconnected if the previous ones release enough, or if another thread has just done
        // so.
        let remaining = LimitUsage { server: usage.server.saturating_sub(closing), ..usage };
        if closing > 0 && is_fair(remaining) || largest.evicted_at().is_some() {
            return true;
        }
        if most <= 4 * asked.max(CALLS_GUARANTEED) {
            return false;
        }
        largest.evict("client disconnected: the server is at its limit of calls, and this client has the most");
        true
    }
}

impl EvictionState {
    /// Returns the first of the [`Victims`], and the search that found it.
    fn largest(&mut self) -> Option<(Arc<dyn Client>, &Search)> {
        // A search over ten thousand connections takes half a millisecond, and a client can trigger one with a few
        // bytes. But an eviction makes room for only a few requests, so each one permits another search.
        let recent = self.last_search.as_ref().filter(|search| search.at.elapsed() < SEARCH_INTERVAL);
        let largest = recent.and_then(|search| search.largest.upgrade());
        if let Some(largest) = largest.filter(|largest| largest.evicted_at().is_none()) {
            return Some((largest, self.last_search.as_ref()?));
        }
        self.all.retain(|client| client.strong_count() > 0);
        let mut open = Vec::new();
        let mut closing = 0;
        for client in self.all.iter().filter_map(Weak::upgrade) {
            let usage = client.calls();
            match client.evicted_at() {
                Some(at) if at.elapsed() < CLOSING_TIMEOUT => closing += usage.connection,
                Some(_) => {}
                None => open.push((client.link().peer_key(), usage.connection, client)),
            }
        }
        let mut victims = Victims::from_iter(open);
        let largest = victims.next()?;
        let found = Search { at: Instant::now(), largest: Arc::downgrade(&largest), sites: victims.sites, closing };
        Some((largest, self.last_search.insert(found)))
    }
}

/// The number of calls that a client may have even if it exceeds its fair share, as long as the server is not full.
pub(super) const CALLS_GUARANTEED: usize = 64;

/// How long to wait for the handlers of an evicted client to end before another client is evicted.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time between two searches for the largest connection.
const SEARCH_INTERVAL: Duration = Duration::from_millis(10);
