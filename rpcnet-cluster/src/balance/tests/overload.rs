//! Tests with workers that refuse calls because they are at their limit of concurrent calls.

use super::*;

/// Simulates workers with concurrency limits, and one client that retries and sheds calls like a cluster client, in
/// virtual time.
struct Simulation {
    strategy: LoadBalancingStrategy,
    candidates: Candidates,
    limits: Vec<usize>,
    running: Vec<(Time, usize, TimedCall)>,
    budget: RetryBudget,
    shedder: LoadShedder,
    stats: Counts,
}

/// The results of the calls during one [`Simulation::run`]: failed calls, and accepted and refused attempts by worker.
#[derive(Debug, Default)]
struct Counts {
    failed: usize,
    served: Vec<usize>,
    refused: Vec<usize>,
}

const CALL_TAKES: Duration = Duration::from_millis(200);
const REFUSAL_TAKES: Duration = Duration::from_millis(1);
const ATTEMPTS_MAX: usize = 3;

impl Simulation {
    fn new(strategy: LoadBalancingStrategy, limits: &[usize]) -> Self {
        // The local zone contains the first half of the workers.
        let zone = |index| if 2 * index < limits.len() { "near" } else { "far" };
        let workers = workers((0..limits.len()).map(|index| info(index, &[("zone", zone(index))])));
        let options = CandidateOptions { local_zone: Some("near".into()), ..CandidateOptions::default() };
        Self {
            strategy,
            candidates: Candidates::new(workers.iter().cloned(), &options),
            limits: limits.to_vec(),
            running: Vec::new(),
            budget: RetryBudget::default(),
            shedder: LoadShedder::new(1),
            stats: Counts::default(),
        }
    }

    /// Makes `rate` calls per second. `from` and `to` are the start and end of the run, in seconds of virtual time.
    fn run(&mut self, rate: u64, from: u64, to: u64) -> Counts {
        self.stats = Counts { failed: 0, served: vec![0; self.limits.len()], refused: vec![0; self.limits.len()] };
        for call in from * rate..to * rate {
            let now = NOW + Duration::from_micros(call * 1_000_000 / rate);
            self.stats.failed += usize::from(!self.call(now, call));
        }
        std::mem::take(&mut self.stats)
    }

    /// Makes a call, and returns whether a worker accepted it.
    fn call(&mut self, mut now: Time, key: u64) -> bool {
        if !self.shedder.admit(now) {
            return false;
        }
        self.budget.on_call(now);
        let mut tried = TriedWorkers::default();
        for attempt in 1..=ATTEMPTS_MAX {
            self.end_calls(now);
            let request = PickRequest::new(now).with_tried(&tried).with_affinity_key(key % 16);
            let index = pick(&self.candidates, self.strategy, &request);
            let worker = &self.candidates.all_workers()[index];
            let call = worker.begin_timed_call(now);
            if self.running.iter().filter(|(_, other, _)| *other == index).count() < self.limits[index] {
                self.stats.served[index] += 1;
                self.running.push((now + CALL_TAKES, index, call));
                return true;
            }
            tried.insert(worker);
            now = now + REFUSAL_TAKES;
            call.end(now, CallOutcome::Overloaded);
            self.shedder.on_outcome(now, CallOutcome::Overloaded);
            self.stats.refused[index] += 1;
            if attempt == ATTEMPTS_MAX || !self.budget.try_retry(now) {
                break;
            }
            self.shedder.on_retry(now);
        }
        false
    }

    fn end_calls(&mut self, now: Time) {
        for (end, _, call) in self.running.extract_if(.., |(end, ..)| *end <= now) {
            call.end(end, CallOutcome::Success);
            self.shedder.on_outcome(end, CallOutcome::Success);
        }
    }
}

#[test]
fn calls_succeed_while_half_of_the_workers_refuse_calls() {
    let mut failures = Vec::new();
    for strategy in STRATEGIES {
        for (rate, limits) in [(50, [1, 1, 100, 100]), (50, [0, 0, 100, 100]), (1_000, [5, 5, 1_000, 1_000])] {
            let counts = Simulation::new(strategy, &limits).run(rate, 0, 60);
            if counts.failed > 0 {
                failures.push((strategy, limits, counts));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
fn overloaded_workers_get_equal_shares_and_few_retries() {
    const RATE: u64 = 400;
    for strategy in STRATEGIES {
        let mut simulation = Simulation::new(strategy, &[5; 4]);
        simulation.run(RATE, 0, 20);
        let counts = simulation.run(RATE, 20, 60);
        // Each worker can serve 25 calls per second.
        assert!(counts.served.iter().all(|&served| served > 40 * 20), "{strategy:?}: {counts:?}");
        let attempts = counts.served.iter().chain(&counts.refused).sum::<usize>();
        let retries_max = 40 * (RATE as usize / 10 + 10);
        assert!(attempts <= 40 * RATE as usize + retries_max, "{strategy:?}: {counts:?}");
    }
}

#[test]
fn workers_get_their_share_again_soon_after_an_overload() {
    for strategy in STRATEGIES {
        let mut simulation = Simulation::new(strategy, &[0, 100, 100, 100]);
        let counts = simulation.run(100, 0, 10);
        assert!((1..50).contains(&counts.refused[0]), "{strategy:?}: {counts:?}");
        simulation.limits[0] = 100;
        simulation.run(100, 10, 14);
        let counts = simulation.run(100, 14, 24);
        // With affinity, the worker has two of the 16 keys.
        assert!(counts.served[0] > 100, "{strategy:?}: {counts:?}");
    }
}

#[test]
fn workers_that_refuse_a_call_and_reconnect_do_not_attract_calls() {
    let workers = equal(4);
    end(&workers[0], NOW, REFUSAL_TAKES, CallOutcome::Overloaded);
    workers[0].stats().on_reconnect(after(100));
    let candidates = prepared(&workers);
    let request = PickRequest::new(after(200));
    for strategy in STRATEGIES {
        let picks = (0..1_000).filter(|_| pick(&candidates, strategy, &request) == 0).count();
        assert!(picks < 50, "{strategy:?}: {picks} of 1,000 calls");
    }
}

#[test]
fn refusal_stays_expired_until_its_timestamp_wraps_after_49_days() {
    let worker = &equal(1)[0];
    end(worker, NOW, REFUSAL_TAKES, CallOutcome::Overloaded);
    let share_after = |seconds| worker.stats().share_after_refusal(NOW + Duration::from_secs(seconds));
    assert!(share_after(1) < 0.1);
    for days in [1, 25, 40, 49] {
        assert_eq!(share_after(days * 24 * 3600), 1.0, "{days} days");
    }
}
