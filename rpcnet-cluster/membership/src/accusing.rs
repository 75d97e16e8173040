//! Suspicions: raising, confirming and refuting them, and declaring nodes failed.

use std::{sync::Arc, time::Duration};

use super::{
    Event, MemberState, Membership, NodeIdHash, Record, Time,
    leaving::MembershipPhase,
    node::{GENERATION_MAX, INCARNATION_MAX, Status, may_take_generation},
    probing::Purpose,
    roster::{contribution_of, is_same_place},
    suspicion::Suspicion,
    timers::Timer,
    wire::{Accusers, Claim, Message, Section},
};

impl Membership {
    /// Handles the failure of a probe that this node has sent.
    ///
    /// If this node has received nothing since the probe began, the fault may be its own. The suspicion is then
    /// `private`: it is not gossiped, and is dropped as soon as the suspect answers.
    pub(super) fn accuse(&mut self, now: Time, key: NodeIdHash, phi: f64, private: bool) {
        let Some(member) = self.roster.get(key) else { return };
        match member.state {
            MemberState::Alive => {
                self.out.counters.accusations += 1;
                let incarnation = member.incarnation;
                let suspicion = Suspicion::new(now, Accusers::one(self.local.key), phi as f32);
                let suspicion = Suspicion { private, ..suspicion };
                self.suspect(now, key, incarnation, suspicion);
            }
            MemberState::Suspect => self.confirm(now, key, private),
            MemberState::Failed | MemberState::Left => {}
        }
    }

    fn confirm(&mut self, now: Time, key: NodeIdHash, private: bool) {
        let own = Accusers::one(self.local.key);
        let Some(suspicion) = self.suspicions.get_mut(&key).filter(|_| !private) else { return };
        let was_private = std::mem::take(&mut suspicion.private);
        if suspicion.accusers.merge(&own) || was_private {
            self.out.counters.accusations += 1;
            self.shorten_suspicion(now, key);
        }
    }

    /// Confirms this node's suspicion of a member, because other nodes also suspect it according to `claim`.
    pub(super) fn on_confirmed(&mut self, now: Time, claim: &Claim) {
        let Some(suspicion) = self.suspicions.get_mut(&claim.key) else { return };
        let was_private = std::mem::take(&mut suspicion.private);
        if suspicion.accusers.merge(&claim.accusers) || was_private {
            let missing = (self.settings.confirmations + 1).saturating_sub(suspicion.accusers.as_slice().len());
            self.shorten_suspicion(now, claim.key);
            self.verify_suspicion(now, claim.key, missing as f64);
        }
    }

    /// Shortens the timeout of a suspicion after a further confirmation.
    fn shorten_suspicion(&mut self, now: Time, key: NodeIdHash) {
        if self.settings.is_plain() {
            return;
        }
        self.update_deadline(now, key);
        self.spread_minor(now, key);
    }

    /// Reduces the timeout of a suspicion to the minimum, because another node has declared the suspect failed.
    pub(super) fn on_declared_failed(&mut self, now: Time, key: NodeIdHash) {
        let Some(suspicion) = self.suspicions.get_mut(&key) else { return };
        suspicion.declared_failed = true;
        suspicion.private = false;
        self.update_deadline(now, key);
    }

    /// Starts a suspicion, or restarts it for a later incarnation.
    pub(super) fn suspect(&mut self, now: Time, key: NodeIdHash, incarnation: u32, suspicion: Suspicion) {
        let Some(member) = self.roster.get(key) else { return };
        let record = Arc::clone(&member.record);
        let was = member.state;
        self.roster.update(key, |member| {
            member.incarnation = incarnation;
            member.state = MemberState::Suspect;
            member.since = now;
        });
        let phi = suspicion.phi;
        let private = suspicion.private;
        self.suspicions.insert(key, suspicion);
        self.update_deadline(now, key);
        if was != MemberState::Suspect {
            self.out.event(Event::NodeSuspect { node: record, phi: phi.into() });
        }
        self.on_changed(key);
        self.watch_soon(now);
        if !private {
            self.spread(now, key, false);
            self.verify_suspicion(now, key, VERIFIERS);
        }
    }

    /// Probes a suspected node, if this node monitors it or selects itself at random. On average, `verifiers` nodes of
    /// the cluster select themselves.
    ///
    /// The probe tells the suspect about the suspicion, and confirms the suspicion if it fails. This provides
    /// independent witnesses even if all monitors of the suspect have failed together with it.
    fn verify_suspicion(&mut self, now: Time, key: NodeIdHash, verifiers: f64) {
        if self.settings.is_plain()
            || self.suspicions.get(&key).is_some_and(|known| known.accusers.contains(self.local.key))
        {
            return;
        }
        let able = self.member_count().saturating_sub(self.suspicions.len()).max(1);
        let share = verifiers / able as f64;
        if self.monitors.get(key).is_some() || self.random.chance(share) {
            self.start_probe(now, key, Purpose::Verify);
        }
    }

    /// Sets the deadline of a new or changed suspicion, and schedules the final pings, which begin one probe timeout
    /// before the deadline.
    pub(super) fn update_deadline(&mut self, now: Time, key: NodeIdHash) {
        let members = self.member_count();
        let Some(suspicion) = self.suspicions.get_mut(&key) else { return };
        // The last confirmation may arrive after the end of the shortened timeout. The suspicion then expires as soon
        // as the suspect has had time to answer a final ping.
        suspicion.deadline = suspicion.deadline(&self.settings, members).max(now);
        let before = if self.settings.is_plain() { Duration::ZERO } else { self.settings.probe_timeout };
        self.timers.set((suspicion.deadline - before).max(now), Timer::Suspicion(key));
    }

    /// Sends the final pings to a suspect, and declares it failed if it does not refute the suspicion.
    pub(super) fn on_suspicion_due(&mut self, now: Time, key: NodeIdHash) {
        if !self.settings.is_plain() && self.send_final_ping(now, key) {
            return;
        }
        let Some(suspicion) = self.suspicions.get_mut(&key).filter(|suspicion| suspicion.deadline <= now) else {
            return;
        };
        if now < self.catching_up_until && !std::mem::replace(&mut suspicion.end_postponed, true) {
            return self.timers.set(self.catching_up_until, Timer::Suspicion(key));
        }
        let private = suspicion.private;
        self.fail(now, key, !private);
    }

    /// Sends a final ping to a suspect if one is due. Returns false if the suspect has had enough time to answer.
    ///
    /// The ping lets the suspect refute the suspicion, or repeat a refutation that this node has missed. Gossip alone
    /// does not guarantee that a refutation arrives. For example, at the end of a partition, nodes still suspect the
    /// members of the other side, and therefore send them hardly any updates.
    fn send_final_ping(&mut self, now: Time, key: NodeIdHash) -> bool {
        let Some(suspicion) = self.suspicions.get_mut(&key) else { return false };
        let timeout = self.settings.probe_timeout;
        // If the deadline was postponed, earlier final pings are too old.
        let sent = suspicion.final_pings.filter(|(first, _)| suspicion.deadline.since(*first) <= timeout);
        let (first, count) = sent.unwrap_or((now, 0));
        // If this node has no ticket for the suspect, the answer takes two round trips.
        let answer_within = 2 * self.trips.resend_after(self.settings.resend_after);
        let end = suspicion.deadline.max(first + answer_within);
        if now >= end {
            return false;
        }
        let repeat_at = first + timeout / 2;
        let is_due = count == 0 || count == 1 && now >= repeat_at;
        let count = count + u8::from(is_due);
        suspicion.final_pings = Some((first, count));
        self.timers.set(if count == 1 { repeat_at.min(end) } else { end }, Timer::Suspicion(key));
        if is_due {
            self.ping_suspect(now, key);
        }
        true
    }

    fn ping_suspect(&mut self, now: Time, key: NodeIdHash) {
        if self.is_private(key) {
            // The suspect is not told about a private suspicion. Any answer to a probe ends it.
            self.start_probe(now, key, Purpose::Verify);
            return;
        }
        let Some(to) = self.roster.get(key).map(|member| member.record.gossip_address) else { return };
        let ping = Message::Ping { nonce: self.local.signer.nonce(), digest: self.digest() };
        let notice = self.claim_of(key, false).map(Section::Claim);
        self.send_bare(to, ping, notice.as_slice());
    }

    /// Marks a member as failed, and counts the failure as a sign of a partition. If `spread` is true, tells other
    /// nodes about it.
    pub(super) fn fail(&mut self, now: Time, key: NodeIdHash, spread: bool) {
        self.remove_failed(now, key, spread);
        self.on_lost(now, key);
    }

    /// Marks a member as failed, but does not count the failure as a sign of a partition.
    pub(super) fn remove_failed(&mut self, now: Time, key: NodeIdHash, spread: bool) {
        let Some(member) = self.roster.get(key) else { return };
        let record = Arc::clone(&member.record);
        self.suspicions.remove(&key);
        self.roster.update(key, |member| {
            member.state = MemberState::Failed;
            member.since = now;
        });
        self.out.event(Event::NodeFailed(record));
        self.on_changed(key);
        self.watch_soon(now);
        if spread {
            self.spread(now, key, false);
        } else {
            self.gossip.rumors.remove(key);
        }
        self.trim_departed();
    }

    /// Marks a suspected or failed member as alive without a refutation, after it has shown that it is alive.
    pub(super) fn mark_alive(&mut self, now: Time, key: NodeIdHash) {
        let Some(member) = self.roster.get(key) else { return };
        let record = Arc::clone(&member.record);
        self.suspicions.remove(&key);
        self.roster.update(key, |member| {
            member.state = MemberState::Alive;
            member.since = now;
        });
        self.on_recovered(now, key, record);
    }

    pub(super) fn is_private(&self, key: NodeIdHash) -> bool {
        self.suspicions.get(&key).is_some_and(|suspicion| suspicion.private)
    }

    /// Handles another node's claim about this node.
    pub(super) fn on_claim_about_self(&mut self, now: Time, claim: &Claim) {
        if self.local.phase != MembershipPhase::Member {
            return;
        }
        let own = &self.local.record;
        if let Some(record) = claim.record.as_ref().filter(|record| record.public_key != own.public_key) {
            return self.on_namesake_claim(now, claim, record);
        }
        if claim.status.generation != own.generation {
            return;
        }
        // A later version, or a different record with the same version, is forged, because only this node can sign its
        // records. Publish the valid record again, since other nodes may lack it.
        let differs = |record: &Record| record.version == own.version && *record != **own;
        if claim.version > own.version || claim.record.as_ref().is_some_and(differs) {
            self.publish_again(now);
        }
        let is_accused = claim.status.state != MemberState::Alive && claim.status.incarnation >= self.local.incarnation;
        if is_accused && self.local.refuted.is_none_or(|at| now.since(at) >= REFUTE_EVERY) {
            self.local.refuted = Some(now);
            // Raise the health score at most once per `min_suspicion`. Otherwise, a hostile member could slow down this
            // node's probes by accusing it continuously.
            if self.local.troubled.is_none_or(|at| now.since(at) >= self.settings.min_suspicion) {
                self.local.troubled = Some(now);
                self.health.on_trouble();
            }
            self.refute(now);
        }
    }

    /// Handles a claim about a node with the same name as this node: an earlier process of this node, or a different
    /// node.
    fn on_namesake_claim(&mut self, now: Time, claim: &Claim, other: &Record) {
        let own = &self.local.record;
        let is_over = !claim.status.state.is_member() || is_same_place(other.gossip_address, own.gossip_address);
        let next = other.generation + 1;
        match (is_over, self.joining.welcomed) {
            // The earlier process has the same or a later generation, for example because the clock was set back. Other
            // nodes would reject this node's current generation, so take one after that of the earlier process.
            (true, _) if other.generation >= own.generation && may_take_generation(next, self.local.started) => {
                if self.may_be_former_run(other) && self.may_publish(now) {
                    self.take_generation(now, next);
                }
            }
            (true, _) if own.has_identity_of(other) => {}
            (false, true) => {
                // A record with an earlier generation may belong to a former process of this node that has ended.
                if other.generation > own.generation && !std::mem::replace(&mut self.joining.is_contested, true) {
                    self.out.event(Event::NameContested { other: Arc::new(other.clone()) });
                }
                self.publish_again(now);
            }
            (true, true) => {}
            // Another node has the name, or the name is reserved for a different identity key.
            (_, false) => {
                if !std::mem::replace(&mut self.joining.has_conflict, true) {
                    self.out.event(Event::NameTaken { other: Arc::new(other.clone()) });
                }
            }
        }
    }

    /// Returns whether a record may belong to an earlier process of this node. If this node has an identity key, the
    /// record needs the same key, so that other members cannot invent such a record. A joining node accepts all
    /// records, because its earlier process may not have had the key yet.
    fn may_be_former_run(&mut self, other: &Record) -> bool {
        let own = self.local.record.identity_key();
        own.is_none() || !self.joining.done || (other.identity_key() == own && self.check_signature(other))
    }

    /// Publishes the record again, because another node has a different one.
    fn publish_again(&mut self, now: Time) {
        if self.may_publish(now) {
            self.out.counters.refutations += 1;
            self.publish(now, |_| {});
        }
    }

    /// Returns whether this node may republish its record. The rate is limited, so that other nodes cannot make it
    /// publish continuously.
    fn may_publish(&mut self, now: Time) -> bool {
        let may = self.local.published.is_none_or(|at| now.since(at) >= PUBLISH_EVERY);
        if may {
            self.local.published = Some(now);
        }
        may
    }

    /// Refutes a suspicion by publishing a greater incarnation.
    pub(super) fn refute(&mut self, now: Time) {
        self.out.counters.refutations += 1;
        if self.local.incarnation >= INCARNATION_MAX {
            return self.take_generation(now, self.local.record.generation + 1);
        }
        self.local.incarnation += 1;
        self.local.sign_status();
        self.spread(now, self.local.key, false);
    }

    /// Changes this node's generation, and publishes its record again.
    fn take_generation(&mut self, now: Time, generation: u64) {
        if generation > GENERATION_MAX {
            self.out.counters.refused += 1;
            return;
        }
        let mut record = Record::clone(&self.local.record);
        record.generation = generation;
        record.sign(&self.local.signer);
        self.local.record = Arc::new(record);
        self.local.incarnation = 0;
        self.local.sign_status();
        self.out.event(Event::GenerationChanged(generation));
        self.spread(now, self.local.key, true);
        if !self.joining.welcomed {
            self.schedule_join(now, Duration::ZERO);
        }
    }

    /// Returns this node's claim about itself.
    pub(super) fn own_claim(&self, with_record: bool) -> Claim {
        let state = if self.local.phase == MembershipPhase::Member { MemberState::Alive } else { MemberState::Left };
        let record = &self.local.record;
        let status = Status { generation: record.generation, incarnation: self.local.incarnation, state };
        let claim = Claim::bare(self.local.key, status, record.version);
        Claim { record: with_record.then(|| record.abridged()), proof: self.local.proof, ..claim }
    }

    /// Returns the part of the view's digest that represents this node.
    pub(super) fn own_contribution(&self) -> u64 {
        if self.local.phase != MembershipPhase::Member {
            return 0;
        }
        let record = &self.local.record;
        contribution_of(self.local.key, record.generation, self.local.incarnation, record.version)
    }
}

/// The average number of nodes that probe a suspect without being its monitors.
const VERIFIERS: f64 = 4.0;

/// Minimum time between refutations. A suspicion lasts for seconds, so one refutation is enough for many accusers.
const REFUTE_EVERY: Duration = Duration::from_millis(200);

/// Minimum time between republications of the record.
const PUBLISH_EVERY: Duration = Duration::from_secs(1);
