//! Offers a bottleneck a multiple of its capacity, and then half of it, whatever the responses are.

mod service;
mod simulation;

use std::time::Duration;

pub use simulation::run;

/// One run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The resource that cannot serve all calls.
    pub bottleneck: Bottleneck,
    /// The way of the calls to it.
    pub route: Route,
    /// The offered calls, as a multiple of the capacity.
    pub load: f64,
    /// The difference from equal calls.
    pub variation: Variation,
}

/// A difference from equal calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variation {
    /// There is none.
    None,
    /// Once in each timeout, a further call has ten times as much time.
    MixedTimeouts,
    /// A few queries go to a backend that never answers.
    DeadBackend,
}

/// The resource that limits a server. Each pool has a database whose queries continue if their calls end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bottleneck {
    /// A pool, with a slot for each of its connections.
    Slots,
    /// A pool with slots, whose queries become three times slower.
    SlowerQueries,
    /// A pool with slots, whose callers drop their calls long before the deadline.
    ImpatientCallers,
    /// A pool with learned slots.
    LearnedSlots,
    /// The server's link, which carries large requests.
    Uplink,
    /// The server's link, which carries large responses.
    Downlink,
}

/// The way from the callers to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// A `Client`.
    Direct,
    /// A `ClusterClient`.
    Cluster,
    /// A server that forwards each call.
    Director,
    /// A server whose handler makes a call.
    Chain,
    /// A server whose handler makes two calls in a row.
    Twice,
    /// The server's channel, which gateways use. It has no link.
    Gateway,
}

/// The result of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// The successful calls in the last part of the overload, as a multiple of the capacity.
    pub successes: f64,
    /// The time from the end of the overload, or from when a client must have noticed a longer path, to the start of
    /// the last failed call, as a multiple of the timeout.
    pub recovery: f64,
    /// The failed calls among those with ten times as much time.
    pub patient_failures: usize,
}

impl Route {
    /// Returns the calls that reach the bottleneck for each of a caller.
    fn calls(self) -> u32 {
        if self == Self::Twice { 2 } else { 1 }
    }
}

impl Bottleneck {
    /// Returns whether the calls pass a slow link.
    pub fn is_link(self) -> bool {
        matches!(self, Self::Uplink | Self::Downlink)
    }

    fn timeout(self) -> Duration {
        Duration::from_secs(if self.is_link() { 2 } else { 1 })
    }
}
