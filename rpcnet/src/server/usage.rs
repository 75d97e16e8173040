//! Counts the calls of each method, separately for each version of the service that callers use. Exists only with the
//! feature `reflection`, and counts only if the server has the reflection service.
//!
//! The first calls of a client contain the fingerprint of its schema. The connection remembers the counter for this
//! fingerprint, so that all other calls only increment the counter. A version that differs from the server's gets its
//! own counter when a client sends the version's description. Each IO thread has its own counters, which are part of
//! [`MessageBytes`](super::message_bytes::MessageBytes).

use std::{
    iter,
    sync::{
        OnceLock,
        atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    router::{Route, Router},
    shared::{ConnectionShared, ServerShared},
};
use crate::{
    call::{method_id, schema::Schema},
    proto::{Encoding, Fields},
    reflection::{CallerSchema, MethodUsage},
    schema::{REFLECTION_SERVICE, ServiceDescription},
};

/// The service versions that clients use, with one entry for each service of the router.
pub(crate) struct ClientVersions(Vec<ServiceVersions>);

struct ServiceVersions {
    /// The fingerprint of the server's schema. 0 if there is none.
    own: u64,
    /// The versions other than the server's, in the order of their counters. A version is added when a client sends its
    /// description.
    others: Mutex<Vec<OtherVersion>>,
}

struct OtherVersion {
    fingerprint: u64,
    /// The ids of the methods that do not differ from the server's version.
    unchanged: Vec<u64>,
}

/// For each service, the version that a client uses, identified by the position of its counter. Empty before the
/// client's first call.
///
/// If a program uses several versions of a service on one connection, all calls are counted for the version whose
/// fingerprint it has sent last.
#[derive(Default)]
pub(crate) struct ConnectionVersions(OnceLock<Box<[AtomicU8]>>);

/// The calls on one IO thread: for each method, one counter for each version of its service. Empty before the first
/// call.
#[derive(Debug, Default)]
pub(super) struct CallCounts(OnceLock<Box<[CallCount]>>);

#[derive(Debug, Default)]
struct CallCount {
    calls: AtomicU64,
    /// The time of the last call in seconds since the server was started.
    last: AtomicU32,
}

impl ClientVersions {
    /// Creates an entry for each service. Returns `None` if the server does not have the reflection service, which
    /// reads the counters.
    pub(super) fn new(router: &Router) -> Option<Self> {
        router.schema(REFLECTION_SERVICE)?;
        let own = router.schemas().map(|schema| schema.and_then(Schema::described));
        let own = own.map(|described| described.map_or(0, |(version, _)| version.fingerprint));
        Some(Self(own.map(|own| ServiceVersions { own, others: Mutex::default() }).collect()))
    }

    /// Adds a counter for a client's version, unless there are too many.
    pub(super) fn add(&self, service: usize, fingerprint: u64, client: &ServiceDescription, own: &ServiceDescription) {
        let service = &self.0[service];
        if service.position(fingerprint) != UNKNOWN {
            return;
        }
        // The versions are compared before the lock is taken, because IO threads must not wait for this. It can take
        // long, as the client decides how large its description is.
        let own = own.without_documentation();
        let ids = own.unchanged_methods(client).map(|method| method_id(&format!("{}.{method}", own.name)));
        let unchanged = ids.collect();
        let mut others = service.others.lock();
        if others.len() < OTHERS_MAX {
            others.push(OtherVersion { fingerprint, unchanged });
        }
    }
}

impl ServiceVersions {
    /// Returns the position of the counter for a version.
    fn position(&self, fingerprint: u64) -> usize {
        if fingerprint == self.own {
            return SAME;
        }
        let known = self.others.lock().iter().position(|other| other.fingerprint == fingerprint);
        known.map_or(UNKNOWN, |position| FIRST_OTHER + position)
    }

    /// Compares a client's version of a method with the server's. `position` is the position of the client's version
    /// among the counters.
    fn compare(&self, position: usize, method_id: u64) -> CallerSchema {
        match position {
            UNKNOWN => CallerSchema::Unknown,
            SAME => CallerSchema::Matches,
            _ => match self.others.lock().get(position - FIRST_OTHER) {
                Some(other) if other.unchanged.contains(&method_id) => CallerSchema::Matches,
                _ => CallerSchema::Differs,
            },
        }
    }
}

impl ConnectionVersions {
    fn get(&self, service: usize) -> usize {
        let position = self.0.get().and_then(|positions| positions.get(service));
        position.map_or(UNKNOWN, |position| usize::from(position.load(Ordering::Relaxed)))
    }

    /// Stores the client's version of a service, identified by the `position` of its counter. `services` is the number
    /// of services.
    fn set(&self, service: usize, position: usize, services: usize) {
        let positions = self.0.get_or_init(|| iter::repeat_with(AtomicU8::default).take(services).collect());
        positions[service].store(position as u8, Ordering::Relaxed);
    }
}

impl ConnectionShared {
    /// Counts a call that arrived at `now`.
    pub(super) fn count_call(&self, route: &Route, fields: &Fields, now: Instant) {
        let Some(ClientVersions(services)) = &self.server.client_versions else { return };
        let position = match fields.schema {
            0 if matches!(fields.encoding, Encoding::MessagePack | Encoding::Rows) => self.versions.get(route.service),
            // Calls with JSON do not depend on a version.
            0 => UNKNOWN,
            fingerprint => {
                let position = services[route.service].position(fingerprint);
                self.versions.set(route.service, position, services.len());
                position
            }
        };
        let counts = self.message_bytes.calls.0.get_or_init(|| {
            let methods = self.server.router.methods();
            iter::repeat_with(CallCount::default).take(methods * POSITIONS).collect()
        });
        let count = &counts[route.position * POSITIONS + position];
        count.calls.fetch_add(1, Ordering::Relaxed);
        let since_start = now.saturating_duration_since(self.server.started_at);
        count.last.store(since_start.as_secs() as u32, Ordering::Relaxed);
    }
}

impl ServerShared {
    /// Returns how often each method of the typed services was called. Empty if the server does not count calls.
    pub(crate) fn usage(&self) -> Vec<MethodUsage> {
        let Some(ClientVersions(services)) = &self.client_versions else { return Vec::new() };
        let seconds = self.started_at.elapsed().as_secs();
        let mut usage = Vec::new();
        let methods = self.router.descriptors().flat_map(|service| service.methods());
        for (method, route) in methods.filter_map(|method| Some((method, self.router.route(method.id())?))) {
            let first = usage.len();
            let new = |schema| MethodUsage::new(method.full_name(), schema);
            usage.push(new(CallerSchema::Matches));
            for position in 0..POSITIONS {
                let (calls, last) = self.message_bytes.calls(route.position * POSITIONS + position);
                if calls == 0 {
                    continue;
                }
                let schema = services[route.service].compare(position, method.id());
                let at = usage[first..].iter().position(|entry| entry.schema == schema).map(|at| first + at);
                let at = at.unwrap_or_else(|| {
                    usage.push(new(schema));
                    usage.len() - 1
                });
                usage[at].add(calls, seconds.saturating_sub(last));
            }
        }
        usage
    }
}

impl CallCounts {
    /// Returns the number of calls that the counter with this `index` has counted, and the time of the last one in
    /// seconds since the server was started.
    pub(super) fn get(&self, index: usize) -> (u64, u64) {
        let count = self.0.get().map(|counts| &counts[index]);
        count.map_or((0, 0), |count| {
            (count.calls.load(Ordering::Relaxed), u64::from(count.last.load(Ordering::Relaxed)))
        })
    }
}

/// The positions of a method's counters. The first counts callers whose version is unknown, the second callers with the
/// server's version. The others count callers with up to six other versions.
const UNKNOWN: usize = 0;
const SAME: usize = 1;
const FIRST_OTHER: usize = 2;
const POSITIONS: usize = 8;
const OTHERS_MAX: usize = POSITIONS - FIRST_OTHER;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_the_number_of_client_versions() {
        let versions = ClientVersions(vec![ServiceVersions { own: 1, others: Mutex::default() }]);
        let service = ServiceDescription::new("Greeting", "");
        let add = |fingerprint| {
            assert!(fingerprint == 1 || versions.0[0].position(fingerprint) == UNKNOWN);
            versions.add(0, fingerprint, &service, &service);
            versions.0[0].position(fingerprint)
        };
        let positions: Vec<_> = (1..=9).map(add).collect();
        assert_eq!(positions, [SAME, 2, 3, 4, 5, 6, 7, UNKNOWN, UNKNOWN]);
    }

    #[test]
    fn callers_with_another_version_match_if_the_method_is_unchanged() {
        let others = Mutex::new(vec![OtherVersion { fingerprint: 2, unchanged: vec![7] }]);
        let versions = ServiceVersions { own: 1, others };
        let position = versions.position(2);
        assert_eq!(versions.compare(position, 7), CallerSchema::Matches);
        assert_eq!(versions.compare(position, 8), CallerSchema::Differs);
    }
}
