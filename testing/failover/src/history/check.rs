//! Finds the violations in a history. This module performs no IO, and reads no clock.
//!
//! A history must show that:
//!
//! - a call that is not idempotent runs at most once, and `executed()` is truthful;
//! - each response and item arrives once, intact and in order;
//! - each call ends by its deadline, and a subscription never ends;
//! - no call with a timeout of 12 s fails without a fault, or because of a graceful restart;
//! - no worker exceeds its slots, and each director can use all slots after the faults;
//! - tasks, descriptors and memory return to their baseline, and no process crashes;
//! - each method has succeeded, and each worker has run a call.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    event::{CallResult, Entry, Event, Executed, KINDS_OF_CALLS, Method, PATIENT_MS, Phase, Plan, Sample},
    layout::{ALL_SLOTS, Node, SLOTS_PER_WORKER},
};

const EXTRA_TASKS_MAX: usize = 8;
/// Allocators keep freed memory, so only large leaks are visible.
const EXTRA_MEMORY_KIB_MAX: usize = 32 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    RanTwice,
    RanDespiteExecutedNo,
    ExecutedWithoutRun,
    CorruptMessage,
    ItemLostOrRepeated,
    OutlivedDeadline,
    NeverReturned,
    FailedWithoutFault,
    FailedByGracefulRestart,
    SubscriptionEnded,
    SubscriptionStalled,
    SlotsExceeded,
    SlotsMissing,
    Leak,
    Crash,
    /// A part of the scenario did not take place, so the history says nothing about it.
    NotExercised,
}

/// A description of each occurrence of each violation.
pub(super) type Violations = BTreeMap<Violation, Vec<String>>;

pub(super) fn check(history: &[Entry]) -> Violations {
    let mut checker = Checker::default();
    history.iter().for_each(|entry| checker.apply(entry));
    checker.finish()
}

/// The state of the cluster after a part of its history.
#[derive(Default)]
pub(super) struct Checker {
    phase: Phase,
    calls: BTreeMap<u64, Call>,
    /// The calls whose handlers are running at each worker.
    running: BTreeMap<Node, Vec<u64>>,
    /// The most slots that were in use at once, in each director's phase [`Phase::Capacity`].
    capacity: BTreeMap<Node, usize>,
    baseline: BTreeMap<Node, Sample>,
    at_rest: BTreeMap<Node, Sample>,
    found: Vec<(Violation, String)>,
}

#[derive(Debug)]
struct Call {
    plan: Plan,
    called_in: Phase,
    runs: Vec<Node>,
    next_index: u64,
    received_when_healed: bool,
    returned: Option<(Phase, CallResult)>,
}

impl Checker {
    pub(super) fn apply(&mut self, Entry { node, event, .. }: &Entry) {
        match event {
            Event::Phase(phase) => self.phase = *phase,
            Event::Launched(node) => self.running.entry(*node).or_default().clear(),
            Event::Crashed(reason) => self.found.push((Violation::Crash, reason.clone())),
            Event::Sample(sample) => self.on_sample(*node, *sample),
            Event::Called { call, plan } => {
                self.calls.insert(*call, Call::new(*plan, self.phase));
            }
            Event::Started { call } => self.on_started(*node, *call),
            Event::Ended { call } => self.on_ended(*node, *call),
            Event::Received { call, index } => self.on_received(*call, *index),
            Event::Corrupt { call } => self.found.push((Violation::CorruptMessage, format!("call {call} at {node}"))),
            Event::Returned { call, result } => {
                self.calls.entry(*call).and_modify(|call| call.returned = Some((self.phase, result.clone())));
            }
            Event::Fault(_) | Event::Repaired(_) => {}
        }
    }

    fn on_sample(&mut self, node: Node, sample: Sample) {
        let samples = match self.phase {
            Phase::Baseline => &mut self.baseline,
            Phase::Rest => &mut self.at_rest,
            _ => return,
        };
        samples.insert(node, sample);
    }

    fn on_started(&mut self, worker: Node, id: u64) {
        let Some(call) = self.calls.get_mut(&id) else {
            return self.found.push((Violation::CorruptMessage, format!("{worker} runs the unknown call {id}")));
        };
        call.runs.push(worker);
        self.running.entry(worker).or_default().push(id);
        if self.used_slots(worker) > SLOTS_PER_WORKER {
            self.found.push((Violation::SlotsExceeded, format!("{worker} runs {:?}", self.running[&worker])));
        }
        if let Phase::Capacity(director) = self.phase {
            let used: usize = Node::WORKERS.into_iter().map(|worker| self.used_slots(worker)).sum();
            let most = self.capacity.entry(director).or_default();
            *most = used.max(*most);
        }
    }

    fn on_ended(&mut self, worker: Node, id: u64) {
        let running = self.running.entry(worker).or_default();
        if let Some(position) = running.iter().position(|call| *call == id) {
            running.remove(position);
        }
    }

    fn on_received(&mut self, id: u64, index: u64) {
        let Some(call) = self.calls.get_mut(&id) else { return };
        if index != call.next_index {
            let example = format!("call {id} got item {index} instead of {}", call.next_index);
            self.found.push((Violation::ItemLostOrRepeated, example));
        }
        call.next_index = index + 1;
        call.received_when_healed |= self.phase == Phase::Healed;
    }

    fn used_slots(&self, worker: Node) -> usize {
        let running = self.running.get(&worker).into_iter().flatten();
        running.filter(|id| Method::WITH_SLOTS.contains(&self.calls[*id].plan.method)).count()
    }

    /// Returns whether all calls have returned, and all handlers have ended.
    pub(super) fn is_idle(&self) -> bool {
        self.calls.values().all(|call| call.returned.is_some()) && self.running.values().all(Vec::is_empty)
    }

    pub(super) fn last_call(&self) -> u64 {
        self.calls.keys().next_back().copied().unwrap_or_default()
    }

    /// Returns whether the calls up to `last` have returned, except for subscriptions.
    pub(super) fn have_returned(&self, last: u64) -> bool {
        self.calls.range(..=last).all(|(_, call)| call.returned.is_some() || call.plan.method == Method::Watch)
    }

    /// Returns the number of calls that were made in a phase.
    pub(super) fn calls_in(&self, phase: Phase) -> usize {
        self.calls.values().filter(|call| call.called_in == phase).count()
    }

    /// Describes the processes that have not returned to their baseline.
    pub(super) fn leaks(&self) -> Vec<String> {
        let mut leaks = Vec::new();
        for (node, after) in &self.at_rest {
            let before = self.baseline.get(node).copied().unwrap_or_default();
            let handlers = self.running.get(node).cloned().unwrap_or_default();
            if after.tasks > before.tasks + EXTRA_TASKS_MAX
                || after.descriptors > before.descriptors
                || after.memory_kib > before.memory_kib + EXTRA_MEMORY_KIB_MAX
                || !handlers.is_empty()
            {
                leaks.push(format!("{node} went from {before:?} to {after:?}, and runs {handlers:?}"));
            }
        }
        leaks
    }

    fn omissions(&self) -> Vec<String> {
        let mut omissions = Vec::new();
        for kind in KINDS_OF_CALLS {
            let mut calls = self.calls.values().filter(|call| (call.plan.entrance, call.plan.method) == kind);
            if !calls.any(|call| matches!(call.returned, Some((_, CallResult::Ok)))) {
                omissions.push(format!("no call of {kind:?} has succeeded"));
            }
        }
        let used: BTreeSet<_> = self.calls.values().flat_map(|call| &call.runs).collect();
        let unused = Node::WORKERS.into_iter().filter(|worker| !used.contains(worker));
        omissions.extend(unused.map(|worker| format!("{worker} has run no call")));
        omissions
    }

    fn finish(self) -> Violations {
        let mut violations = Violations::new();
        let mut report = |violation, example| violations.entry(violation).or_default().push(example);
        for (id, call) in &self.calls {
            call.violations().for_each(|violation| report(violation, format!("call {id}: {call:?}")));
        }
        for director in Node::DIRECTORS {
            match self.capacity.get(&director) {
                Some(used) if *used >= ALL_SLOTS => {}
                Some(used) => report(Violation::SlotsMissing, format!("{director} uses {used} of {ALL_SLOTS}")),
                None => report(Violation::NotExercised, format!("{director} has not filled any slot")),
            }
        }
        self.leaks().into_iter().for_each(|leak| report(Violation::Leak, leak));
        self.omissions().into_iter().for_each(|omission| report(Violation::NotExercised, omission));
        self.found.into_iter().for_each(|(violation, example)| report(violation, example));
        violations
    }
}

impl Call {
    fn new(plan: Plan, called_in: Phase) -> Self {
        Self { plan, called_in, runs: Vec::new(), next_index: 0, received_when_healed: false, returned: None }
    }

    fn violations(&self) -> impl Iterator<Item = Violation> {
        [self.check_runs(), self.check_result()].into_iter().flatten()
    }

    fn check_runs(&self) -> Option<Violation> {
        match (self.runs.len(), self.returned.as_ref().map(|(_, result)| result)) {
            (2.., _) if !self.plan.method.may_repeat() => Some(Violation::RanTwice),
            (1.., Some(CallResult::Failed(Executed::No, _))) => Some(Violation::RanDespiteExecutedNo),
            (0, Some(CallResult::Ok | CallResult::Failed(Executed::Yes, _))) => Some(Violation::ExecutedWithoutRun),
            _ => None,
        }
    }

    fn check_result(&self) -> Option<Violation> {
        let Some((returned_in, result)) = &self.returned else { return Some(Violation::NeverReturned) };
        let is_subscription = self.plan.method == Method::Watch;
        match result {
            CallResult::Late => Some(Violation::OutlivedDeadline),
            CallResult::Cancelled if is_subscription && *returned_in == Phase::Rest && !self.received_when_healed => {
                Some(Violation::SubscriptionStalled)
            }
            CallResult::Cancelled => None,
            _ if is_subscription => Some(Violation::SubscriptionEnded),
            CallResult::Ok => (self.next_index != self.plan.responses).then_some(Violation::ItemLostOrRepeated),
            CallResult::Failed(..) if self.plan.timeout_ms != Some(PATIENT_MS) => None,
            CallResult::Failed(..) => match (self.called_in, returned_in) {
                (Phase::Faults, _) => None,
                (_, Phase::Graceful) => Some(Violation::FailedByGracefulRestart),
                // The call has lasted into the faults.
                (Phase::Graceful, _) => None,
                _ => Some(Violation::FailedWithoutFault),
            },
        }
    }
}
