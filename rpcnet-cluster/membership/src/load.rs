//! Tells the members about this node's load, without changing its record.
//!
//! The load changes often. A new record for each change would be signed, forwarded by every member, and fetched over the
//! bulk channel if its tags are large. So pings, acks and introductions carry the load of their sender instead, and a
//! few packets per second go to the members that lack the latest one. No node forwards a load, so it needs no
//! signature.
//!
//! Members that never send such a section read the load only from a tag, which is then published too.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};

use super::{
    Event, Membership, NodeIdHash, Record, Time,
    leaving::MembershipPhase,
    roster::is_same_place,
    timers::Timer,
    wire::{Load, Message, Packet, Section},
};

#[derive(Debug, Default)]
pub(crate) struct Loads {
    own: Load,
    /// The members that have sent a load, even an empty one.
    peers: BTreeMap<NodeIdHash, Peer>,
}

#[derive(Debug)]
struct Peer {
    /// The member's process, which numbers its loads from zero.
    run_id: u64,
    load: Load,
    /// The time before which no further load of the member is accepted.
    quiet_until: Time,
    /// The number of this node's load that the member was last sent.
    told: u32,
}

impl Loads {
    fn peer(&self, key: NodeIdHash, record: &Record) -> Option<&Peer> {
        self.peers.get(&key).filter(|peer| peer.run_id == record.run_id())
    }

    pub(super) fn forget(&mut self, key: NodeIdHash) {
        self.peers.remove(&key);
    }
}

impl Membership {
    /// Sets the load of this node: a text of up to 32 bytes. Longer ones are ignored.
    ///
    /// Members with [`direct_load`](crate::Settings::direct_load) get it from [`load_of`](Self::load_of). While there are
    /// other members, it is also published as the tag `load`.
    pub fn set_load(&mut self, now: Time, load: &str) {
        if *self.loads.own.text == *load || load.len() > Load::BYTES_MAX {
            return;
        }
        self.observe(now);
        self.loads.own = Load { number: self.loads.own.number.saturating_add(1), text: load.into() };
        self.out.version += 1;
        let at = self.timers.due(Timer::Load).unwrap_or(now).min(now + SEND_INTERVAL);
        self.timers.set(at, Timer::Load);
    }

    /// Returns the latest load that the node of `record` has sent or [set](Self::set_load), if there is one. A change
    /// causes [`Event::NodeUpdated`].
    pub fn load_of(&self, record: &Record) -> Option<&str> {
        let key = record.id.to_hash();
        let load = if key == self.local.key { &self.loads.own } else { &self.loads.peer(key, record)?.load };
        (load.number > 0).then_some(&load.text)
    }

    /// Returns the section with this node's load for a packet to `to`, and records that it was sent.
    pub(super) fn load_section(&mut self, to: SocketAddr) -> Option<Section> {
        if !self.settings.direct_load {
            return None;
        }
        if let Some(peer) = self.roster.at_address(to).and_then(|member| self.loads.peers.get_mut(&member.key)) {
            peer.told = self.loads.own.number;
        }
        Some(Section::Load(self.loads.own.clone()))
    }

    /// Accepts the load in a packet that has come from its sender's own address.
    pub(super) fn on_load(&mut self, now: Time, from: SocketAddr, packet: &Packet) {
        let Some(load) = packet.load().filter(|_| self.settings.direct_load) else { return };
        let Some(member) = self.roster.get(packet.sender) else { return };
        let record = &member.record;
        if record.generation != packet.generation || !is_same_place(record.gossip_address, from) {
            return;
        }
        let new = || Peer { run_id: record.run_id(), load: Load::default(), quiet_until: now, told: 0 };
        let peer = self.loads.peers.entry(member.key).or_insert_with(new);
        if peer.run_id != record.run_id() {
            *peer = new();
        }
        if load.number > peer.load.number && now >= peer.quiet_until && member.state.is_member() {
            peer.load = load.clone();
            peer.quiet_until = now + ACCEPT_INTERVAL;
            self.out.event(Event::NodeUpdated(Arc::clone(record)));
        }
    }

    /// Sends the load to one member that lacks it.
    pub(super) fn on_load_due(&mut self, now: Time) {
        if self.local.phase != MembershipPhase::Member {
            return;
        }
        let mut peers = self.roster.live().iter().map(|member| self.loads.peer(member.key, &member.record));
        if !self.settings.direct_load || peers.any(|peer| peer.is_none()) {
            let load = self.loads.own.text.clone();
            // This fails if the tags have no room for the load, which the driver can check.
            let _ = self.set_tag(now, LOAD_TAG, &load);
        }
        let uninformed = self.most_uninformed();
        if let Some(to) = uninformed {
            let section = self.load_section(to);
            self.send_bare(to, Message::Gossip, section.as_slice());
        }
        let pause = if uninformed.is_some() { SEND_INTERVAL } else { CHECK_INTERVAL };
        self.timers.set(now + pause, Timer::Load);
    }

    /// Returns the address of the member with the most outdated load of this node. Members of other roles come first,
    /// because they are the ones that call this node.
    fn most_uninformed(&self) -> Option<SocketAddr> {
        let role = self.local.record.tags.get(ROLE_TAG);
        let members = self.roster.live().iter();
        let peers = members.filter_map(|member| Some((&member.record, self.loads.peer(member.key, &member.record)?)));
        let uninformed = peers.filter(|(_, peer)| peer.told < self.loads.own.number);
        let (record, _) = uninformed.min_by_key(|(record, peer)| (record.tags.get(ROLE_TAG) == role, peer.told))?;
        Some(record.gossip_address)
    }
}

const LOAD_TAG: &str = "load";
const ROLE_TAG: &str = "role";

/// The time between two packets that carry only the load. They add 40% to the traffic of an idle node.
const SEND_INTERVAL: Duration = Duration::from_millis(250);
/// How often to look for new members while all others have the load.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum time between two accepted loads of a member. It limits the events that a hostile one can cause.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(100);
