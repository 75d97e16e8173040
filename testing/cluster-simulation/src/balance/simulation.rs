//! The event loop of the simulation.

use std::{cmp::Reverse, collections::BinaryHeap, time::Duration};

use super::{
    caller::Caller,
    service::Service,
    system::System,
    trace::{Arrival, trace},
    workers::{Fault, SimulatedWorker},
};

use crate::Quantiles;
use rpcnet_cluster::__internal::{CallOutcome, TimedCall, TriedWorkers};
use rpcnet_membership::{Time, random::Random};

/// The parameters of a simulation.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The speed of each worker.
    pub speeds: Vec<f64>,
    /// The number of callers.
    pub callers: usize,
    /// The arrival pattern of calls.
    pub traffic: Traffic,
    /// The distribution of service times.
    pub service: Service,
    /// The time during which calls arrive, in seconds.
    pub seconds: f64,
    /// The duration of the warm-up in seconds. Calls that start during the warm-up are not counted.
    pub warmup: f64,
    /// The timeout of calls, in microseconds.
    pub timeout_us: u64,
    /// The maximum number of attempts for each call.
    pub attempts: usize,
    /// Whether calls are hedged.
    pub hedged: bool,
    /// The faults: the start time in seconds, the affected worker, and the fault.
    pub faults: Vec<(f64, usize, Fault)>,
    /// The tag `capacity` of each worker, or nothing.
    pub capacities: Vec<u32>,
    /// The number of workers in the zone of the callers. Calls to the others take 40 ms longer. `None` without zones.
    pub local_workers: Option<usize>,
}

/// The arrival pattern of calls.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Traffic {
    /// Calls arrive as a Poisson process, whether or not earlier ones have ended. The value is the load relative to the
    /// capacity of all workers.
    Open(f64),
    /// Each caller has a fixed number of calls in flight.
    Closed(usize),
}

/// The results of a simulation.
#[derive(Debug, Default)]
pub struct Outcomes {
    /// Latencies of successful calls, in seconds.
    pub latencies: Quantiles,
    /// The number of calls after the warm-up.
    pub calls: u64,
    /// The number of failed calls.
    pub failed: u64,
    /// The number of attempts, including hedged ones.
    pub attempts: u64,
    /// The number of hedged attempts.
    pub hedges: u64,
    /// For each call after the warm-up, its start time in seconds, and whether it succeeded.
    pub ended: Vec<(f64, bool)>,
    /// The time of each response in seconds, and the worker that sent it.
    pub answers: Vec<(f64, usize)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Arrival(usize),
    AtWorker(usize),
    /// A worker has finished the first call in its queue. The second value identifies the worker's process, so that the
    /// event is ignored after a crash.
    Served(usize, u32),
    Answer {
        attempt: usize,
        succeeded: bool,
        /// The number of calls from other callers in the worker's queue.
        others: u32,
    },
    Retry(usize),
    /// The caller decides whether to hedge an attempt.
    Hedge(usize),
    Timeout(usize),
    Fault(usize),
    /// A load report reaches a caller by gossip.
    Heard {
        caller: usize,
        worker: usize,
        in_flight: u32,
    },
    Sweep,
}

struct Call {
    arrival: Arrival,
    tried: TriedWorkers,
    attempts: usize,
    under_way: Vec<usize>,
    ended: bool,
}

impl Call {
    fn new(arrival: Arrival) -> Self {
        Self { arrival, tried: TriedWorkers::default(), attempts: 0, under_way: Vec::new(), ended: false }
    }
}

struct Attempt {
    call: usize,
    worker: usize,
    timed: Option<TimedCall>,
    given_up: bool,
}

/// A simulation of callers and workers.
pub struct Simulation {
    setup: Setup,
    random: Random,
    now_us: u64,
    events: BinaryHeap<Reverse<(u64, u64, Event)>>,
    sequence: u64,
    workers: Vec<SimulatedWorker>,
    lives: Vec<u32>,
    callers: Vec<Caller>,
    calls: Vec<Call>,
    attempts: Vec<Attempt>,
    outcomes: Outcomes,
}

impl Simulation {
    /// Creates a simulation.
    pub fn new(setup: &Setup, system: System, seed: u64) -> Self {
        let workers: Vec<_> = setup.speeds.iter().map(|&speed| SimulatedWorker::new(speed)).collect();
        let mut random = Random::new(seed ^ 0x5eed);
        let callers = (0..setup.callers).map(|_| Caller::new(system, setup, random.next_u64())).collect();
        let mut simulation = Self {
            lives: vec![0; workers.len()],
            calls: trace(setup, seed).into_iter().map(Call::new).collect(),
            setup: setup.clone(),
            random,
            now_us: 0,
            events: BinaryHeap::new(),
            sequence: 0,
            workers,
            callers,
            attempts: Vec::new(),
            outcomes: Outcomes::default(),
        };
        if let Traffic::Closed(calls) = setup.traffic {
            (0..setup.callers * calls).for_each(|call| simulation.call_again(call % setup.callers));
        }
        simulation.at(0, Event::Sweep);
        for (index, (at, ..)) in setup.faults.iter().enumerate() {
            simulation.at((at * 1e6) as u64, Event::Fault(index));
        }
        if let (Traffic::Open(_), Some(first)) = (setup.traffic, simulation.calls.first()) {
            simulation.at(first.arrival.at_us, Event::Arrival(0));
        }
        simulation
    }

    /// Runs the simulation, and returns its results.
    pub fn run(mut self) -> Outcomes {
        let end = match self.setup.traffic {
            // Leaves enough time for the last calls to finish or time out.
            Traffic::Open(_) => self.setup.seconds + self.setup.timeout_us.min(60_000_000) as f64 / 1e6,
            Traffic::Closed(_) => self.setup.seconds,
        };
        let end = (end * 1e6) as u64;
        while let Some(Reverse((at, _, event))) = self.events.pop() {
            if at > end {
                break;
            }
            self.now_us = at;
            self.on_event(event);
        }
        self.outcomes
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Arrival(call) => self.on_arrival(call),
            Event::AtWorker(attempt) => self.on_reaching(attempt),
            Event::Served(worker, life) => self.on_served(worker, life),
            Event::Answer { attempt, succeeded, others } => self.on_answer(attempt, succeeded, others),
            Event::Retry(call) => self.send_first(call),
            Event::Hedge(attempt) => self.on_hedge_due(attempt),
            Event::Timeout(call) => self.end(call, false),
            Event::Fault(index) => self.on_fault(index),
            Event::Heard { caller, worker, in_flight } => {
                self.callers[caller].on_gossiped_load(self.now(), worker, in_flight)
            }
            Event::Sweep => {
                self.callers.iter().for_each(|caller| caller.sweep(self.now()));
                self.gossip();
                self.at(self.now_us + 1_000_000, Event::Sweep);
            }
        }
    }

    /// Sends the workers' load to callers that receive load reports by gossip, at random times within a second.
    fn gossip(&mut self) {
        for caller in 0..self.callers.len() {
            for worker in 0..self.workers.len() {
                if self.callers[caller].listens() {
                    let in_flight = self.workers[worker].queued();
                    let after = self.random.below(1_000_000) as u64;
                    self.at(self.now_us + after, Event::Heard { caller, worker, in_flight });
                }
            }
        }
    }

    fn on_arrival(&mut self, call: usize) {
        if let (Traffic::Open(_), Some(next)) = (self.setup.traffic, self.calls.get(call + 1)) {
            self.at(next.arrival.at_us, Event::Arrival(call + 1));
        }
        let now = self.now();
        let caller = &self.callers[self.calls[call].arrival.caller];
        caller.budget.on_call(now);
        if self.setup.hedged {
            caller.hedging.on_call(now);
        }
        if self.setup.timeout_us != u64::MAX {
            self.at(self.now_us + self.setup.timeout_us, Event::Timeout(call));
        }
        self.send_first(call);
    }

    /// Makes the next call of a caller.
    fn call_again(&mut self, caller: usize) {
        let work = self.setup.service.draw(&mut self.random);
        self.calls.push(Call::new(Arrival { at_us: self.now_us, caller, work }));
        self.at(self.now_us, Event::Arrival(self.calls.len() - 1));
    }

    /// Sends an attempt of a call that has no other pending attempt.
    fn send_first(&mut self, call: usize) {
        let attempt = self.attempts.len();
        self.send(call);
        if self.setup.hedged && attempt < self.attempts.len() {
            self.look_later(attempt);
        }
    }

    /// Sends an attempt.
    fn send(&mut self, call: usize) {
        let (now, state) = (self.now(), &mut self.calls[call]);
        if state.ended {
            return;
        }
        let Arrival { caller, work, .. } = state.arrival;
        let Some(worker) = self.callers[caller].pick(now, &state.tried, work, &self.workers) else { return };
        let picked = self.callers[caller].worker(worker);
        state.tried.insert(picked);
        state.attempts += 1;
        let attempt = self.attempts.len();
        state.under_way.push(attempt);
        let timed = Some(picked.begin_timed_call(now));
        self.attempts.push(Attempt { call, worker, timed, given_up: false });
        self.workers[worker].held += 1;
        self.workers[worker].promise(self.now_us as f64 / 1e6, work);
        self.outcomes.attempts += u64::from(self.counts(call));
        self.at(self.now_us + ONE_WAY_US, Event::AtWorker(attempt));
    }

    fn on_reaching(&mut self, attempt: usize) {
        let Attempt { worker, call, .. } = self.attempts[attempt];
        let work = self.calls[call].arrival.work;
        match self.workers[worker].fault {
            Fault::Down => self.answer(attempt, false, ONE_WAY_US),
            Fault::Slow(micros) => self.answer(attempt, true, micros),
            Fault::Erring => self.answer(attempt, false, ONE_WAY_US),
            Fault::SlowCall(micros) => {
                self.workers[worker].fault = Fault::None;
                self.answer(attempt, true, micros);
            }
            Fault::Failing(share) if self.random.chance(share) => self.answer(attempt, false, ONE_WAY_US),
            Fault::Failing(_) | Fault::None | Fault::Renewed | Fault::Cold => {
                if let Some(takes) = self.workers[worker].arrive(attempt, work) {
                    self.serve(worker, takes);
                }
            }
        }
    }

    fn serve(&mut self, worker: usize, takes: f64) {
        let cold_calls = &mut self.workers[worker].cold_calls;
        let takes = if *cold_calls > 0 { COLD_SLOWDOWN * takes } else { takes };
        *cold_calls = cold_calls.saturating_sub(1);
        let at = self.now_us + ((takes * 1e6) as u64).max(1);
        self.at(at, Event::Served(worker, self.lives[worker]));
    }

    fn on_served(&mut self, worker: usize, life: u32) {
        if life != self.lives[worker] {
            return;
        }
        let attempts = &self.attempts;
        let (done, next) = self.workers[worker].finish(|attempt| attempts[attempt].given_up);
        if let Some(takes) = next {
            self.serve(worker, takes);
        }
        if let Some(attempt) = done {
            self.workers[worker].served += 1;
            self.answer(attempt, true, ONE_WAY_US);
        }
    }

    fn answer(&mut self, attempt: usize, succeeded: bool, after_us: u64) {
        let worker = &mut self.workers[self.attempts[attempt].worker];
        worker.held = worker.held.saturating_sub(1);
        if succeeded {
            self.outcomes.answers.push((self.now_us as f64 / 1e6, self.attempts[attempt].worker));
        }
        let others = self.others(attempt);
        let is_far = self.setup.local_workers.is_some_and(|local| self.attempts[attempt].worker >= local);
        let after_us = after_us + if is_far { FAR_US } else { 0 };
        self.at(self.now_us + after_us, Event::Answer { attempt, succeeded, others });
    }

    fn on_answer(&mut self, attempt: usize, succeeded: bool, others: u32) {
        let now = self.now();
        let Attempt { call, worker, given_up, .. } = self.attempts[attempt];
        let arrival = self.calls[call].arrival;
        let caller = &self.callers[arrival.caller];
        if given_up {
            return;
        }
        let outcome = match self.workers[worker].fault {
            _ if succeeded => CallOutcome::Success,
            Fault::Erring => CallOutcome::ErrorResponse,
            _ => CallOutcome::Failure,
        };
        if outcome != CallOutcome::Failure {
            caller.on_answer(now, worker, others);
        }
        if let Some(timed) = self.attempts[attempt].timed.take() {
            timed.end(now, outcome);
        }
        let state = &mut self.calls[call];
        state.under_way.retain(|&other| other != attempt);
        match () {
            () if succeeded => self.end(call, true),
            () if !state.under_way.is_empty() => {}
            () if state.attempts < self.setup.attempts && caller.budget.try_retry(now) => {
                let after = BACKOFF_US << (state.attempts - 1);
                let jittered = after - after / 5 + self.random.below(after as usize * 2 / 5) as u64;
                self.at(self.now_us + jittered, Event::Retry(call));
            }
            () => self.end(call, false),
        }
    }

    fn on_hedge_due(&mut self, attempt: usize) {
        let Attempt { call, ref timed, .. } = self.attempts[attempt];
        let state = &self.calls[call];
        if timed.is_none() || state.under_way.len() > 1 {
            return;
        }
        let (waited, within) = self.times(attempt);
        if self.callers[state.arrival.caller].hedging.try_spend_budget(self.now(), waited, within) {
            self.outcomes.hedges += u64::from(self.counts(call));
            self.send(call);
        } else {
            self.look_later(attempt);
        }
    }

    fn look_later(&mut self, attempt: usize) {
        let (waited, within) = self.times(attempt);
        let caller = self.calls[self.attempts[attempt].call].arrival.caller;
        let next = self.callers[caller].hedging.next_check_age(waited, within) - waited;
        self.at(self.now_us + next.as_micros() as u64, Event::Hedge(attempt));
    }

    /// Returns the time since an attempt was sent, and the time that remained until the call's deadline when the
    /// attempt was sent.
    fn times(&self, attempt: usize) -> (Duration, Duration) {
        let Attempt { call, ref timed, .. } = self.attempts[attempt];
        let began = timed.as_ref().map_or(self.now(), TimedCall::started_at);
        let deadline = self.calls[call].arrival.at_us.saturating_add(self.setup.timeout_us);
        (self.now().since(began), Time::from_micros(deadline).since(began))
    }

    /// Finishes a call, successfully or not.
    fn end(&mut self, call: usize, succeeded: bool) {
        if std::mem::replace(&mut self.calls[call].ended, true) {
            return;
        }
        let now = self.now();
        let arrival = self.calls[call].arrival;
        for attempt in std::mem::take(&mut self.calls[call].under_way) {
            self.attempts[attempt].given_up = true;
            if let Some(timed) = self.attempts[attempt].timed.take() {
                timed.end(now, if succeeded { CallOutcome::Cancelled } else { CallOutcome::Failure });
            }
        }
        if let Traffic::Closed(_) = self.setup.traffic {
            self.call_again(arrival.caller);
        }
        let micros = self.now_us - arrival.at_us;
        if succeeded {
            self.callers[arrival.caller].hedging.on_response(now, Duration::from_micros(micros));
        }
        if self.counts(call) {
            self.outcomes.calls += 1;
            self.outcomes.failed += u64::from(!succeeded);
            self.outcomes.ended.push((arrival.at_us as f64 / 1e6, succeeded));
            if succeeded {
                self.outcomes.latencies.add(micros as f64 / 1e6);
            }
        }
    }

    fn on_fault(&mut self, index: usize) {
        let (_, worker, fault) = self.setup.faults[index];
        if let Fault::SlowCall(_) = fault {
            self.workers[worker].fault = fault;
            return;
        }
        self.lives[worker] += 1;
        let lost = self.workers[worker].die();
        self.workers[worker].fault = fault;
        if fault == Fault::Cold {
            self.workers[worker].cold_calls = COLD_CALLS;
        }
        if matches!(fault, Fault::Renewed | Fault::Cold) {
            let now = self.now();
            self.callers.iter_mut().for_each(|caller| caller.renew(now, worker));
        }
        for attempt in lost {
            self.at(self.now_us + ONE_WAY_US, Event::Answer { attempt, succeeded: false, others: 0 });
        }
    }

    /// Returns the number of calls from other callers in the queue of the worker that received this attempt.
    fn others(&self, attempt: usize) -> u32 {
        let caller_of = |attempt: usize| self.calls[self.attempts[attempt].call].arrival.caller;
        let own = caller_of(attempt);
        let queue = self.workers[self.attempts[attempt].worker].attempts();
        queue.filter(|&other| caller_of(other) != own).count() as u32
    }

    fn counts(&self, call: usize) -> bool {
        self.calls[call].arrival.at_us as f64 >= self.setup.warmup * 1e6
    }

    fn now(&self) -> Time {
        Time::from_micros(self.now_us)
    }

    fn at(&mut self, at_us: u64, event: Event) {
        self.sequence += 1;
        self.events.push(Reverse((at_us, self.sequence, event)));
    }
}

/// The network latency between any two machines, in one direction.
const ONE_WAY_US: u64 = 250;
/// The additional round-trip time to another zone.
const FAR_US: u64 = 40_000;
/// The backoff before the second attempt. It doubles with each further attempt.
const BACKOFF_US: u64 = 10_000;

/// The number of slow calls of a cold worker, and the factor by which they are slower.
const COLD_CALLS: u32 = 100;
const COLD_SLOWDOWN: f64 = 3.0;
