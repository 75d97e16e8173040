//! Probes of other nodes, direct and through helpers.

use std::{net::SocketAddr, time::Duration};

use super::{
    MAX_INDIRECT_PROBES, MemberState, Membership, NodeIdHash, Time,
    monitors::Target,
    signing::{Signature, answer_message},
    timers::Timer,
    wire::{Message, Packet, Section},
};

/// A probe of one node: a series of pings with the same nonce, and requests to helpers.
#[derive(Debug)]
pub(crate) struct Probe {
    target: NodeIdHash,
    purpose: Purpose,
    started: Time,
    /// The number of steps of this probe that have already been executed.
    step: usize,
    resend: Duration,
    timeout: Duration,
    pings: u32,
    helpers: Helpers,
    /// The random number that the requests to helpers contain. The target signs it, so that a helper cannot answer for
    /// the target.
    request: u64,
    /// Whether the target has to sign its direct replies, and not only the replies to helpers.
    must_prove: bool,
    nacked: bool,
    /// Whether the target's host has reported that its port is closed.
    port_closed: bool,
    /// Whether the end of the probe has already been postponed, because this node was delayed.
    end_postponed: bool,
}

/// The gossip addresses of the helpers of a probe.
type Helpers = [Option<SocketAddr>; MAX_INDIRECT_PROBES];

/// The reason for a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// This node monitors the target. The reply is a heartbeat.
    Monitor,
    /// The target is the next node in a random order of all members.
    Random,
    /// The target is suspected by other nodes, or by this node alone.
    Verify,
    /// The target has failed, and may have returned.
    Reconnect,
    /// This node is leaving, and waits for acknowledgements.
    Leave,
    /// Another node has introduced itself under the target's name.
    Namesake,
}

/// An action of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Ping,
    AskHelpers,
    Conclude,
}

impl Probe {
    /// Returns the time of the next step, measured from the start of the probe, and the step itself.
    ///
    /// Pings are repeated soon, in case a single one was lost, and again later, in case of a burst of losses.
    fn plan(&self, plain: bool) -> (Duration, Step) {
        let resend = self.resend.min(self.timeout / 4);
        let share = |percent: u32| self.timeout * percent / 100;
        let steps: &[(Duration, Step)] = match self.purpose {
            Purpose::Monitor | Purpose::Random | Purpose::Verify | Purpose::Namesake if plain => {
                &[(Duration::ZERO, Step::Ping), (self.timeout, Step::AskHelpers), (self.timeout * 2, Step::Conclude)]
            }
            Purpose::Monitor | Purpose::Random | Purpose::Verify | Purpose::Namesake => &[
                (Duration::ZERO, Step::Ping),
                (resend, Step::Ping),
                (resend * 2, Step::AskHelpers),
                (share(50), Step::Ping),
                (share(60), Step::AskHelpers),
                (share(65), Step::Ping),
                (self.timeout, Step::Conclude),
            ],
            Purpose::Reconnect | Purpose::Leave => &[
                (Duration::ZERO, Step::Ping),
                (resend, Step::Ping),
                (share(50), Step::Ping),
                (self.timeout, Step::Conclude),
            ],
        };
        steps.get(self.step).copied().unwrap_or((self.timeout, Step::Conclude))
    }
}

/// The random order in which live members are probed. Each is probed once per round, and each round has a new order.
#[derive(Debug, Default)]
pub(crate) struct Rotation {
    at: usize,
    stride: usize,
    left: usize,
}

impl Rotation {
    fn next(&mut self, members: usize, random: &mut super::random::Random) -> usize {
        if self.left == 0 || self.stride >= members {
            self.left = members;
            self.at = random.below(members);
            let start = random.below(members);
            let coprime =
                (start..start + members).map(|stride| stride % members).find(|stride| gcd(*stride, members) == 1);
            self.stride = coprime.unwrap_or(0);
        }
        self.left -= 1;
        self.at = (self.at + self.stride) % members;
        self.at
    }
}

fn gcd(a: usize, b: usize) -> usize {
    if b == 0 { a } else { gcd(b, a % b) }
}

impl Membership {
    pub(super) fn on_random_due(&mut self, now: Time, at: Time) {
        let interval = self.probe_interval();
        self.timers.set((at + interval).max(now), Timer::Random);
        let members = self.roster.live().len();
        if members == 0 {
            return;
        }
        let index = self.rotation.next(members, &mut self.random);
        let key = self.roster.live()[index].key;
        self.start_probe(now, key, Purpose::Random);
    }

    /// Returns the time between two probes of the same kind. It is longer if this node's local health is bad, since
    /// probes take longer then.
    fn probe_interval(&self) -> Duration {
        self.settings.probe_interval.max(self.health.stretch(self.settings.probe_timeout))
    }

    /// Updates the selection of monitored nodes, and schedules the first probe of each new one.
    pub(super) fn watch_soon(&mut self, now: Time) {
        if self.settings.is_plain() {
            return;
        }
        let Self { monitors, roster, random, timers, settings, local, .. } = self;
        monitors.refresh(local.key, roster, settings.monitors, |key| {
            // Monitored nodes are probed at the same time as the random node, so that the driver wakes only once for
            // all probes. The monitors of a node still probe it at different times.
            let first = timers.due(Timer::Random).unwrap_or_else(|| now + random.up_to(settings.probe_interval));
            timers.set(first, Timer::Monitor(key));
            Target { key, heartbeats: settings.heartbeats(now), next: first, proved: None }
        });
    }

    pub(super) fn on_monitor_due(&mut self, now: Time, at: Time, key: NodeIdHash) {
        let interval = self.probe_interval();
        let Some(target) = self.monitors.get_mut(key).filter(|target| target.next == at) else { return };
        // The interval starts when this probe was due, not when it was sent, so that delays of the driver do not add
        // up.
        target.next = (at + interval).max(now);
        target.heartbeats.ask(interval.saturating_sub(self.settings.probe_interval));
        self.timers.set(target.next, Timer::Monitor(key));
        self.start_probe(now, key, Purpose::Monitor);
    }

    /// Starts a probe, unless a probe of the target with the same purpose is pending, or too many probes are pending.
    /// Returns whether it was started.
    pub(super) fn start_probe(&mut self, now: Time, target: NodeIdHash, purpose: Purpose) -> bool {
        let same = |probe: &Probe| probe.target == target && probe.purpose == purpose;
        if self.probes.len() >= PROBES_MAX || self.probes.values().any(same) {
            return false;
        }
        let timeout = if self.settings.is_plain() {
            self.settings.probe_timeout
        } else {
            self.health.stretch(self.settings.probe_timeout)
        };
        let resend = self.trips.resend_after(self.settings.resend_after);
        let nonce = self.local.signer.nonce();
        let request = self.local.signer.number();
        let helpers = Helpers::default();
        let must_prove = match purpose {
            Purpose::Monitor | Purpose::Random => {
                self.monitors.get(target).is_some_and(|target| target.must_prove(now))
            }
            Purpose::Verify | Purpose::Namesake => !self.settings.is_plain(),
            Purpose::Reconnect | Purpose::Leave => false,
        };
        let probe = Probe {
            target,
            purpose,
            started: now,
            step: 0,
            resend,
            timeout,
            pings: 0,
            helpers,
            request,
            must_prove,
            nacked: false,
            port_closed: false,
            end_postponed: false,
        };
        self.probes.insert(nonce, probe);
        self.on_probe_stage(now, nonce);
        true
    }

    pub(super) fn on_probe_stage(&mut self, now: Time, nonce: u32) {
        let plain = self.settings.is_plain();
        let Some(probe) = self.probes.get_mut(&nonce) else { return };
        let (_, step) = probe.plan(plain);
        if step == Step::Conclude && now < self.catching_up_until && !std::mem::replace(&mut probe.end_postponed, true)
        {
            return self.timers.set(self.catching_up_until, Timer::Probe(nonce));
        }
        let later = if step == Step::Conclude { self.suspicious_soon(now, nonce) } else { None };
        let Some(probe) = self.probes.get_mut(&nonce) else { return };
        let target = probe.target;
        if let Some(later) = later {
            probe.pings += 1;
            self.timers.set(later, Timer::Probe(nonce));
            self.ping(nonce, target);
            return self.ask_helpers(nonce, target);
        }
        probe.step += 1;
        let next = probe.started + probe.plan(plain).0;
        match step {
            Step::Ping => {
                probe.pings += 1;
                self.timers.set(next, Timer::Probe(nonce));
                self.ping(nonce, target);
            }
            Step::AskHelpers => {
                self.timers.set(next, Timer::Probe(nonce));
                self.ask_helpers(nonce, target);
            }
            Step::Conclude => self.conclude(now, nonce),
        }
    }

    /// Sends a ping. If the target is suspected, the ping tells it about the suspicion.
    fn ping(&mut self, nonce: u32, target: NodeIdHash) {
        let Some(member) = self.roster.get(target) else { return };
        let to = member.record.gossip_address;
        let state = member.state;
        let notice = state != MemberState::Alive && !self.settings.is_plain() && !self.is_private(target);
        let notice = notice.then(|| self.claim_of(target, false)).flatten();
        let probe = self.probes.get(&nonce);
        let proof = probe.filter(|probe| probe.must_prove).map(|probe| Section::Prove(probe.request));
        let sections: Vec<_> = notice.into_iter().map(Section::Claim).chain(proof).collect();
        let ping = Message::Ping { nonce, digest: self.digest() };
        // Other nodes can cause these probes at any rate.
        if probe.is_some_and(|probe| matches!(probe.purpose, Purpose::Verify | Purpose::Namesake)) {
            self.answer(to, ping, &sections);
        } else {
            self.send_with(to, ping, &sections);
        }
    }

    fn ask_helpers(&mut self, nonce: u32, target: NodeIdHash) {
        let Some(address) = self.roster.get(target).map(|member| member.record.gossip_address) else { return };
        let chosen = self.probes.get(&nonce).map(|probe| probe.helpers).unwrap_or_default();
        let helpers = if chosen.iter().any(Option::is_some) { chosen } else { self.choose_helpers(target) };
        let Some(probe) = self.probes.get_mut(&nonce) else { return };
        probe.helpers = helpers;
        let request = Message::Request { number: probe.request, target, address };
        for helper in helpers.into_iter().flatten() {
            self.send_with(helper, request, &[]);
        }
    }

    fn choose_helpers(&mut self, target: NodeIdHash) -> Helpers {
        let mut helpers = Helpers::default();
        let members = self.roster.live();
        if members.is_empty() {
            return helpers;
        }
        let mut count = 0;
        for _ in 0..8 * helpers.len() {
            let member = &members[self.random.below(members.len())];
            let address = Some(member.record.gossip_address);
            let suits = member.key != target && member.state == MemberState::Alive && !helpers.contains(&address);
            if suits && count < self.settings.indirect_probes {
                helpers[count] = address;
                count += 1;
            }
        }
        helpers
    }

    /// Returns the time at which phi of a monitored node will reach the threshold, if that is before the next scheduled
    /// probe. The current probe then sends another ping, and waits for a reply until that time.
    fn suspicious_soon(&self, now: Time, nonce: u32) -> Option<Time> {
        let probe = self.probes.get(&nonce).filter(|probe| probe.purpose == Purpose::Monitor)?;
        let target = self.monitors.get(probe.target).filter(|target| target.heartbeats.is_known())?;
        let threshold = self.threshold_for(probe.target);
        if target.heartbeats.phi(now) >= threshold {
            return None;
        }
        // The additional microsecond compensates for rounding.
        let at = target.heartbeats.suspicious_at(threshold) + Duration::from_micros(1);
        (at > now && at < target.next).then_some(at)
    }

    /// Ends a probe that has received no reply.
    fn conclude(&mut self, now: Time, nonce: u32) {
        let Some(probe) = self.probes.remove(&nonce) else { return };
        self.on_probe_ended(now, &probe);
        match probe.purpose {
            Purpose::Reconnect | Purpose::Leave => return,
            Purpose::Namesake if probe.port_closed => {
                if self.roster.get(probe.target).is_some_and(|member| member.state.is_member()) {
                    self.remove_failed(now, probe.target, true);
                }
                return;
            }
            Purpose::Monitor | Purpose::Random | Purpose::Verify | Purpose::Namesake => {}
        }
        if self.settings.is_plain() {
            return self.accuse(now, probe.target, 0.0, false);
        }
        if !probe.nacked {
            self.health.on_trouble();
        }
        self.trips.record_loss(probe.pings);
        let phi = self.phi_after(now, &probe);
        if phi < self.threshold_for(probe.target) {
            return;
        }
        let private = self.last_received < probe.started && self.roster.live().len() > 1;
        self.accuse(now, probe.target, phi, private);
        if probe.purpose == Purpose::Namesake && !private {
            // Another node has introduced itself under the target's name. This is further evidence that the target's
            // process has ended.
            self.on_declared_failed(now, probe.target);
        }
    }

    /// If the probe was part of a check of a name's owner, ends the check.
    fn on_probe_ended(&mut self, now: Time, probe: &Probe) {
        if probe.purpose == Purpose::Namesake {
            self.timers.set(now, Timer::Namesake(probe.target));
        }
    }

    /// Shortens the check of a name's owner, after the owner's host has reported a closed port. The report may be
    /// forged, so the owner still has time to answer.
    pub(super) fn on_port_closed(&mut self, now: Time, target: NodeIdHash) {
        let is_check = |probe: &Probe| probe.target == target && probe.purpose == Purpose::Namesake;
        let Some((nonce, probe)) = self.probes.iter_mut().find(|(_, probe)| is_check(probe)) else { return };
        if !std::mem::replace(&mut probe.port_closed, true) {
            // This is enough time for a reply to another ping, and for replies from the helpers.
            let needed = now.since(probe.started) + 4 * probe.resend;
            probe.timeout = probe.timeout.min(needed);
            let next = probe.started + probe.plan(false).0;
            self.timers.set(next.max(now), Timer::Probe(*nonce));
        }
    }

    /// Returns the suspicion level of a node that has not answered this probe.
    fn phi_after(&self, now: Time, probe: &Probe) -> f64 {
        let watched = self.monitors.get(probe.target).map(|target| &target.heartbeats);
        if let Some(heartbeats) = watched.filter(|heartbeats| heartbeats.is_known()) {
            return heartbeats.phi(now);
        }
        let asked = probe.helpers.iter().flatten().count() as u32;
        let silence = self.trips.phi_of_silence(probe.pings, 2 * asked);
        // Without heartbeats, phi depends on the unanswered pings of this probe and on the phi of the accusers. At high
        // packet loss, a single probe is not sufficient, so the time since monitoring began can also raise phi.
        let accused = self.suspicions.get(&probe.target).map_or(0.0, |suspicion| suspicion.phi.into());
        watched.map_or(0.0, |heartbeats| heartbeats.phi(now)).max(silence + accused)
    }

    /// Drops the probes of a node that has restarted or refuted a suspicion, because these probes could only cause a
    /// wrong suspicion.
    pub(super) fn drop_probes(&mut self, now: Time, target: NodeIdHash) {
        let timers = &mut self.timers;
        self.probes.retain(|nonce, probe| {
            let keep = probe.target != target || matches!(probe.purpose, Purpose::Reconnect | Purpose::Leave);
            if !keep {
                timers.cancel(Timer::Probe(*nonce));
                if probe.purpose == Purpose::Namesake {
                    timers.set(now, Timer::Namesake(target));
                }
            }
            keep
        });
    }

    pub(super) fn threshold_for(&self, key: NodeIdHash) -> f64 {
        let tags = self.roster.get(key).map(|member| &member.record.tags);
        let special = self.settings.phi_threshold_by_tag.iter();
        let mut fitting = special.filter(|(name, value, _)| tags.is_some_and(|tags| tags.get(name) == Some(value)));
        fitting.next().map_or(self.settings.phi_threshold, |(_, _, threshold)| *threshold)
    }

    /// Handles a reply to a ping.
    pub(super) fn on_ack(&mut self, now: Time, nonce: u32, packet: &Packet) {
        if self.forward_ack(nonce, packet) {
            return;
        }
        let sender = packet.sender;
        let generation = packet.generation;
        let Some(probe) = self.probes.get(&nonce) else { return };
        if probe.target != sender {
            return self.on_wrong_answer(now, nonce);
        }
        if probe.must_prove && !packet.signed_number().is_some_and(|signature| self.has_signed(probe, &signature)) {
            self.out.checked += 1;
            self.out.counters.refused += 1;
            return;
        }
        let Some(probe) = self.probes.remove(&nonce) else { return };
        self.timers.cancel(Timer::Probe(nonce));
        self.on_probe_ended(now, &probe);
        self.on_received_from(now, sender);
        self.on_observed(packet);
        self.health.on_success();
        if probe.pings == 1 {
            self.trips.record(now.since(probe.started));
        }
        self.trips.record_success(probe.pings);
        let member = self.roster.get(sender);
        if member.is_none_or(|member| member.record.generation != generation) {
            return;
        }
        if let Some(target) = self.monitors.get_mut(sender) {
            if probe.must_prove {
                target.proved = Some(now);
            }
            match probe.purpose {
                Purpose::Monitor => target.heartbeats.record(now),
                Purpose::Random | Purpose::Verify | Purpose::Reconnect | Purpose::Leave | Purpose::Namesake => {
                    target.heartbeats.touch(now)
                }
            }
        }
        match probe.purpose {
            Purpose::Leave => self.on_leave_acknowledged(),
            // The target has refuted its failure, so try to reach another failed member immediately. Replies without a
            // refutation do not count, because a hostile node could otherwise cause a ping by each reply.
            Purpose::Reconnect if self.roster.get(sender).is_some_and(|member| member.state.is_member()) => {
                self.on_reconnected(now)
            }
            Purpose::Monitor | Purpose::Random | Purpose::Verify | Purpose::Namesake if self.is_private(sender) => {
                self.mark_alive(now, sender)
            }
            Purpose::Reconnect | Purpose::Monitor | Purpose::Random | Purpose::Verify | Purpose::Namesake => {}
        }
    }

    /// Handles a reply from a different node at the target's address: the target's process has ended, and another one
    /// has its address.
    fn on_wrong_answer(&mut self, now: Time, nonce: u32) {
        let Some(probe) = self.probes.remove(&nonce) else { return };
        self.on_probe_ended(now, &probe);
        self.accuse(now, probe.target, PHI_CERTAIN, false);
        self.on_declared_failed(now, probe.target);
    }

    /// Ends a probe whose target has answered a helper. This does not count as a heartbeat, because the target has not
    /// answered this node.
    pub(super) fn on_relayed(&mut self, now: Time, request: u64, signature: &Signature) {
        let Some((nonce, probe)) = self.probes.iter().find(|(_, probe)| probe.request == request) else { return };
        let nonce = *nonce;
        if !self.has_signed(probe, signature) {
            self.out.checked += 1;
            self.out.counters.refused += 1;
            return;
        }
        if let Some(probe) = self.probes.remove(&nonce) {
            self.timers.cancel(Timer::Probe(nonce));
            self.on_probe_ended(now, &probe);
            self.health.on_success();
        }
    }

    /// Returns whether `signature` is the target's signature of the random number in a probe.
    fn has_signed(&self, probe: &Probe, signature: &Signature) -> bool {
        let target = self.roster.get(probe.target);
        target.is_some_and(|target| target.record.public_key.has_signed(&answer_message(probe.request), signature))
    }

    /// Records that a helper is reachable but has no reply from the target. The fault is then probably not in this
    /// node.
    pub(super) fn on_nack(&mut self, request: u64) {
        if let Some(probe) = self.probes.values_mut().find(|probe| probe.request == request) {
            probe.nacked = true;
        }
    }
}

/// Maximum number of pending probes. Normally, far fewer are needed: for four monitored nodes, a random node and a few
/// suspects.
const PROBES_MAX: usize = 64;

/// The suspicion level of a node whose process has certainly ended.
const PHI_CERTAIN: f64 = 300.0;
