//! Merging the claims of other nodes into the view.

use std::{cmp::Ordering, sync::Arc, time::Duration};

use super::{
    Event, MemberState, Membership, NodeIdHash, Record, Time,
    namesakes::Postponed,
    node::{GENERATION_MAX, Status},
    roster::{Member, is_same_place},
    signing::status_message,
    suspicion::Suspicion,
    wire::Claim,
};

impl Membership {
    /// Merges a claim into the view. `spread` is false for claims from the bulk channel, which are not gossiped any
    /// further, because most nodes know them.
    ///
    /// Any member may claim that another one does not answer. All other claims need the signature of the node that they
    /// are about.
    pub(super) fn apply(&mut self, now: Time, claim: Claim, spread: bool) {
        if claim.status.generation > GENERATION_MAX {
            self.out.counters.refused += 1;
            return;
        }
        if claim.key == self.local.key {
            return self.on_claim_about_self(now, &claim);
        }
        let Some(member) = self.roster.get(claim.key) else { return self.on_unverified_claim(now, &claim, spread) };
        if let Some(record) = &claim.record {
            if record.public_key != member.record.public_key {
                return self.on_unverified_claim(now, &claim, spread);
            }
            // The name and the certificate of a process never change. A new address must be verified first.
            if record.id != member.record.id
                || record.certificate != member.record.certificate
                || !is_same_place(record.gossip_address, member.record.gossip_address)
            {
                self.out.counters.refused += 1;
                return;
            }
        }
        if claim.is_signed() && !self.may_cause_checks(member.record.gossip_address) {
            self.out.counters.over_limit += 1;
            return;
        }
        match claim.status.generation.cmp(&member.record.generation) {
            Ordering::Less => return,
            Ordering::Equal => self.merge_record(now, &claim, spread),
            Ordering::Greater => {
                let Some(record) = &claim.record else { return self.want(now, claim.key) };
                if self.has_lost_address(member) {
                    // Another node has taken over the member's address, so the member has to prove that it receives
                    // packets there again.
                    return self.on_unverified_claim(now, &claim, spread);
                }
                if !member.state.is_member() && !self.has_room(record) {
                    self.out.counters.over_limit += 1;
                    return;
                }
                if !self.check_signature(record) {
                    return;
                }
                self.on_new_run(now, record.clone(), spread);
            }
        }
        self.merge_status(now, claim, spread);
    }

    /// Handles a claim about a node that has to introduce itself first: an unknown node, a known node that has
    /// restarted, or a node whose address another one has taken over.
    fn on_unverified_claim(&mut self, now: Time, claim: &Claim, spread: bool) {
        if !claim.status.state.is_member() {
            return;
        }
        let Some(record) = &claim.record else { return self.want(now, claim.key) };
        self.check_departed(record);
        match self.roster.get(claim.key) {
            Some(member) if !may_follow(now, member, record) => {
                let postponed = || Postponed::Record { record: Box::new(record.clone()), spread };
                if record.generation > member.record.generation && self.check_owner(now, record, postponed()) {
                    // The check is faster if the node proves that it is on the owner's host.
                    self.introduce_soon(now, record, spread);
                }
            }
            None if !self.has_room(record) => self.out.counters.over_limit += 1,
            Some(_) | None => self.introduce_soon(now, record, spread),
        }
    }

    /// Admits a node that has introduced itself, and has proved that it receives packets at the gossip address in its
    /// record. Returns whether it is a member now.
    pub(super) fn admit(&mut self, now: Time, claim: &Claim, spread: bool) -> bool {
        let Some(record) = &claim.record else { return false };
        let known = self.roster.get(claim.key);
        if let Some(member) = known.filter(|member| member.record.public_key == record.public_key) {
            // The sender has proved that it uses the address in `record`. But `record` may be a forged copy of the
            // member's record with another address.
            let is_at_address = is_same_place(record.gossip_address, member.record.gossip_address);
            if is_at_address && claim.status > member.status() && self.has_lost_address(member) {
                // Another node had taken over the address of this member, which now uses the address again.
                if self.is_address_new(now, record) {
                    return false;
                }
                self.replace_former_owner(now, record, spread);
            }
            self.apply(now, claim.clone(), spread);
            return true;
        }
        let is_refused = record.generation > GENERATION_MAX
            || claim.status.state != MemberState::Alive
            || known.map_or_else(|| self.is_name_taken(now, record), |member| !may_follow(now, member, record));
        if is_refused {
            self.out.counters.refused += 1;
            self.on_refused(now, claim.key, record, spread);
            return false;
        }
        let is_known = known.is_some();
        let was_live = known.is_some_and(|member| member.state.is_member());
        if !was_live && !self.has_room(record) || self.is_address_new(now, record) {
            self.out.counters.over_limit += 1;
            return false;
        }
        if !self.check_signature(record) {
            return false;
        }
        if is_known {
            self.on_new_run(now, record.clone(), spread);
        } else {
            self.on_new_member(now, record.clone(), spread);
        }
        self.merge_status(now, claim.clone(), spread);
        true
    }

    /// Handles a node whose record was refused, although the node has proved that it uses the address in the record. If
    /// the view contains an earlier process with the same name and address, that process must have ended, and is marked
    /// as failed. If the name is reserved for another node that has not answered yet, the other node is contacted.
    fn on_refused(&mut self, now: Time, key: NodeIdHash, record: &Record, spread: bool) {
        let has_ended = |known: &Member| {
            known.state.is_member()
                && record.generation > known.record.generation
                && is_same_place(record.gossip_address, known.record.gossip_address)
        };
        if self.roster.get(key).is_some_and(has_ended) && self.check_signature(record) {
            self.remove_failed(now, key, spread);
        }
        self.contact_owner(now, record);
    }

    /// Returns whether the view has room for another live member.
    fn has_room(&self, record: &Record) -> bool {
        self.roster.has_room(record, self.settings.max_members.saturating_sub(self.member_count()))
    }

    /// Returns whether a node has joined or left at this address a moment ago. The next node then has to wait, so that
    /// one process cannot pose as thousands of nodes in turn.
    fn is_address_new(&self, now: Time, record: &Record) -> bool {
        let before = self.roster.at_address(record.gossip_address);
        before.is_some_and(|before| {
            matches!(before.state, MemberState::Alive | MemberState::Left) && now.since(before.since) < NEXT_RUN_AFTER
        })
    }

    /// Returns whether another live node has taken over a member's address.
    pub(super) fn has_lost_address(&self, member: &Member) -> bool {
        let owner = self.roster.at_address(member.record.gossip_address);
        owner.is_some_and(|owner| owner.key != member.key && owner.state.is_member())
    }

    pub(super) fn check_signature(&mut self, record: &Record) -> bool {
        // All records of a process have the same certificate, so it is checked only once.
        let is_same_run = |member: &Member| member.record.public_key == record.public_key;
        let is_known = self.roster.get(record.id.to_hash()).is_some_and(is_same_run);
        let is_certified = record.certificate.is_none() || is_known;
        self.out.checked += 1 + u64::from(!is_certified);
        let is_signed = record.is_signed() && (is_certified || record.is_certified());
        self.out.counters.refused += u64::from(!is_signed);
        self.out.forged += u64::from(!is_signed);
        self.checks.add(record.gossip_address, usize::from(is_signed && is_known));
        is_signed
    }

    fn on_new_member(&mut self, now: Time, record: Record, spread: bool) {
        let key = record.id.to_hash();
        let record = Arc::new(record);
        self.repair.wanted.remove(key);
        self.newcomers.on_admitted(key);
        self.roster.insert(Member::new(now, Arc::clone(&record)));
        self.on_joined(now, record, spread);
        self.on_newcomers_changed(now);
    }

    /// Replaces the record of a node with one of a later generation. If the public key has changed, the node has
    /// restarted. Otherwise, its process has only changed its generation.
    fn on_new_run(&mut self, now: Time, record: Record, spread: bool) {
        let key = record.id.to_hash();
        let Some(member) = self.roster.get(key) else { return };
        let former = Arc::clone(&member.record);
        let was = member.state;
        let record = Arc::new(record);
        self.repair.wanted.remove(key);
        self.suspicions.remove(&key);
        // The heartbeats and pending probes of the former process do not apply to the new one.
        self.drop_probes(now, key);
        let heartbeats = self.settings.heartbeats(now);
        if let Some(target) = self.monitors.get_mut(key) {
            target.heartbeats = heartbeats;
        }
        self.roster.leave_address(&former);
        let is_same_node = former.public_key == record.public_key
            || former.identity_key().is_some() && former.identity_key() == record.identity_key();
        self.roster.update(key, |member| {
            if !is_same_node {
                member.joined = now;
            }
            member.record = Arc::clone(&record);
            member.incarnation = 0;
            member.proof = None;
            member.state = MemberState::Alive;
            member.since = now;
        });
        if !was.is_member() || former.public_key != record.public_key {
            if was.is_member() {
                self.out.event(Event::NodeFailed(former));
            }
            return self.on_joined(now, record, spread);
        }
        self.roster.take_address(key);
        if was == MemberState::Suspect {
            self.on_recovered(now, key, Arc::clone(&record));
        }
        self.out.event(Event::NodeUpdated(record));
        if spread {
            self.spread(now, key, true);
        }
    }

    fn on_joined(&mut self, now: Time, record: Arc<Record>, spread: bool) {
        let key = record.id.to_hash();
        self.out.event(Event::NodeJoined(Arc::clone(&record)));
        self.on_changed(key);
        self.replace_former_owner(now, &record, spread);
        self.watch_soon(now);
        self.on_returned(key);
        if spread {
            self.spread(now, key, true);
        }
    }

    /// Marks the former owner of a new member's address as failed. Only one process can receive packets at an address,
    /// and the new member has just proved that it does.
    fn replace_former_owner(&mut self, now: Time, record: &Record, spread: bool) {
        if self.settings.is_plain() || record.gossip_address.ip().is_unspecified() {
            return;
        }
        if let Some(former) = self.roster.take_address(record.id.to_hash()) {
            self.remove_failed(now, former, spread);
        }
    }

    /// Replaces the record of a known node with a newer version.
    fn merge_record(&mut self, now: Time, claim: &Claim, spread: bool) {
        let Some(member) = self.roster.get(claim.key) else { return };
        let version = claim.record.as_ref().map_or(claim.version, Record::signed_version);
        if version <= member.record.version {
            return;
        }
        let Some(record) = claim.record.as_ref().filter(|record| record.omitted.is_none()) else {
            return self.want(now, claim.key);
        };
        let is_live = member.state.is_member();
        if !self.roster.has_room_for_tags(record, member.record.tags.encoded_len()) {
            self.out.counters.over_limit += 1;
            return;
        }
        if !self.check_signature(record) {
            return;
        }
        let record = Arc::new(record.clone());
        self.repair.wanted.remove(claim.key);
        self.roster.update(claim.key, |member| member.record = Arc::clone(&record));
        if is_live {
            self.out.event(Event::NodeUpdated(record));
            if spread {
                self.spread(now, claim.key, true);
            }
        }
    }

    /// Merges the claimed status of a known node with its current status. Both have the same generation.
    fn merge_status(&mut self, now: Time, mut claim: Claim, spread: bool) {
        let Some(member) = self.roster.get(claim.key) else { return };
        let current = member.status();
        if current.state == MemberState::Left {
            // A node that has left can only return by a restart, with a new generation.
            return;
        }
        let returns = !current.state.is_member() && claim.status.state.is_member() && claim.status > current;
        if returns && !self.has_room(&member.record) {
            self.out.counters.over_limit += 1;
            return;
        }
        let is_later = claim.status.incarnation > current.incarnation;
        if claim.status > current && (is_later || claim.status.state == MemberState::Left) {
            self.out.checked += u64::from(claim.proof.is_some());
            if is_signed_by(member, &claim) {
                self.checks.add(member.record.gossip_address, 1);
                let proof = claim.proof.map(Box::new);
                self.roster.update(claim.key, |member| {
                    member.incarnation = claim.status.incarnation;
                    member.proof = proof;
                });
            } else if claim.proof.is_some() || matches!(claim.status.state, MemberState::Alive | MemberState::Left) {
                self.out.counters.refused += 1;
                self.out.forged += u64::from(claim.proof.is_some());
                return;
            } else {
                // The accuser has not proved the later incarnation, and may have invented it. Use the known one
                // instead.
                claim.status.incarnation = current.incarnation;
            }
        }
        self.apply_status(now, current, &claim, spread);
    }

    /// Applies the status in a claim. The caller has checked the signature, if the claim needs one.
    fn apply_status(&mut self, now: Time, current: Status, claim: &Claim, spread: bool) {
        let said = claim.status;
        if current == said && said.state == MemberState::Suspect {
            return self.on_confirmed(now, claim);
        }
        if said <= current {
            return;
        }
        match (current.state, said.state) {
            (MemberState::Left, _) => {}
            (_, MemberState::Left) => self.on_left(now, claim, spread),
            (_, MemberState::Alive) => self.on_refuted(now, claim, spread),
            (MemberState::Alive | MemberState::Suspect, MemberState::Suspect) => self.on_suspect(now, claim),
            (MemberState::Failed, MemberState::Suspect) => {
                self.on_refuted(now, claim, spread);
                self.on_suspect(now, claim);
            }
            (MemberState::Alive | MemberState::Suspect, MemberState::Failed) if self.settings.is_plain() => {
                self.fail(now, claim.key, true);
            }
            // Do not declare the suspect failed at once: the sender or this node may have been paused, and may not have
            // read a refutation yet. Instead, reduce the timeout of this node's own suspicion to the minimum.
            (MemberState::Suspect, MemberState::Failed) if said.incarnation == current.incarnation => {
                self.on_declared_failed(now, claim.key);
            }
            (MemberState::Alive | MemberState::Suspect, MemberState::Failed) => self.on_suspect(now, claim),
            // Only the incarnation has changed.
            (MemberState::Failed, MemberState::Failed) => {}
        }
    }

    /// Suspects a member, because another node suspects it or has declared it failed.
    fn on_suspect(&mut self, now: Time, claim: &Claim) {
        let declared_failed = claim.status.state == MemberState::Failed;
        let suspicion = Suspicion { declared_failed, ..Suspicion::new(now, claim.accusers, claim.phi) };
        self.suspect(now, claim.key, claim.status.incarnation, suspicion);
    }

    fn on_refuted(&mut self, now: Time, claim: &Claim, spread: bool) {
        let Some(member) = self.roster.get(claim.key) else { return };
        if self.has_lost_address(member) {
            // Another node has taken over the member's address, so the member has to introduce itself again.
            return;
        }
        let was = member.state;
        let record = Arc::clone(&member.record);
        self.suspicions.remove(&claim.key);
        self.roster.update(claim.key, |member| {
            member.state = MemberState::Alive;
            if was != MemberState::Alive {
                member.since = now;
            }
        });
        if spread {
            self.spread(now, claim.key, false);
        }
        if was != MemberState::Alive {
            self.on_recovered(now, claim.key, record);
        }
    }

    /// Handles the return of a suspected or failed node.
    pub(super) fn on_recovered(&mut self, now: Time, key: NodeIdHash, record: Arc<Record>) {
        self.drop_probes(now, key);
        if let Some(target) = self.monitors.get_mut(key) {
            target.heartbeats.restart(now);
        }
        self.out.event(Event::NodeRecovered(record));
        self.on_changed(key);
        self.watch_soon(now);
        self.on_returned(key);
    }

    fn on_left(&mut self, now: Time, claim: &Claim, spread: bool) {
        let Some(member) = self.roster.get(claim.key) else { return };
        let record = Arc::clone(&member.record);
        let was_live = member.state.is_member();
        self.suspicions.remove(&claim.key);
        self.roster.update(claim.key, |member| (member.state, member.since) = (MemberState::Left, now));
        self.on_changed(claim.key);
        self.on_returned(claim.key);
        if was_live {
            self.out.event(Event::NodeLeft(record));
            if spread {
                self.spread(now, claim.key, false);
            }
        }
        // Only now, because this may forget the node.
        self.trim_departed();
    }

    /// Records that the view has changed. This node may now have to monitor other nodes.
    pub(super) fn on_changed(&mut self, key: NodeIdHash) {
        self.out.version += 1;
        let rings = if self.settings.is_plain() { 0 } else { self.settings.monitors };
        self.monitors.on_change(self.local.key, key, rings);
    }
}

/// Returns whether the process in `record` may replace the known process of a node. It needs a later generation. If the
/// known process is still a member, the new one also needs the same address, which proves that the known one has ended.
/// While the name is reserved, it needs the same identity key, too.
pub(super) fn may_follow(now: Time, member: &Member, record: &Record) -> bool {
    // Different names can have the same hash. The name of a departed node must not block another one.
    (record.id == member.record.id || !member.state.is_member())
        && (record.has_identity_of(&member.record) || !member.is_reserved(now))
        && record.generation > member.record.generation
        && (!member.state.is_member() || is_same_place(record.gossip_address, member.record.gossip_address))
}

/// Returns whether the node itself has signed the incarnation in a claim. If the claim says that the node has left, the
/// signature must also cover the departure.
fn is_signed_by(member: &Member, claim: &Claim) -> bool {
    let Some(proof) = &claim.proof else { return false };
    let Status { generation, incarnation, state } = claim.status;
    let message = status_message(member.key, generation, incarnation, state == MemberState::Left);
    member.record.public_key.has_signed(&message, proof)
}

/// Minimum time between the joins of two nodes at the same address.
const NEXT_RUN_AFTER: Duration = Duration::from_millis(250);
