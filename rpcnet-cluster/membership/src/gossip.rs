//! Spreading updates by gossip.

use std::{net::SocketAddr, time::Duration};

use super::{
    MemberState, Membership, NodeIdHash, Time, Transmit,
    rumors::{Rumors, sends_max},
    timers::Timer,
    wire::{Claim, Message, PacketWriter, Section},
};

/// Pending updates, and when to send them.
#[derive(Debug, Default)]
pub(crate) struct Gossip {
    pub(super) rumors: Rumors,
    pub(super) next: Option<Time>,
    last: Time,
}

impl Membership {
    /// Sends an update about a node to other nodes within milliseconds.
    pub(super) fn spread(&mut self, now: Time, node: NodeIdHash, with_record: bool) {
        self.gossip.rumors.spread(node, with_record);
        self.gossip_soon(now);
    }

    /// Gossips a minor update about a node, such as a further confirmation of a suspicion. Minor updates are sent less
    /// often.
    pub(super) fn spread_minor(&mut self, now: Time, node: NodeIdHash) {
        let sends_max = self.sends_max();
        self.gossip.rumors.spread_minor(node, sends_max);
        self.gossip_soon(now);
    }

    /// Returns how many times each update is sent. The number is higher if many packets are lost.
    fn sends_max(&self) -> u16 {
        let arriving = if self.settings.is_plain() { 1.0 } else { self.trips.share_arriving() };
        sends_max(self.settings.gossip_repeat_multiplier / arriving, self.member_count())
    }

    fn gossip_soon(&mut self, now: Time) {
        let delay = if self.settings.is_plain() {
            self.settings.gossip_interval
        } else {
            // The random delay combines updates that arrive at about the same time, and keeps nodes from sending
            // simultaneously.
            (self.gossip.last + ROUND_MIN).since(now) + self.random.up_to(ROUND_MIN / 2)
        };
        self.schedule_gossip(now, delay);
    }

    pub(super) fn schedule_gossip(&mut self, now: Time, delay: Duration) {
        let at = now + delay;
        if self.gossip.rumors.is_empty() || self.gossip.next.is_some_and(|next| next <= at) {
            return;
        }
        self.gossip.next = Some(at);
        self.timers.set(at, Timer::Gossip);
    }

    pub(super) fn on_gossip_due(&mut self, now: Time, at: Time) {
        if self.gossip.next != Some(at) {
            return;
        }
        self.gossip.next = None;
        self.gossip.last = now;
        for to in self.choose_targets() {
            if !self.gossip.rumors.is_empty() {
                self.send_with(to, Message::Gossip, &[]);
            }
        }
        // Shorten the pause while the updates do not fit into one packet, or some have not been sent at all.
        let hurry = self.gossip.rumors.has_unsent() || self.gossip.rumors.len() > CROWDED;
        let pause = if hurry && !self.settings.is_plain() { ROUND_MIN } else { self.settings.gossip_interval };
        self.schedule_gossip(now, pause);
    }

    /// Picks random members. Suspected members are picked only if there are hardly any others: most suspects are
    /// unreachable, and reachable ones learn of the suspicion from probes.
    fn choose_targets(&mut self) -> Vec<SocketAddr> {
        let members = self.roster.live();
        let count = self.settings.gossip_fanout.min(members.len());
        let mut chosen = Vec::with_capacity(count);
        for attempt in 0..10 * count {
            let member = &members[self.random.below(members.len())];
            let address = member.record.gossip_address;
            let suits = member.state == MemberState::Alive || attempt >= 6 * count;
            if suits && chosen.len() < count && !chosen.contains(&address) {
                chosen.push(address);
            }
        }
        chosen
    }

    /// Sends a message with `sections` and as many updates as fit.
    pub(super) fn send_with(&mut self, to: SocketAddr, message: Message, sections: &[Section]) {
        let told = self.write(to, message, sections, NEWS_TRIED_MAX);
        if !told.is_empty() {
            let sends_max = self.sends_max();
            self.gossip.rumors.sent(&told, sends_max);
        }
    }

    /// Sends a message that another node has caused, such as a reply. Each update is sent a limited number of times,
    /// but updates in such messages do not count. Otherwise, a node that sends many requests could use up this number,
    /// and other nodes would miss the updates.
    pub(super) fn answer(&mut self, to: SocketAddr, message: Message, sections: &[Section]) {
        self.write(to, message, sections, NEWS_TRIED_MAX);
    }

    /// Sends a message without updates. This keeps introductions small, because a starting cluster sends one for each
    /// pair of nodes.
    pub(super) fn send_bare(&mut self, to: SocketAddr, message: Message, sections: &[Section]) {
        self.write(to, message, sections, 0);
    }

    /// Queues a packet. Returns the nodes whose updates it contains in addition to `sections`.
    fn write(&mut self, to: SocketAddr, message: Message, sections: &[Section], news_max: usize) -> Vec<NodeIdHash> {
        let record = &self.local.record;
        let bytes_max = self.settings.max_plaintext_bytes();
        let mut writer = PacketWriter::new(self.local.key, record.generation, message, bytes_max);
        for section in sections {
            writer.add(section);
        }
        let is_own_record = |section: &Section| match section {
            Section::Claim(claim) => claim.key == self.local.key && claim.record.is_some(),
            _ => false,
        };
        if (matches!(message, Message::Ping { .. } | Message::Ack { .. }) || sections.iter().any(is_own_record))
            && let Some(load) = self.load_section(to)
        {
            writer.add(&load);
        }
        let mut told = Vec::new();
        for (node, with_record) in self.gossip.rumors.urgent_first().take(news_max) {
            if writer.is_full() {
                break;
            }
            let Some(claim) = self.claim_of(node, with_record) else { continue };
            if writer.add(&Section::Claim(claim)) {
                told.push(node);
            }
        }
        self.out.transmits.push_back(Transmit { to, plaintext: writer.finish() });
        told
    }

    /// Returns this node's claim about a node, possibly itself, in a form that fits into a datagram.
    pub(super) fn claim_of(&self, node: NodeIdHash, with_record: bool) -> Option<Claim> {
        if node == self.local.key {
            return Some(self.own_claim(with_record));
        }
        let member = self.roster.get(node)?;
        let mut claim = Claim::bare(node, member.status(), member.record.version);
        if let Some(suspicion) = self.suspicions.get(&node) {
            claim.phi = suspicion.phi;
            claim.accusers = suspicion.accusers;
        }
        if self.is_private(node) {
            claim.status.state = MemberState::Alive;
        }
        // Claims that a node is suspected or has failed need no signature.
        if matches!(claim.status.state, MemberState::Alive | MemberState::Left) {
            claim.proof = member.proof.as_deref().copied();
        }
        claim.record = with_record.then(|| member.record.abridged());
        Some(claim)
    }
}

/// Minimum time between two rounds of gossip.
const ROUND_MIN: Duration = Duration::from_millis(40);

/// The number of pending updates above which the pause between rounds of gossip is shorter, because the updates do not
/// fit into one datagram.
const CROWDED: usize = 40;

/// The maximum number of updates to consider for one datagram. This limits the search if many of them are too large to
/// fit.
const NEWS_TRIED_MAX: usize = 64;
