//! The interface between the simulation and a membership protocol.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rpcnet_membership::Time;

/// A node of a membership protocol, without IO.
pub trait Protocol: Sized {
    /// The configuration that all nodes share.
    type Config;

    /// The size of the IP and UDP headers and of the encryption envelope of a datagram, in bytes.
    const OVERHEAD_BYTES: usize;

    /// Starts a node.
    fn spawn(config: &Self::Config, start: &Start<'_>) -> Self;

    /// Handles a datagram.
    fn handle_packet(&mut self, now: Time, from: usize, payload: &[u8]);

    /// Handles timeouts.
    fn handle_timeout(&mut self, now: Time);

    /// Returns the time at which to call [`Self::handle_timeout`].
    fn poll_timeout(&self) -> Option<Time>;

    /// Returns the next message to send.
    fn poll_outgoing(&mut self) -> Option<Outgoing>;

    /// Returns the next event.
    fn poll_observation(&mut self) -> Option<Observation>;

    /// Handles a request from the bulk channel, a reliable connection for state that does not fit into datagrams.
    /// Returns the response.
    fn handle_bulk_request(&mut self, _now: Time, _payload: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Handles the response to a bulk request, or `None` if the request failed.
    fn handle_bulk_answer(&mut self, _now: Time, _id: u64, _answer: Option<&[u8]>) {}

    /// Handles an ICMP "port unreachable" message from a node's host.
    fn handle_port_unreachable(&mut self, _now: Time, _from: usize) {}

    /// Returns the other members.
    fn members(&self) -> Vec<usize>;

    /// Publishes a value that all other nodes must receive.
    fn publish(&mut self, _now: Time, _value: &str) {}

    /// Leaves the cluster.
    fn leave(&mut self, _now: Time) {}
}

/// The parameters for starting a node.
#[derive(Clone, Copy, Debug)]
pub struct Start<'a> {
    /// The index of the node.
    pub index: usize,
    /// Identifies the node's process. Increases with each restart.
    pub generation: u64,
    /// The seed of the node's random numbers.
    pub seed: u64,
    /// The current time of the node's clock.
    pub now: Time,
    /// The nodes that the node knows when it starts.
    pub known: Known<'a>,
}

/// The nodes that a starting node knows.
#[derive(Clone, Copy, Debug)]
pub enum Known<'a> {
    /// The node knows the initial state of all nodes with an index below this value.
    Below(usize),
    /// The node joins through these seeds.
    Seeds(&'a [usize]),
}

/// A message to send.
#[derive(Clone, Debug)]
pub enum Outgoing {
    /// A datagram.
    Packet {
        /// The destination.
        to: usize,
        /// The payload.
        payload: Vec<u8>,
    },
    /// A request over the bulk channel, see [`Protocol::handle_bulk_request`].
    Bulk {
        /// The destination.
        to: usize,
        /// Identifies the request, so that its response can be matched to it.
        id: u64,
        /// The payload.
        payload: Vec<u8>,
    },
    /// A request to check whether the port of a node is closed.
    PortCheck {
        /// The node.
        to: usize,
    },
}

/// An event of a node. Values of the type `usize` are the indices of other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum Observation {
    Joined(usize),
    Suspected(usize),
    Recovered(usize),
    Failed(usize),
    Left(usize),
    Updated(usize),
    /// The node has detected a partition.
    Parted {
        minority: Vec<usize>,
        majority: Vec<usize>,
    },
    /// The node has detected the end of a partition.
    Healed,
    /// The node itself has joined the cluster.
    Welcomed,
    /// The node itself has left the cluster.
    Gone,
    /// The node cannot join, because its name is taken.
    Displaced,
    /// The node has switched to this generation, because other nodes knew a previous process of the node with the same
    /// or a later generation.
    Regenerated(u64),
    /// Events were dropped, because too many were pending.
    Resync,
}

/// Returns the address of a node.
pub fn address_of(index: usize) -> SocketAddr {
    let [_, a, b, c] = (index as u32).to_be_bytes();
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, a, b, c)), 7947)
}

/// Returns the node with this address.
pub fn index_of(address: SocketAddr) -> usize {
    match address.ip() {
        IpAddr::V4(ip) => (u32::from(ip) & 0x00ff_ffff) as usize,
        IpAddr::V6(_) => usize::MAX,
    }
}
