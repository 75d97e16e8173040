//! Handling of received packets.

use std::{net::SocketAddr, time::Duration};

use super::{
    MemberState, Membership, Time,
    datagram::is_loopback,
    hosts::Checks,
    leaving::MembershipPhase,
    namesakes::Postponed,
    roster::is_same_place,
    signing::answer_message,
    wire::{Claim, Message, Packet, Section},
};

impl Membership {
    /// Handles a payload that [`Authenticator::open`](crate::datagram::Authenticator::open) has returned.
    ///
    /// A malformed payload is counted, and has no other effect.
    pub fn handle_packet(&mut self, now: Time, from: SocketAddr, payload: &[u8]) {
        self.observe(now);
        if now.since(self.checks_since) >= Duration::from_secs(1) {
            self.checks = Checks::default();
            self.forwarded = Checks::default();
            self.checks_since = now;
        }
        let before = self.uncounted_checks();
        self.receive(now, from, payload, false);
        // Valid signatures of members already count for the members' hosts. The sender has caused all other checks.
        self.checks.add(from, self.uncounted_checks() - before);
    }

    /// Returns the number of signature checks that do not count for any host in this second.
    fn uncounted_checks(&self) -> usize {
        (self.out.checked - (self.checks.total() + self.forwarded.total()) as u64) as usize
    }

    /// Returns whether a host may cause further signature checks in this second.
    ///
    /// A member's valid signature counts for the member's host, not for the sender of the claim. Otherwise, a hostile
    /// member could use up the checks of honest members, because they forward its claims.
    pub(super) fn may_cause_checks(&self, address: SocketAddr) -> bool {
        self.is_within_limit(&self.checks, address)
    }

    /// Returns whether a host may forward further signed claims about other members in this second.
    ///
    /// Invalid signatures in such claims have a limit of their own, because an honest node may forward them: a hostile
    /// node can introduce itself to the sender and to the receiver with different keys. The sender must still be able
    /// to refute suspicions.
    pub(super) fn may_forward(&self, address: SocketAddr) -> bool {
        self.is_within_limit(&self.forwarded, address)
    }

    /// Returns whether `checks` leaves room for another check of a host.
    ///
    /// An IPv6 network counts as one host. Only half of its checks are available to addresses that have already caused
    /// several, so that a single address cannot keep new nodes of its network from joining.
    fn is_within_limit(&self, checks: &Checks, address: SocketAddr) -> bool {
        // A hostile member must not use up the checks of others on its host, or in its IPv6 network.
        let is_member = || self.roster.at_address(address).is_some_and(|member| member.state.is_member());
        let is_heavy = checks.of_ipv6(address) >= CHECKS_PER_NODE;
        let max = if is_heavy { CHECKS_PER_SECOND_MAX / 2 } else { CHECKS_PER_SECOND_MAX };
        is_loopback(address)
            || checks.by_host.fits(address, 1, max)
            || checks.of(address) < CHECKS_PER_NODE && is_member()
    }

    /// Handles a packet. `is_checked` is true if the packet was postponed until this node had
    /// [checked](Self::check_owner) whether another node with the sender's name is still running.
    pub(super) fn receive(&mut self, now: Time, from: SocketAddr, payload: &[u8], is_checked: bool) {
        let Ok(mut packet) = Packet::decode(payload) else {
            self.out.counters.malformed += 1;
            return;
        };
        if self.local.phase == MembershipPhase::Left {
            return;
        }
        if !self.may_cause_checks(from) {
            self.out.counters.over_limit += 1;
            if matches!(packet.message, Message::Relayed { .. }) {
                return;
            }
            // Ignore all signatures, but still answer pings, because a whole IPv6 network counts as one host.
            packet.sections.clear();
        }
        if packet.sender == self.local.key {
            return self.on_namesake(now, from, &packet);
        }
        self.last_received = now;
        self.newcomers.source = self.roster.at_address(from).map(|member| member.key);
        if self.is_welcome_of_seed(&packet)
            && let Some((_, record)) = packet.introduction()
        {
            // A hostile node may have taken the seed's name before the seed could answer.
            self.remove_impostor(now, packet.sender, |known| known.public_key == record.public_key);
        }
        let introduced =
            if self.is_from_former_run(&packet) { Some(false) } else { self.on_introduction(now, from, &packet) };
        if introduced == Some(false) {
            let postponed = || Postponed::Packet { from, payload: payload.to_vec() };
            let introduction = packet.introduction().filter(|_| !is_checked);
            if !introduction.is_some_and(|(_, record)| self.check_owner(now, record, postponed())) {
                self.send_known_run(from, &packet);
            }
            return;
        }
        let claims = packet.sections.iter().filter_map(|section| match section {
            Section::Claim(claim) if introduced.is_none() || claim.key != packet.sender => Some(claim.clone()),
            _ => None,
        });
        let (direct, forwarded): (Vec<_>, Vec<_>) =
            claims.partition(|claim| claim.key == packet.sender || claim.key == self.local.key);
        self.apply_all(now, direct, true);
        self.apply_forwarded(now, from, forwarded);
        // Send this node's record if the sender asks for it. After a `Join`, the `Welcome` contains the record.
        if let Some(number) = packet.number_to_repeat().filter(|_| packet.message != Message::Join) {
            let sections = [Section::Claim(self.own_claim(true)), Section::Repeat(number)];
            self.send_bare(from, Message::Gossip, &sections);
        }
        // Only a packet from the sender's address proves that the sender is reachable, because any member can use its
        // name.
        if self.roster.get(packet.sender).is_some_and(|member| is_same_place(member.record.gossip_address, from)) {
            self.on_received_from(now, packet.sender);
        }
        self.on_load(now, from, &packet);
        self.on_message(now, from, &packet);
    }

    /// Merges claims about third nodes, within the limit of [`may_forward`](Self::may_forward).
    fn apply_forwarded(&mut self, now: Time, from: SocketAddr, mut claims: Vec<Claim>) {
        if !claims.is_empty() && !self.may_forward(from) {
            self.out.counters.over_limit += 1;
            // Signatures of unknown nodes are not checked before these nodes introduce themselves.
            claims.retain(|claim| !claim.is_signed() || self.roster.get(claim.key).is_none());
        }
        let before = self.uncounted_checks();
        self.apply_all(now, claims, true);
        self.forwarded.add(from, self.uncounted_checks() - before);
    }

    /// Handles the sender's claim about itself, if the sender has proved that it receives packets at the gossip address
    /// in its record. Either the packet comes from that address, which the authenticator has verified, or it repeats a
    /// number that was sent there.
    ///
    /// Returns whether the sender is a member now, or `None` if the packet has no such claim.
    fn on_introduction(&mut self, now: Time, from: SocketAddr, packet: &Packet) -> Option<bool> {
        let (claim, record) = packet.introduction()?;
        let place = (packet.sender, record.gossip_address);
        let is_answer = |section: &Section| match section {
            Section::Repeat(number) => self.newcomers.is_answer(record.gossip_address, *number),
            _ => false,
        };
        if !is_same_place(from, record.gossip_address) && !packet.sections.iter().any(is_answer) {
            return None;
        }
        // Tell other nodes about the sender if it is new. A node that asks for this node's record, other than by a
        // `Join`, is already a member that they know.
        let is_news = packet.number_to_repeat().is_none() || packet.message == Message::Join;
        let spread = self.newcomers.on_answer(place).unwrap_or(is_news);
        Some(self.admit(now, claim, spread))
    }

    fn on_message(&mut self, now: Time, from: SocketAddr, packet: &Packet) {
        let sender = packet.sender;
        match packet.message {
            Message::Ping { nonce, digest } => {
                let mut sections = self.about_sender(from, packet);
                let signature = packet.number_to_sign().map(|number| self.local.signer.sign(&answer_message(number)));
                sections.extend(signature.map(Section::Proof));
                sections.extend(self.missed_refutation(packet).map(Section::Claim));
                let ack = Message::Ack { nonce, digest: self.digest() };
                self.answer(from, ack, &sections);
                self.on_digest(now, sender, digest);
            }
            Message::Ack { nonce, digest } => {
                self.on_ack(now, nonce, packet);
                self.on_digest(now, sender, digest);
            }
            Message::Request { number, target, address } => self.on_request(now, from, number, target, address),
            Message::Nack { number } => self.on_nack(number),
            Message::Relayed { number, signature } => self.on_relayed(now, number, &signature),
            Message::Gossip => {}
            Message::Join => self.on_join(now, from, packet),
            Message::Welcome => self.on_welcome(now, packet),
        }
    }

    /// Returns sections that tell the sender of a packet that this node does not know it, or does not consider it
    /// alive. If the packet came from a different address than the sender advertises, the sections also contain that
    /// address: the sender probably cannot be reached at the advertised one.
    fn about_sender(&self, from: SocketAddr, packet: &Packet) -> Vec<Section> {
        let known = self.roster.get(packet.sender).filter(|member| member.record.generation >= packet.generation);
        let Some(member) = known else { return vec![Section::Introduce(0)] };
        if member.state == MemberState::Alive || self.is_private(packet.sender) {
            return Vec::new();
        }
        let has_moved = !is_same_place(from, member.record.gossip_address);
        let claim = self.claim_of(packet.sender, false).map(Section::Claim);
        claim.into_iter().chain(has_moved.then_some(Section::Observed(from))).collect()
    }

    /// Returns this node's claim about itself if a packet contains an outdated suspicion of this node, because its
    /// sender has missed the refutation.
    fn missed_refutation(&self, packet: &Packet) -> Option<Claim> {
        let own = self.own_claim(false);
        let is_outdated = |section: &Section| match section {
            Section::Claim(claim) => {
                claim.key == own.key && claim.status.state != MemberState::Alive && claim.status < own.status
            }
            _ => false,
        };
        packet.sections.iter().any(is_outdated).then_some(own)
    }

    /// Returns whether this node knows a later process of the sender, so that the packet is outdated.
    fn is_from_former_run(&self, packet: &Packet) -> bool {
        self.roster.get(packet.sender).is_some_and(|member| packet.generation < member.record.generation)
    }

    /// Tells the sender of a packet that another process uses its name, if the packet expects a reply. The sender then
    /// takes a later generation, or waits until the other process has ended.
    ///
    /// This is necessary if the clock was set back before a node restarted, or if two nodes have the same name.
    fn send_known_run(&mut self, from: SocketAddr, packet: &Packet) {
        let expects_answer = packet.number_to_repeat().is_some()
            || matches!(packet.message, Message::Ping { .. } | Message::Request { .. });
        if let Some(claim) = self.claim_of(packet.sender, true).filter(|_| expects_answer) {
            self.answer(from, Message::Gossip, &[Section::Claim(claim)]);
        }
    }

    /// Handles a packet whose sender has this node's name: a reflected packet of this node, or a packet from another
    /// process with the same name.
    fn on_namesake(&mut self, now: Time, from: SocketAddr, packet: &Packet) {
        if is_same_place(from, self.local.record.gossip_address) {
            return;
        }
        for section in &packet.sections {
            if let Section::Claim(claim) = section
                && claim.key == self.local.key
            {
                self.on_claim_about_self(now, claim);
            }
        }
        self.send_known_run(from, packet);
    }
}

/// The number of signature checks per second that a node needs: enough for five refutations and a new record. A member
/// can cause them even if its host has used up its own.
const CHECKS_PER_NODE: usize = 8;

/// The maximum number of signature checks that one host can cause per second, and of invalid signatures that it can
/// forward. Each limit takes 7% of a core. 256 nodes that start together on one host cause about 512 checks.
const CHECKS_PER_SECOND_MAX: usize = 1000;
