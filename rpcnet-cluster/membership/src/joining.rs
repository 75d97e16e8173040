//! Joining a cluster, and reconnecting to lost members.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use super::{
    Event, MemberState, Membership, NodeIdHash, Time,
    leaving::MembershipPhase,
    probing::Purpose,
    roster::{Member, is_same_place},
    timers::Timer,
    wire::{Message, Packet, Section},
};

/// The progress of joining.
#[derive(Debug)]
pub(crate) struct Joining {
    /// See [`Membership::is_joined`].
    pub(super) done: bool,
    /// Whether a seed has admitted this node. Not set when other nodes join through this one, since they may be
    /// hostile.
    pub(super) welcomed: bool,
    /// The time at which the join completes even if some nodes have not answered yet. Set when a seed has admitted this
    /// node.
    pub(super) complete_by: Option<Time>,
    /// The number that a seed must repeat in its welcome. Random, so that only a seed knows it.
    number: u64,
    seeds: Vec<SocketAddr>,
    /// The pending [merges](Membership::merge_with): the random number that identifies each one, and whether a node has
    /// answered it.
    contacts: BTreeMap<u64, bool>,
    pub(super) next: Option<Time>,
    attempts: u32,
    /// Whether the conflict with a node of the same name has been reported.
    pub(super) has_conflict: bool,
    /// Whether [`Event::NameContested`] has been emitted.
    pub(super) is_contested: bool,
    /// The source address that other nodes last reported for this node's packets, if it differs from the advertised
    /// address.
    pub(super) observed: Option<SocketAddr>,
}

/// An incomplete [merge](Membership::merge_with) of this cluster with another one. Only an answer to one of the packets
/// that were sent for this merge completes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingMerge(u64);

impl Joining {
    pub(super) fn new(number: u64) -> Self {
        Self {
            done: false,
            welcomed: false,
            complete_by: None,
            number,
            seeds: Vec::new(),
            contacts: BTreeMap::new(),
            next: None,
            attempts: 0,
            has_conflict: false,
            is_contested: false,
            observed: None,
        }
    }
}

impl Membership {
    /// Joins the cluster of the nodes at these addresses, and retries until one of them answers.
    ///
    /// The seeds are remembered. While one of them is not a member, this node contacts it from time to time, so that
    /// separate clusters merge. At most [`MAX_SEEDS`] seeds are kept.
    pub fn join(&mut self, now: Time, seeds: Vec<SocketAddr>) {
        self.observe(now);
        self.set_seeds(now, seeds);
        self.joining.done = false;
        self.joining.welcomed = false;
        self.joining.attempts = 0;
        self.schedule_join(now, Duration::ZERO);
        self.on_join_due(now, now);
    }

    /// Replaces the seeds, for example after their names have been resolved again.
    pub fn set_seeds(&mut self, now: Time, mut seeds: Vec<SocketAddr>) {
        let own = self.local.record.gossip_address;
        seeds.retain(|seed| !is_same_place(*seed, own));
        seeds.truncate(MAX_SEEDS);
        let are_first = self.joining.seeds.is_empty() && !seeds.is_empty();
        self.joining.seeds = seeds;
        if are_first && !self.joining.welcomed {
            // Another node may already have joined through this one. It may be hostile, so this node still has to join
            // through its seeds.
            self.schedule_join(now, Duration::ZERO);
        }
    }

    /// Contacts the seeds that are not members at once, for example after their addresses have changed.
    pub fn contact_missing_seeds(&mut self) {
        if self.local.phase != MembershipPhase::Member {
            return;
        }
        let is_member = |seed: &SocketAddr| self.roster.at_address(*seed).is_some_and(|it| it.state.is_member());
        let mut missing: Vec<_> = self.joining.seeds.iter().copied().filter(|seed| !is_member(seed)).collect();
        for _ in 0..missing.len().min(MISSING_SEEDS_AT_ONCE) {
            let seed = missing.swap_remove(self.random.below(missing.len()));
            self.send_join(seed, self.joining.number);
        }
    }

    /// Merges this cluster with the cluster of the nodes at these addresses. Returns `None` if one of the nodes has
    /// answered or is already a member. Otherwise, returns the pending merge to pass to the next call.
    ///
    /// Packets may get lost, so repeat the call until it returns `None`. Pass `None` to the first call, and the result
    /// of the previous call to each further one.
    ///
    /// Use [`Self::join`] for a node without a cluster.
    #[must_use = "the merge continues only if the call is repeated"]
    pub fn merge_with(&mut self, addresses: &[SocketAddr], pending: Option<PendingMerge>) -> Option<PendingMerge> {
        let number = pending.map_or_else(|| self.local.signer.number(), |pending| pending.0);
        let has_answered = self.joining.contacts.remove(&number) == Some(true);
        let is_member =
            |address: &SocketAddr| self.roster.at_address(*address).is_some_and(|member| member.state.is_member());
        if has_answered || addresses.iter().any(is_member) {
            return None;
        }
        if self.joining.contacts.len() >= CONTACTS_MAX {
            // Remove an arbitrary merge, whose caller has probably given up. Otherwise, the caller's next call adds it
            // again.
            self.joining.contacts.pop_first();
        }
        self.joining.contacts.insert(number, false);
        let own = self.local.record.gossip_address;
        let others = addresses.iter().filter(|address| !is_same_place(**address, own));
        others.take(MAX_SEEDS).for_each(|to| self.send_join(*to, number));
        Some(PendingMerge(number))
    }

    /// Adds members that are already known, for example from a snapshot on disk or from the setup of a simulation. They
    /// count as alive until a probe fails.
    pub fn restore(&mut self, now: Time, records: impl IntoIterator<Item = std::sync::Arc<super::Record>>) {
        for record in records {
            let key = record.id.to_hash();
            let full = self.member_count() >= self.settings.max_members;
            if full || key == self.local.key || self.roster.get(key).is_some() {
                continue;
            }
            self.roster.insert(Member::new(now, record));
            self.roster.take_address(key);
            self.on_changed(key);
        }
        self.watch_soon(now);
        self.joining.done = !self.roster.live().is_empty();
        self.joining.welcomed = self.joining.done;
    }

    pub(super) fn schedule_join(&mut self, now: Time, delay: Duration) {
        let at = now + delay;
        self.joining.next = Some(at);
        self.timers.set(at, Timer::Join);
    }

    pub(super) fn on_join_due(&mut self, now: Time, at: Time) {
        if self.joining.next != Some(at) || self.joining.welcomed || self.local.phase != MembershipPhase::Member {
            return;
        }
        let seeds = self.joining.seeds.len();
        for _ in 0..seeds.min(SEEDS_AT_ONCE) {
            // Seeds are picked at random, to spread the load when many nodes join at once.
            let index = self.random.below(seeds);
            let seed = self.joining.seeds[index];
            self.send_join(seed, self.joining.number);
        }
        let wait = JOIN_AFTER * (1 << self.joining.attempts.min(4));
        self.joining.attempts += 1;
        let wait = self.random.jittered(wait);
        self.schedule_join(now, wait);
    }

    fn send_join(&mut self, seed: SocketAddr, number: u64) {
        let sections = [Section::Claim(self.own_claim(true)), Section::Introduce(number)];
        self.send_with(seed, Message::Join, &sections);
    }

    /// Answers a node that wants to join. Its record has already been handled.
    pub(super) fn on_join(&mut self, now: Time, from: SocketAddr, packet: &Packet) {
        let mut sections = vec![Section::Claim(self.own_claim(true)), Section::Observed(from)];
        sections.extend(packet.number_to_repeat().map(Section::Repeat));
        let members = self.roster.live();
        for _ in 0..WELCOME_RECORDS.min(members.len()) {
            let key = members[self.random.below(members.len())].key;
            sections.extend(self.claim_of(key, true).map(Section::Claim));
        }
        self.answer(from, Message::Welcome, &sections);
        self.complete_join(now);
    }

    /// Handles the welcome of a contacted node. If it is a seed, and this node is joining, requests the seed's view
    /// over the bulk channel.
    pub(super) fn on_welcome(&mut self, now: Time, packet: &Packet) {
        for section in &packet.sections {
            if let Section::Repeat(number) = section
                && let Some(has_answered) = self.joining.contacts.get_mut(number)
            {
                *has_answered = true;
            }
        }
        if self.is_welcome_of_seed(packet) {
            self.on_observed(packet);
            self.request_snapshot(now, packet.sender, true);
        }
    }

    /// Returns whether a packet is a seed's answer to this node's request to join. Only seeds know the number that it
    /// repeats.
    pub(super) fn is_welcome_of_seed(&self, packet: &Packet) -> bool {
        !self.joining.welcomed
            && packet.message == Message::Welcome
            && packet.sections.contains(&Section::Repeat(self.joining.number))
    }

    /// Emits [`Event::AddressMismatch`] if this node's packets reach the sender of `packet` from a different address
    /// than the advertised one. Called only for expected replies, because a hostile member could send any number of
    /// addresses.
    pub(super) fn on_observed(&mut self, packet: &Packet) {
        let own = self.local.record.gossip_address;
        let is_other = |observed: &SocketAddr| !is_same_place(*observed, own) && !own.ip().is_unspecified();
        let other = packet.observed_address().filter(is_other);
        if let Some(observed) = other.filter(|_| self.joining.observed != other) {
            self.joining.observed = other;
            self.out.event(Event::AddressMismatch { observed });
        }
    }

    pub(super) fn on_welcomed(&mut self, now: Time) {
        self.joining.welcomed = true;
        self.joining.complete_by = Some(now + COMPLETE_WITHIN);
        self.repair.on_joined(now);
        self.timers.set(now, Timer::Introduce);
        self.on_newcomers_changed(now);
    }

    /// Completes the join once all nodes that the seed knows have answered, or the timeout has expired.
    pub(super) fn on_newcomers_changed(&mut self, now: Time) {
        let is_complete = |by: Time| self.newcomers.are_done() || now >= by;
        if self.joining.complete_by.is_some_and(is_complete) {
            self.joining.complete_by = None;
            self.complete_join(now);
        }
    }

    pub(super) fn complete_join(&mut self, now: Time) {
        if !std::mem::replace(&mut self.joining.done, true) {
            self.repair.on_joined(now);
            self.out.event(Event::Joined);
        }
    }

    /// Tries to reach a failed member, and sometimes a seed that is not a member.
    pub(super) fn on_reconnect_due(&mut self, now: Time) {
        let hurried = self.partition.is_active() && !self.settings.is_plain();
        let interval = if hurried { RECONNECT_IN_PARTITION } else { self.settings.repair_interval };
        let wait = self.random.jittered(interval);
        self.timers.set(now + wait, Timer::Reconnect);
        if let Some(key) = self.choose_failed() {
            self.start_probe(now, key, Purpose::Reconnect);
        }
        let alone = self.roster.live().is_empty();
        if alone || self.random.chance(SEED_CHANCE) {
            self.contact_seed();
        }
    }

    fn contact_seed(&mut self) {
        if self.joining.seeds.is_empty() {
            return;
        }
        let seed = self.joining.seeds[self.random.below(self.joining.seeds.len())];
        if !self.roster.live().iter().any(|member| is_same_place(member.record.gossip_address, seed)) {
            self.send_join(seed, self.joining.number);
        }
    }

    fn choose_failed(&mut self) -> Option<NodeIdHash> {
        let departed = self.roster.departed();
        let start = if departed.is_empty() { 0 } else { self.random.below(departed.len()) };
        let (before, after) = departed.split_at(start);
        let mut candidates = after.iter().chain(before);
        candidates.find(|member| member.state == MemberState::Failed).map(|member| member.key)
    }

    /// Tries to reach another failed member, after a failed member has answered.
    pub(super) fn on_reconnected(&mut self, now: Time) {
        if let Some(key) = self.choose_failed().filter(|_| !self.settings.is_plain()) {
            self.start_probe(now, key, Purpose::Reconnect);
        }
    }
}

/// Maximum number of seeds that are kept.
pub const MAX_SEEDS: usize = 64;

/// Maximum number of pending merges.
const CONTACTS_MAX: usize = 64;

/// The number of seeds that are contacted in one attempt.
const SEEDS_AT_ONCE: usize = 2;

/// The number of missing seeds that a member contacts at once. A name may still list seeds that are gone.
const MISSING_SEEDS_AT_ONCE: usize = 8;

/// Time until the first retry. The delay doubles with each attempt, up to 16 times this value.
const JOIN_AFTER: Duration = Duration::from_millis(500);

/// How long a join may take after a seed has admitted this node. This is longer than the 1.5 s after which unanswered
/// introductions expire.
const COMPLETE_WITHIN: Duration = Duration::from_secs(2);

/// Maximum number of other members' records in a welcome.
const WELCOME_RECORDS: usize = 8;

/// Time between attempts to reach failed members during a partition. Determines how soon the end of the partition is
/// noticed.
const RECONNECT_IN_PARTITION: Duration = Duration::from_secs(1);

/// The probability that an attempt contacts a seed. With 5 s between attempts, each node contacts a seed every 30 s.
const SEED_CHANCE: f64 = 1.0 / 6.0;
