//! Nodes that introduce themselves under the name of a live member.
//!
//! In most cases, the member's process was killed and restarted at another address before its failure was detected. The
//! member is therefore probed immediately. If the new node has the member's identity key or is on the member's host,
//! the driver also checks whether the member's port is closed. Packets and claims of the new node wait for the result.
//! If the member answers, it keeps its name.

use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    net::SocketAddr,
    time::Duration,
};

use super::{
    Membership, NodeIdHash, Record, Time, claims::may_follow, probing::Purpose, roster::is_same_place, timers::Timer,
};

/// The pending checks. Each one determines whether the owner of a name is still running, because another node uses the
/// name.
#[derive(Debug, Default)]
pub(crate) struct Namesakes {
    /// The input that is postponed until the check of a name has finished.
    waiting: BTreeMap<NodeIdHash, Vec<Postponed>>,
    /// The addresses of members for which the driver should check whether the port is closed.
    port_checks: VecDeque<SocketAddr>,
    /// The addresses whose last port check may still be running, and when it was requested.
    checked_ports: BTreeMap<SocketAddr, Time>,
}

impl Namesakes {
    /// Requests a port check, unless one of the same address may still be running. Otherwise, a single node could use
    /// up the driver's concurrent checks.
    fn check_port(&mut self, now: Time, address: SocketAddr) {
        self.checked_ports.retain(|_, requested| now.since(*requested) < PORT_CHECK_WITHIN);
        if let Entry::Vacant(port) = self.checked_ports.entry(address) {
            port.insert(now);
            self.port_checks.push_back(address);
        }
    }
}

/// Input from or about a node that uses the name of a live member. It is handled once this node has checked whether the
/// member is still running.
#[derive(Debug)]
pub(crate) enum Postponed {
    /// A packet from a node that uses the name of a live member.
    Packet {
        /// The source of the packet.
        from: SocketAddr,
        /// The packet.
        payload: Vec<u8>,
    },
    /// The record of a node that uses the name of a live member. Another member has sent this record.
    Record {
        /// The record.
        record: Box<Record>,
        /// Whether to tell other nodes about the node after it has joined.
        spread: bool,
    },
}

impl Membership {
    /// Returns the next address for which the driver should check whether the port is closed. Each address is returned
    /// at most once every half second.
    ///
    /// The driver sends a datagram there, and calls [`Self::handle_port_unreachable`] if the system reports an
    /// ICMP error. A driver that cannot do this may ignore the request. In that case, a killed process that restarts at
    /// another address cannot join until its failure has been detected.
    pub fn poll_closed_port_check(&mut self) -> Option<SocketAddr> {
        self.namesakes.port_checks.pop_front()
    }

    /// Handles an ICMP "port unreachable" message from the host of a member.
    ///
    /// Call this only for addresses that [`Self::poll_closed_port_check`] has returned. Since the message may be forged
    /// or come from a firewall, the member is declared failed only if it does not answer pings either.
    pub fn handle_port_unreachable(&mut self, now: Time, address: SocketAddr) {
        self.observe(now);
        let is_there = |key: &NodeIdHash| {
            self.roster.get(*key).is_some_and(|member| is_same_place(member.record.gossip_address, address))
        };
        if let Some(key) = self.namesakes.waiting.keys().copied().find(is_there) {
            self.on_port_closed(now, key);
        }
    }

    /// If `record` has the name of a live member but belongs to another process, starts to check whether that member is
    /// still running. Returns false if no check is necessary or possible.
    pub(super) fn check_owner(&mut self, now: Time, record: &Record, postponed: Postponed) -> bool {
        let key = record.id.to_hash();
        let is_owner = |member: &&super::roster::Member| {
            member.state.is_member()
                && member.record.id == record.id
                && member.record.public_key != record.public_key
                && record.has_identity_of(&member.record)
                && !is_same_place(member.record.gossip_address, record.gossip_address)
        };
        let Some(owner) = self.roster.get(key).filter(is_owner) else { return false };
        let address = owner.record.gossip_address;
        // Anyone can forge the report that a port is closed. A hostile member could then take the name of a node that
        // pauses for only 0.1 s. So the port is checked only if the new node is on the owner's host, or has the owner's
        // identity key. Any member can repeat the record of a former process, but that has an earlier generation.
        let is_on_host = match &postponed {
            Postponed::Packet { from, .. } => from.ip().to_canonical() == address.ip().to_canonical(),
            Postponed::Record { .. } => false,
        };
        let has_key = owner.record.identity_key().is_some() && record.generation >= owner.record.generation;
        if let Some(others) = self.namesakes.waiting.get_mut(&key) {
            if others.len() < POSTPONED_MAX {
                others.push(postponed);
            }
            // The certificate of this record has not been checked, so `has_key` does not count.
            if is_on_host {
                self.namesakes.check_port(now, address);
            }
            return true;
        }
        if self.namesakes.waiting.len() >= CHECKS_MAX {
            // Drop the input, because the node will repeat its packet. Return true, since it is not known yet whether
            // the owner of the name is still running.
            self.out.counters.over_limit += 1;
            return true;
        }
        if self.settings.is_plain() || !self.check_signature(record) || !self.start_probe(now, key, Purpose::Namesake) {
            return false;
        }
        self.namesakes.waiting.insert(key, vec![postponed]);
        if is_on_host || has_key {
            self.namesakes.check_port(now, address);
        }
        self.timers.set(now + CHECK_WITHIN, Timer::Namesake(key));
        true
    }

    /// Handles the input that was waiting for the check of a name's owner.
    pub(super) fn on_owner_checked(&mut self, now: Time, key: NodeIdHash) {
        for postponed in self.namesakes.waiting.remove(&key).unwrap_or_default() {
            match postponed {
                Postponed::Packet { from, payload } => self.receive(now, from, &payload, true),
                Postponed::Record { record, spread } => {
                    if self.roster.get(key).is_none_or(|member| may_follow(now, member, &record)) {
                        self.introduce_soon(now, &record, spread);
                    }
                }
            }
        }
    }
}

/// Maximum number of pending checks. Each check sends about ten packets, so the limit keeps a hostile member from
/// causing many packets.
const CHECKS_MAX: usize = 16;

/// Maximum number of inputs that wait for one check. Further inputs are dropped, because nodes repeat their packets.
const POSTPONED_MAX: usize = 4;

/// The timeout of a check. A probe takes less time than this, unless this node is overloaded.
const CHECK_WITHIN: Duration = Duration::from_secs(2);

/// The maximum duration of a driver's port check. It equals the default timeout of a probe.
const PORT_CHECK_WITHIN: Duration = Duration::from_millis(500);
