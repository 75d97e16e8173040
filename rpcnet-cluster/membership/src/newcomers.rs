//! Nodes that other members have mentioned, but that have not answered this node yet.
//!
//! A hostile member could invent nodes. So a node is admitted only after it has answered at the gossip address of its
//! record. There is a queue for each member that mentions nodes, and the queues take turns. So a member that mentions
//! many nodes delays only the introductions of those nodes.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    ops::Bound::{Excluded, Unbounded},
    time::Duration,
};

use super::{
    Membership, NodeIdHash, Record, Time,
    hosts::host,
    roster::{Member, RESERVED_MIN, is_same_place},
    signing::PublicKey,
    timers::Timer,
    wire::{Claim, Message, Section},
};

/// The queue of nodes to contact, and the pending introductions.
#[derive(Debug, Default)]
pub(crate) struct Newcomers {
    /// Nodes to contact, grouped by the member that mentioned them.
    waiting: BTreeMap<Option<NodeIdHash>, VecDeque<Newcomer>>,
    /// The member whose queue in `waiting` was last used. The queues take turns.
    turn: Option<NodeIdHash>,
    /// The earliest time of the next introductions.
    next: Time,
    /// The pending introductions by gossip address. There is only one for each address, because a hostile member could
    /// otherwise flood an address by inventing many nodes there.
    introductions: BTreeMap<SocketAddr, Introduction>,
    /// When each introduction was sent, oldest first.
    sent: VecDeque<(Time, SocketAddr)>,
    /// The member that sent the packet being handled, or `None` if the sender is not a member.
    pub(super) source: Option<NodeIdHash>,
    /// The node that owns each name, according to the seed's view. An owner is removed when it has answered, when
    /// another node has answered at its address, or when its introductions have timed out.
    names: BTreeMap<NodeIdHash, Owner>,
    /// The name that is reserved for the node at each address. There is only one, since only one process can receive at
    /// an address.
    names_by_address: BTreeMap<SocketAddr, NodeIdHash>,
    /// The identity keys of nodes in the seed's view that are not running: they have departed, or have not answered.
    departed: BTreeMap<NodeIdHash, PublicKey>,
    /// When to forget [`Self::names`] and [`Self::departed`]. Without this limit, a hostile seed could reserve names
    /// forever, for example by inventing departed nodes.
    reserved_until: Time,
}

/// The node process that owns a name.
#[derive(Clone, Copy, Debug)]
struct Owner {
    public_key: PublicKey,
    identity_key: Option<PublicKey>,
    gossip_address: SocketAddr,
    generation: u64,
}

impl Owner {
    fn of(record: &Record) -> Self {
        let gossip_address = record.gossip_address;
        let generation = record.generation;
        Self { public_key: record.public_key, identity_key: record.identity_key(), gossip_address, generation }
    }

    /// Returns whether a record belongs to the owner's process, or to a later process of the node at the same address.
    fn admits(&self, record: &Record) -> bool {
        let is_later = record.generation > self.generation
            && is_same_place(record.gossip_address, self.gossip_address)
            && self.identity_key.is_none_or(|key| record.identity_key() == Some(key));
        record.public_key == self.public_key || is_later
    }
}

/// A node and a gossip address that was received for it. If one member sends a wrong address, the node is still
/// contacted at the right one.
type Place = (NodeIdHash, SocketAddr);

#[derive(Clone, Copy, Debug)]
struct Newcomer {
    place: Place,
    generation: u64,
    spread: bool,
}

#[derive(Clone, Copy, Debug)]
struct Introduction {
    /// The node that is expected at the address. Another node there can answer, too.
    key: NodeIdHash,
    number: u64,
    times: u8,
    spread: bool,
}

impl Newcomers {
    /// Adds a node to the queue. Returns false if the queue is full.
    fn add(&mut self, newcomer: Newcomer) -> bool {
        let (key, address) = newcomer.place;
        if let Some(introduction) = self.introductions.get_mut(&address).filter(|pending| pending.key == key) {
            introduction.spread |= newcomer.spread;
            return true;
        }
        let share = WAITING_MAX / (self.waiting.len() + 1);
        let waiting = self.waiting.entry(self.source).or_default();
        let fits = waiting.len() < share;
        if fits {
            waiting.push_back(newcomer);
        }
        fits
    }

    fn next(&mut self) -> Option<Newcomer> {
        let later = self.waiting.range((Excluded(self.turn), Unbounded)).next();
        self.turn = *later.or_else(|| self.waiting.first_key_value())?.0;
        let waiting = self.waiting.get_mut(&self.turn)?;
        let next = waiting.pop_front();
        if waiting.is_empty() {
            self.waiting.remove(&self.turn);
        }
        next
    }

    /// Returns the next introduction to repeat, and removes expired ones.
    fn next_unanswered(&mut self, now: Time) -> Option<(SocketAddr, Introduction)> {
        while self.sent.front().is_some_and(|(at, _)| *at + REPEAT_AFTER <= now) {
            let (_, address) = self.sent.pop_front()?;
            match self.introductions.get(&address).copied() {
                Some(introduction) if introduction.times < ATTEMPTS_MAX => return Some((address, introduction)),
                Some(_) => {
                    self.introductions.remove(&address);
                    self.release_owner(address);
                }
                None => {}
            }
        }
        None
    }

    /// Reserves a name for its owner, unless another name is reserved for the same address.
    fn reserve(&mut self, key: NodeIdHash, owner: Owner) {
        if *self.names_by_address.entry(owner.gossip_address).or_insert(key) == key {
            self.names.insert(key, owner);
        }
    }

    /// Returns whether this number was sent to this address.
    pub(super) fn is_answer(&self, address: SocketAddr, number: u64) -> bool {
        self.introductions.get(&address).is_some_and(|introduction| introduction.number == number)
    }

    /// Returns whether all nodes that the seed knows have answered or timed out.
    pub(super) fn are_done(&self) -> bool {
        self.names.is_empty()
    }

    /// Stops waiting for a node, because it has become a member.
    pub(super) fn on_admitted(&mut self, key: NodeIdHash) {
        self.names.remove(&key);
        self.departed.remove(&key);
    }

    /// Forgets the identity key of a node that is not running. Returns false if it is unknown.
    pub(super) fn release(&mut self, key: NodeIdHash) -> bool {
        self.departed.remove(&key).is_some()
    }

    /// Forgets the names from the seed's view if [`Self::reserved_until`] has passed.
    pub(super) fn forget_names(&mut self, now: Time) {
        if now >= self.reserved_until {
            self.names.clear();
            self.names_by_address.clear();
            self.departed.clear();
        }
    }

    /// Handles a node that has proved that it uses an address, and removes the introduction that was sent there.
    /// Returns whether to tell other nodes about the node, or `None` if it was not contacted.
    pub(super) fn on_answer(&mut self, (key, address): Place) -> Option<bool> {
        // Only one process can receive at an address. So the owner of the reserved name is this node, or has ended.
        self.release_owner(address);
        let introduction = self.introductions.remove(&address)?;
        (introduction.key == key).then_some(introduction.spread)
    }

    /// Releases the name that is reserved for the node at an address. If the node has an identity key, the name stays
    /// reserved for this key, because the node may have crashed and may restart.
    fn release_owner(&mut self, address: SocketAddr) {
        let Some(key) = self.names_by_address.remove(&address) else { return };
        if let Some(identity_key) = self.names.remove(&key).and_then(|owner| owner.identity_key) {
            self.departed.insert(key, identity_key);
        }
    }
}

impl Membership {
    /// Learns the owners of names from the seed's view. A joining node does not know any other members yet, so a
    /// hostile node could otherwise take a name before its owner introduces itself.
    pub(super) fn learn_names(&mut self, now: Time, claims: &[Claim]) {
        let own = self.local.key;
        let records = claims.iter().filter(|claim| claim.status.state.is_member() && claim.key != own);
        for record in records.filter_map(|claim| claim.record.as_ref()) {
            let key = record.id.to_hash();
            let owner = Owner::of(record);
            self.remove_impostor(now, key, |known| owner.admits(known));
            if self.roster.get(key).is_none() {
                self.newcomers.reserve(key, owner);
            }
        }
        self.newcomers.reserved_until = now + RESERVED_MIN;
        let departed = claims.iter().filter(|claim| !claim.status.state.is_member() && claim.key != own);
        for record in departed.filter_map(|claim| claim.record.as_ref()).take(self.settings.max_departed) {
            let Some(identity_key) = record.identity_key() else { continue };
            let key = record.id.to_hash();
            self.remove_impostor(now, key, |known| known.has_identity_of(record));
            if self.roster.get(key).is_none() {
                self.newcomers.departed.insert(key, identity_key);
            }
        }
    }

    /// Removes the node with the name `key` from the view, unless `is_owner` returns that it owns the name.
    pub(super) fn remove_impostor(&mut self, now: Time, key: NodeIdHash, is_owner: impl FnOnce(&Record) -> bool) {
        let Some(known) = self.roster.get(key).filter(|known| !is_owner(&known.record)) else { return };
        if known.state.is_member() {
            self.remove_failed(now, key, false);
        }
        // `remove_failed` may already have forgotten the node, because the number of departed nodes is limited.
        if self.roster.get(key).is_some() {
            self.forget(key);
        }
    }

    /// Returns whether the name in the record of an unknown node belongs to a different node.
    pub(super) fn is_name_taken(&self, now: Time, record: &Record) -> bool {
        let key = record.id.to_hash();
        let identity_key = record.identity_key();
        now < self.newcomers.reserved_until
            && (self.newcomers.names.get(&key).is_some_and(|owner| !owner.admits(record))
                || self.newcomers.departed.get(&key).is_some_and(|reserved| identity_key != Some(*reserved)))
    }

    /// Handles a record of a live node, received from a member. If the seed's view reserves the node's name for a
    /// departed node with a different identity key, the name is released. This prevents a hostile seed from hiding live
    /// nodes. Records from members on the live node's host are ignored, because both nodes may be hostile.
    pub(super) fn check_departed(&mut self, record: &Record) {
        let key = record.id.to_hash();
        let source = self.newcomers.source.and_then(|source| self.roster.get(source));
        if self.newcomers.departed.get(&key).is_some_and(|reserved| record.identity_key() != Some(*reserved))
            && source.is_some_and(|source| host(source.record.gossip_address) != host(record.gossip_address))
        {
            self.newcomers.departed.remove(&key);
        }
    }

    /// Contacts the owner of a name that another node uses. If the owner does not answer, the name is released. This
    /// prevents a hostile seed from blocking the names of live nodes by reserving them for invented nodes.
    pub(super) fn contact_owner(&mut self, now: Time, other: &Record) {
        let key = other.id.to_hash();
        if let Some(Owner { gossip_address, generation, .. }) = self.newcomers.names.get(&key).copied() {
            self.queue(now, Newcomer { place: (key, gossip_address), generation, spread: false });
        }
    }

    /// Queues an introduction to a node that is not a member yet, or to a member that has restarted.
    pub(super) fn introduce_soon(&mut self, now: Time, record: &Record, spread: bool) {
        let place = (record.id.to_hash(), record.gossip_address);
        self.queue(now, Newcomer { place, generation: record.generation, spread });
    }

    fn queue(&mut self, now: Time, newcomer: Newcomer) {
        if !self.newcomers.add(newcomer) {
            self.out.counters.over_limit += 1;
            return;
        }
        let at = self.newcomers.next.max(now);
        if self.timers.due(Timer::Introduce).is_none_or(|due| due > at) {
            self.timers.set(at, Timer::Introduce);
        }
    }

    pub(super) fn on_introduce_due(&mut self, now: Time) {
        while let Some((address, introduction)) = self.newcomers.next_unanswered(now) {
            self.introduce(now, address, introduction);
        }
        for _ in 0..INTRODUCTIONS_AT_ONCE {
            let Some(newcomer) = self.newcomers.next() else { break };
            let (key, address) = newcomer.place;
            let is_known = |member: &Member| member.record.generation >= newcomer.generation;
            // One pending introduction per address is enough, because the node at the address answers it whatever its
            // name is.
            if !self.newcomers.introductions.contains_key(&address) && !self.roster.get(key).is_some_and(is_known) {
                let number = self.local.signer.number();
                self.introduce(now, address, Introduction { key, number, times: 0, spread: newcomer.spread });
            }
        }
        self.on_newcomers_changed(now);
        self.newcomers.next = now + INTRODUCE_EVERY;
        if !self.newcomers.waiting.is_empty() {
            self.timers.set(self.newcomers.next, Timer::Introduce);
        } else if let Some((at, _)) = self.newcomers.sent.front() {
            self.timers.set(*at + REPEAT_AFTER, Timer::Introduce);
        } else if let Some(by) = self.joining.complete_by {
            self.timers.set(by, Timer::Introduce);
        }
    }

    /// Asks a node for its record, and sends this node's record, so that one round trip introduces both.
    fn introduce(&mut self, now: Time, address: SocketAddr, introduction: Introduction) {
        self.newcomers.introductions.insert(address, Introduction { times: introduction.times + 1, ..introduction });
        self.newcomers.sent.push_back((now, address));
        let sections = [Section::Claim(self.own_claim(true)), Section::Introduce(introduction.number)];
        // The message contains no updates, because each update is sent only a few times, and messages to invented
        // addresses would waste them.
        self.send_bare(address, Message::Gossip, &sections);
    }
}

/// Limits the number of nodes in the queue. The k-th member that mentions nodes can add up to `WAITING_MAX / (k + 1)`
/// of them, so the maximum is about 150,000.
const WAITING_MAX: usize = 16_384;

/// The number of introductions that are sent every 20 ms, which is 800 per second. A cluster of 2,000 nodes that starts
/// at once is complete within seconds, and a hostile member cannot use this node to flood others.
const INTRODUCTIONS_AT_ONCE: usize = 16;
const INTRODUCE_EVERY: Duration = Duration::from_millis(20);

/// Time until an unanswered introduction is repeated: longer than a round trip around the world.
const REPEAT_AFTER: Duration = Duration::from_millis(500);
const ATTEMPTS_MAX: u8 = 3;

#[cfg(test)]
mod tests {
    use super::*;

    fn newcomer(number: u64) -> Newcomer {
        Newcomer { place: (NodeIdHash(number), ([127, 0, 0, 1], 1).into()), generation: 1, spread: true }
    }

    #[test]
    fn a_member_that_mentions_many_nodes_does_not_delay_others() {
        let mut newcomers = Newcomers { source: Some(NodeIdHash(7)), ..Newcomers::default() };
        let taken = (0..100_000).filter(|number| newcomers.add(newcomer(*number))).count();
        assert!(taken <= WAITING_MAX, "{taken}");
        newcomers.source = Some(NodeIdHash(3));
        assert!(newcomers.add(newcomer(200_000)));
        let next: Vec<u64> = (0..3).filter_map(|_| newcomers.next()).map(|next| next.place.0.0).collect();
        assert_eq!(next, [200_000, 0, 1]);
    }
}
