//! Handles timers, and detects when this node was stalled.

use std::time::Duration;

use super::{Membership, Time, node::may_take_generation, roster::Member, timers::Timer};

impl Membership {
    /// Handles the timers that are due. Call it at the time that [`Self::poll_timeout`] returns, or as soon as possible
    /// afterwards.
    pub fn handle_timeout(&mut self, now: Time) {
        self.observe(now);
        while let Some((at, timer)) = self.timers.pop_due(now) {
            self.on_timer(now, at, timer);
        }
    }

    fn on_timer(&mut self, now: Time, at: Time, timer: Timer) {
        match timer {
            Timer::Probe(nonce) => self.on_probe_stage(now, nonce),
            Timer::Monitor(key) => self.on_monitor_due(now, at, key),
            Timer::Random => self.on_random_due(now, at),
            Timer::Suspicion(key) => self.on_suspicion_due(now, key),
            Timer::Gossip => self.on_gossip_due(now, at),
            Timer::Load => self.on_load_due(now),
            Timer::Relay(nonce) => self.on_relay_unanswered(now, nonce),
            Timer::Join => self.on_join_due(now, at),
            Timer::Introduce => self.on_introduce_due(now),
            Timer::Namesake(key) => self.on_owner_checked(now, key),
            Timer::Reconnect => self.on_reconnect_due(now),
            Timer::Repair => self.on_repair_due(now),
            Timer::Partition => self.on_partition_due(now),
            Timer::Sweep => self.on_sweep_due(now),
            Timer::Leave => self.on_leave_overdue(),
        }
    }

    /// Detects whether this node was stalled, for example while it was suspended, swapped out or short of CPU time.
    /// Called before any other input is handled.
    ///
    /// After a stall, replies may be waiting in the socket. They have to be read before other nodes are suspected.
    pub(super) fn observe(&mut self, now: Time) {
        let late = self.timers.next().map_or(Duration::ZERO, |due| now.since(due));
        if late > DELAYED && !self.settings.is_plain() {
            self.catching_up_until = now + CATCH_UP;
        }
        if late <= self.settings.stall_threshold || self.settings.is_plain() {
            return;
        }
        self.out.counters.stalls += 1;
        self.health.on_trouble();
        self.probes.clear();
        for target in self.monitors.targets_mut() {
            target.heartbeats.restart(now);
        }
        for suspicion in self.suspicions.values_mut() {
            suspicion.started = suspicion.started + late;
        }
        self.rearm_after_stall(now);
        self.partition.on_stall();
        self.last_received = now;
    }

    /// Postpones all timers for a moment, so that waiting packets are read first.
    fn rearm_after_stall(&mut self, now: Time) {
        let mut due = Vec::new();
        while let Some((_, timer)) = self.timers.pop_due(now) {
            due.push(timer);
        }
        let probes = due.contains(&Timer::Random) || self.timers.due(Timer::Random).is_some();
        for timer in due {
            // The timers that are skipped here are set below, or belong to dropped probes.
            match timer {
                Timer::Probe(_) | Timer::Relay(_) | Timer::Suspicion(_) | Timer::Monitor(_) | Timer::Random => {}
                Timer::Gossip => self.gossip.next = None,
                Timer::Join => self.joining.next = None,
                Timer::Introduce
                | Timer::Load
                | Timer::Namesake(_)
                | Timer::Reconnect
                | Timer::Repair
                | Timer::Partition
                | Timer::Sweep
                | Timer::Leave => {
                    self.timers.set(now + CATCH_UP, timer);
                }
            }
        }
        self.schedule_gossip(now, CATCH_UP);
        if !self.joining.welcomed {
            self.schedule_join(now, CATCH_UP);
        }
        let at = now + CATCH_UP + self.random.up_to(self.settings.probe_interval);
        if probes {
            self.timers.set(at, Timer::Random);
        }
        for index in 0..self.monitors.targets().len() {
            let target = &mut self.monitors.targets_mut()[index];
            target.next = at;
            self.timers.set(at, Timer::Monitor(target.key));
        }
        for suspicion in self.suspicions.values_mut() {
            suspicion.not_before = now + REFUTE_WITHIN;
        }
        let suspects: Vec<_> = self.suspicions.keys().copied().collect();
        suspects.into_iter().for_each(|key| self.update_deadline(now, key));
    }

    /// Removes departed members after [`super::Settings::departed_retention`].
    fn on_sweep_due(&mut self, now: Time) {
        self.timers.set(now + SWEEP_EVERY, Timer::Sweep);
        let kept = self.settings.departed_retention;
        let started = self.local.started;
        // Also remove members with a generation in the far future. While this node remembers such a generation, the
        // member cannot join again, because no node takes an even later generation.
        let is_old = |member: &&Member| {
            now.since(member.since) > kept
                || !may_take_generation(member.record.generation, started) && !member.is_reserved(now)
        };
        let old = self.roster.departed().iter().filter(is_old);
        let old: Vec<_> = old.map(|member| member.key).collect();
        for key in old {
            self.forget(key);
        }
        self.newcomers.forget_names(now);
    }

    /// Removes departed members if there are too many.
    pub(super) fn trim_departed(&mut self) {
        while self.roster.departed().len() > self.settings.max_departed || self.roster.has_too_many_departed_tags() {
            let Some(key) = self.roster.first_to_forget() else { return };
            self.forget(key);
        }
    }

    pub(super) fn forget(&mut self, key: super::NodeIdHash) {
        self.roster.forget(key);
        self.gossip.rumors.remove(key);
        self.loads.forget(key);
        self.out.version += 1;
    }
}

/// Time between removals of departed members.
pub(super) const SWEEP_EVERY: Duration = Duration::from_secs(60);

/// How late a timer may fire before this node counts as delayed. Replies and refutations may then be waiting in its
/// socket, so it reads them before it declares other nodes failed.
const DELAYED: Duration = Duration::from_millis(50);

/// How long a delayed node reads waiting packets before it may declare other nodes failed.
const CATCH_UP: Duration = Duration::from_millis(100);

/// The minimum time after a stall before suspected nodes are declared failed, so that they can refute the suspicion.
const REFUTE_WITHIN: Duration = Duration::from_secs(2);
