//! The output of the state machine, queued for the driver.

use std::{collections::VecDeque, net::SocketAddr, sync::Arc};

use super::{Event, Membership, Record, Time};

/// A payload to encrypt and send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The destination.
    pub to: SocketAddr,
    /// The payload, which [`Authenticator::seal`](crate::datagram::Authenticator::seal) encrypts.
    pub plaintext: Vec<u8>,
}

/// A request for the bulk channel, a reliable connection for state that does not fit into datagrams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkRequest {
    /// Identifies the request when the driver passes its response to the state machine.
    pub id: u64,
    /// The record of the node to send the request to.
    pub to: Arc<Record>,
    /// The request.
    pub payload: Vec<u8>,
}

/// Statistics since the start of the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Malformed packets and bulk messages, which were dropped.
    pub malformed: u64,
    /// Rejected claims about the state of nodes: without a valid signature, with a generation in the far future, or
    /// with the name of another live member.
    pub refused: u64,
    /// Nodes, records, claims and parts of packets that were rejected because a limit of the cluster, the queue, their
    /// host or their address was reached.
    pub over_limit: u64,
    /// Stalls of this node for longer than [`super::Settings::stall_threshold`].
    pub stalls: u64,
    /// Suspicions that this node has raised or confirmed.
    pub accusations: u64,
    /// Wrong claims about this node that it has refuted.
    pub refutations: u64,
    /// Requests sent over the bulk channel.
    pub bulk_requests: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) transmits: VecDeque<Transmit>,
    pub(crate) bulk: VecDeque<BulkRequest>,
    events: VecDeque<Event>,
    pub(crate) counters: Counters,
    /// The number of invalid signatures found. After several in one message, the rest of it is dropped, because
    /// checking a signature takes as long as handling a hundred unsigned claims.
    pub(crate) forged: u64,
    /// The number of signatures checked. Excludes valid ones in replies to probes, because this node requests them.
    pub(crate) checked: u64,
    /// The version of the view. Increases with each change.
    pub(crate) version: u64,
}

impl Output {
    pub(crate) fn event(&mut self, event: Event) {
        self.version += 1;
        if self.events.len() >= EVENTS_MAX {
            self.events.clear();
            self.events.push_back(Event::Lagged);
        }
        self.events.push_back(event);
    }
}

impl Membership {
    /// Returns the next payload to send.
    pub fn poll_transmit(&mut self) -> Option<Transmit> {
        self.out.transmits.pop_front()
    }

    /// Returns the next request for the bulk channel. It replaces the previous one, whose response is ignored from now
    /// on.
    ///
    /// Pass its response to [`Self::handle_bulk_response`], or call [`Self::handle_bulk_failure`].
    pub fn poll_bulk(&mut self) -> Option<BulkRequest> {
        self.out.bulk.pop_front()
    }

    /// Returns the next event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.out.events.pop_front()
    }

    /// Returns the time at which to call [`Self::handle_timeout`], or `None` after the node has left.
    pub fn poll_timeout(&self) -> Option<Time> {
        self.timers.next()
    }
}

/// The maximum number of queued events. Only reached if the driver does not read them.
const EVENTS_MAX: usize = 1 << 18;
