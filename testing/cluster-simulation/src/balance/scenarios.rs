//! The scenarios and their measurements.

use super::{
    figures::{Bar, Figure, Figures},
    ordinary,
    service::Service,
    simulation::{Outcomes, Setup, Simulation, Traffic},
    system::System,
    workers::Fault,
};
use rpcnet_cluster::balance::LoadBalancingStrategy;

/// A scenario.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The name used on the command line.
    pub name: &'static str,
    /// The description for the help text.
    pub about: &'static str,
    run: fn(&RunOptions<'_>) -> Vec<Figure>,
}

/// The options for a run.
pub struct RunOptions<'a> {
    /// The number of simulations, each with its own random seed.
    pub seeds: u64,
    /// The seed of the first simulation. Each further simulation uses the next number.
    pub first_seed: u64,
    /// Whether to also simulate the systems that no limit refers to.
    pub with_comparisons: bool,
    /// Called with the completed fraction of the run, from 0 to 1.
    pub progress: &'a dyn Fn(f64),
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Self; 15] = [
        Self::new("exponential", "50 equal workers, 20 callers, load 0.8, exponential service times", |options| {
            latencies(options, &fifty(Service::Exponential(MEAN)))
        }),
        Self::new("heavy", "50 equal workers, 20 callers, load 0.8, bounded Pareto service times", |options| {
            latencies(options, &fifty(Service::Pareto(MEAN, 1.5, 1_000.0)))
        }),
        Self::new("lognormal", "50 equal workers, 20 callers, load 0.8, lognormal service times", |options| {
            latencies(options, &fifty(Service::Lognormal(MEAN, 1.0)))
        }),
        Self::new("uneven", "Like \"exponential\", but with workers of speed 1, 2 and 4", |options| {
            let speeds = (0..50).map(|index| [1.0, 2.0, 4.0][index % 3]).collect();
            latencies(options, &Setup { speeds, ..fifty(Service::Exponential(MEAN)) })
        }),
        Self::new("stuck", "11 workers, one of which responds after 2 s; calls time out after 1 s", stuck),
        Self::new("outage", "All 10 workers are down for 30 s", outage),
        Self::new("failing", "One of 10 workers fails half of its calls", failing),
        Self::new("restarts", "Ten workers restart one after the other, and lose their calls in flight", restarts),
        Self::new("rolling", "Four workers are replaced one after the other, at load 0.5 and 0.7", rolling),
        Self::new("return", "One of four workers returns; callers have a fixed number of calls in flight", returning),
        Self::new("errors", "One of four workers answers at once with an error that has no class", ordinary::errors),
        Self::new("slow-calls", "Two of three workers serve one call of 3 s each", ordinary::slow_calls),
        Self::new("slow-worker", "One of four workers is ten times slower", ordinary::slow_worker),
        Self::new("zones", "Two workers in the callers' zone, and six that are 40 ms away", ordinary::zones),
        Self::new("weights", "Two workers with the capacities 2 and 1", ordinary::weights),
    ];

    const fn new(name: &'static str, about: &'static str, run: fn(&RunOptions<'_>) -> Vec<Figure>) -> Self {
        Self { name, about, run }
    }

    /// Runs the scenario with each seed.
    pub fn run(&self, options: &RunOptions<'_>) -> Vec<Figure> {
        (self.run)(options)
    }
}

pub(super) const MEAN: f64 = 0.01;
pub(super) const DEFAULT: System = System::Strategy(LoadBalancingStrategy::PeakEwma);

pub(super) fn fifty(service: Service) -> Setup {
    Setup {
        speeds: vec![1.0; 50],
        callers: 20,
        traffic: Traffic::Open(0.8),
        service,
        seconds: 40.0,
        warmup: 10.0,
        timeout_us: u64::MAX,
        attempts: 1,
        hedged: false,
        faults: Vec::new(),
        capacities: Vec::new(),
        local_workers: None,
    }
}

pub(super) fn each(options: &RunOptions<'_>, runs: usize, mut run: impl FnMut(u64, &mut dyn FnMut())) {
    let mut done = 0;
    for seed in options.first_seed..options.first_seed + options.seeds {
        run(seed, &mut || {
            done += 1;
            (options.progress)(f64::from(done) / (runs as f64 * options.seeds as f64));
        });
    }
}

/// Measures latencies with each strategy, compared with random choice and with an oracle.
fn latencies(options: &RunOptions<'_>, setup: &Setup) -> Vec<Figure> {
    use LoadBalancingStrategy::{LeastRequest, PeakEwma, Random, RoundRobin};
    let mut others = vec![
        DEFAULT,
        System::Unreported(PeakEwma),
        System::Gossiped(PeakEwma),
        System::Strategy(LeastRequest),
        System::TrueCounts,
        System::ShortestQueue,
        System::TrueWork,
        System::Strategy(RoundRobin),
    ];
    others.retain(|system| options.with_comparisons || *system == DEFAULT);
    let mut figures = Figures::default();
    each(options, others.len() + 3, |seed, done| {
        let mut run = |system| {
            let outcomes = Simulation::new(setup, system, seed).run();
            done();
            let at = |share| outcomes.latencies.at(share) * 1e3;
            (at(0.5), at(0.99), at(0.999))
        };
        let (oracle, lot, own) = (run(System::Oracle), run(System::Strategy(Random)), run(System::OwnCounts));
        let mut show = |name: &str, (p50, p99, p999): (f64, f64, f64), bars: [Option<Bar>; 3]| {
            figures.add(format!("{name}: p50"), "ms", p50, None);
            figures.add(format!("{name}: p99"), "ms", p99, None);
            figures.add(format!("{name}: p99.9"), "ms", p999, None);
            figures.add(format!("{name}: p99 relative to the oracle"), "x", p99 / oracle.1, bars[0]);
            figures.add(format!("{name}: p99 relative to Random"), "x", p99 / lot.1, bars[1]);
            figures.add(format!("{name}: p99 relative to \"best of two by own counts\""), "x", p99 / own.1, bars[2]);
        };
        show(&System::Oracle.name(), oracle, [None; 3]);
        show(&System::Strategy(Random).name(), lot, [None; 3]);
        show(&System::OwnCounts.name(), own, [None; 3]);
        for &system in &others {
            let bars = [Some(Bar::AtMost(1.8)), Some(Bar::AtMost(0.6)), Some(Bar::AtMost(1.0))];
            show(&system.name(), run(system), if system == DEFAULT { bars } else { [None; 3] });
        }
    });
    figures.finish()
}

/// Measures how many calls succeed while one worker is stuck.
fn stuck(options: &RunOptions<'_>) -> Vec<Figure> {
    use LoadBalancingStrategy::{LeastRequest, RoundRobin};
    let setup = Setup {
        speeds: vec![1.0; 11],
        callers: 10,
        traffic: Traffic::Open(0.5),
        seconds: 120.0,
        warmup: 0.0,
        timeout_us: 1_000_000,
        faults: vec![(0.0, 3, Fault::Slow(2_000_000))],
        ..fifty(Service::Exponential(MEAN))
    };
    let later = Setup { faults: vec![(30.0, 3, Fault::Slow(2_000_000))], ..setup.clone() };
    let hedged = |setup: &Setup| Setup { hedged: true, ..setup.clone() };
    let mut runs = vec![
        ("default", setup.clone(), DEFAULT, Some(99.9)),
        ("default, hedged", hedged(&setup), DEFAULT, Some(99.99)),
        ("default, stuck from 30 s on", later.clone(), DEFAULT, Some(99.9)),
        ("default, stuck from 30 s on, hedged", hedged(&later), DEFAULT, Some(99.99)),
        ("LeastRequest", setup.clone(), System::Strategy(LeastRequest), None),
        ("RoundRobin", setup.clone(), System::Strategy(RoundRobin), None),
        ("best of two by own counts", setup, System::OwnCounts, None),
    ];
    runs.retain(|(.., bar)| options.with_comparisons || bar.is_some());
    let mut figures = Figures::default();
    each(options, runs.len(), |seed, done| {
        for (name, setup, system, bar) in &runs {
            let outcomes = Simulation::new(setup, *system, seed).run();
            done();
            figures.add(format!("{name}: succeeded"), "%", succeeded(&outcomes), bar.map(Bar::AtLeast));
            figures.add(format!("{name}: p99"), "ms", outcomes.latencies.at(0.99) * 1e3, None);
            if setup.hedged {
                let extra = 100.0 * outcomes.hedges as f64 / outcomes.calls as f64;
                figures.add(format!("{name}: hedges"), "%", extra, Some(Bar::AtMost(2.0)));
            }
        }
    });
    figures.finish()
}

/// Measures the number of attempts during an outage of all workers, and the time until recovery.
fn outage(options: &RunOptions<'_>) -> Vec<Figure> {
    const DOWN: (f64, f64) = (20.0, 50.0);
    let workers = 10;
    let at = |at: f64, fault| (0..workers).map(move |worker| (at, worker, fault));
    let setup = Setup {
        speeds: vec![1.0; workers],
        callers: 10,
        traffic: Traffic::Open(0.6),
        seconds: 70.0,
        warmup: DOWN.0,
        timeout_us: 1_000_000,
        attempts: 3,
        faults: at(DOWN.0, Fault::Down).chain(at(DOWN.1, Fault::None)).collect(),
        ..fifty(Service::Exponential(MEAN))
    };
    let during = Setup { seconds: DOWN.1, ..setup.clone() };
    let mut figures = Figures::default();
    each(options, 2, |seed, done| {
        let outcomes = Simulation::new(&during, DEFAULT, seed).run();
        done();
        // Each caller's retry budget always allows ten retries per second, which accumulate for up to ten seconds.
        let floor = during.callers as f64 * 10.0 * (DOWN.1 - DOWN.0 + 10.0);
        let attempts = (outcomes.attempts as f64 - floor).max(0.0) / outcomes.calls as f64;
        figures.add("attempts per call, minus guaranteed retries", "x", attempts, Some(Bar::AtMost(1.1)));
        figures.add("attempts per call", "x", outcomes.attempts as f64 / outcomes.calls as f64, None);
        let outcomes = Simulation::new(&setup, DEFAULT, seed).run();
        done();
        let last_failed =
            outcomes.ended.iter().filter(|(_, succeeded)| !succeeded).map(|(at, _)| *at).fold(0.0, f64::max);
        figures.add("time from recovery to the last failed call", "s", last_failed - DOWN.1, Some(Bar::AtMost(2.0)));
        figures.add(
            "time until every worker gets its share",
            "s",
            shares_even(&outcomes, workers, DOWN.1),
            Some(Bar::AtMost(2.0)),
        );
    });
    figures.finish()
}

/// Returns the number of seconds after `from` until the load is balanced. From then on, each worker answers at least
/// half of its fair share of calls in every second.
fn shares_even(outcomes: &Outcomes, workers: usize, from: f64) -> f64 {
    const SLOT: f64 = 1.0;
    let slot_of = |at: f64| ((at - from) / SLOT) as usize;
    let last = outcomes.answers.iter().map(|(at, _)| *at).fold(from, f64::max);
    let mut counts = vec![vec![0u32; workers]; slot_of(last) + 1];
    for (at, worker) in outcomes.answers.iter().filter(|(at, _)| *at >= from) {
        counts[slot_of(*at)][*worker] += 1;
    }
    // The last second is incomplete.
    counts.pop();
    let is_even = |counts: &Vec<u32>| {
        let share = counts.iter().sum::<u32>() as f64 / workers as f64;
        counts.iter().all(|&count| f64::from(count) >= share / 2.0)
    };
    let uneven = counts.iter().rposition(|counts| !is_even(counts)).map_or(0, |slot| slot + 1);
    uneven as f64 * SLOT
}

/// Measures the effect of a worker that fails half of its calls immediately.
fn failing(options: &RunOptions<'_>) -> Vec<Figure> {
    let setup = Setup {
        speeds: vec![1.0; 10],
        callers: 5,
        traffic: Traffic::Open(0.5),
        seconds: 120.0,
        warmup: 0.0,
        timeout_us: 1_000_000,
        faults: vec![(20.0, 3, Fault::Failing(0.5))],
        ..fifty(Service::Exponential(MEAN))
    };
    let retried = Setup { attempts: 3, ..setup.clone() };
    let runs = [("default", &setup, Some(99.5)), ("default, retried", &retried, Some(99.99))];
    run_all(options, &runs)
}

/// Measures the effect of workers that restart one after the other without draining.
fn restarts(options: &RunOptions<'_>) -> Vec<Figure> {
    let workers = 10;
    let restart = |worker: usize| {
        let at = 20.0 + 8.0 * worker as f64;
        [(at, worker, Fault::Down), (at + 2.0, worker, Fault::None)]
    };
    let setup = Setup {
        speeds: vec![1.0; workers],
        callers: 10,
        traffic: Traffic::Open(0.5),
        seconds: 120.0,
        warmup: 0.0,
        timeout_us: 1_000_000,
        faults: (0..workers).flat_map(restart).collect(),
        ..fifty(Service::Exponential(MEAN))
    };
    let retried = Setup { attempts: 3, ..setup.clone() };
    run_all(options, &[("default", &setup, None), ("default, retried", &retried, Some(99.99))])
}

/// Measures latencies during a rolling restart in which callers lose their statistics, relative to one in which they keep
/// them. Also measures it with cold workers.
fn rolling(options: &RunOptions<'_>) -> Vec<Figure> {
    const FROM: f64 = 20.0;
    let workers = 4;
    let replaced = |by: Fault| {
        let times = (0..workers).map(|worker| (FROM + 5.0 * worker as f64, worker));
        times.flat_map(move |(at, worker)| [(at, worker, Fault::Down), (at + 1.0, worker, by)]).collect()
    };
    let setup = |load: f64, by: Fault| Setup {
        speeds: vec![1.0; workers],
        callers: 10,
        traffic: Traffic::Open(load),
        seconds: 60.0,
        warmup: FROM,
        timeout_us: 5_000_000,
        attempts: 3,
        faults: replaced(by),
        ..fifty(Service::Exponential(MEAN))
    };
    let loads = [0.5, 0.7];
    let mut figures = Figures::default();
    each(options, 3 * loads.len(), |seed, done| {
        for load in loads {
            let p99 = [Fault::Renewed, Fault::None, Fault::Cold].map(|by| {
                let outcomes = Simulation::new(&setup(load, by), DEFAULT, seed).run();
                done();
                outcomes.latencies.at(0.99)
            });
            figures.add(format!("load {load}: p99"), "ms", p99[0] * 1e3, None);
            figures.add(format!("load {load}: p99 with cold workers"), "ms", p99[2] * 1e3, None);
            figures.add(
                format!("load {load}: p99 relative to workers with statistics"),
                "x",
                p99[0] / p99[1],
                Some(Bar::AtMost(1.5)),
            );
        }
    });
    figures.finish()
}

/// Measures how soon a returning worker gets its fair share of calls if callers have a fixed number of calls in flight.
fn returning(options: &RunOptions<'_>) -> Vec<Figure> {
    const AWAY: (f64, f64) = (5.0, 10.0);
    let workers = 4;
    let setup = Setup {
        speeds: vec![1.0; workers],
        seconds: 30.0,
        warmup: 0.0,
        attempts: 3,
        faults: vec![(AWAY.0, 3, Fault::Down), (AWAY.1, 3, Fault::None)],
        ..fifty(Service::Exponential(MEAN))
    };
    let traffic = [(20, 1), (20, 4), (40, 1), (8, 2), (4, 16), (2, 2)];
    let mut figures = Figures::default();
    each(options, traffic.len(), |seed, done| {
        for (callers, calls) in traffic {
            let setup = Setup { callers, traffic: Traffic::Closed(calls), ..setup.clone() };
            let outcomes = Simulation::new(&setup, DEFAULT, seed).run();
            done();
            let name = format!("{callers} callers, {calls} calls each");
            let even = shares_even(&outcomes, workers, AWAY.1);
            figures.add(format!("{name}: time until the worker gets its share"), "s", even, Some(Bar::AtMost(10.0)));
            let last = outcomes.answers.iter().filter(|(at, _)| *at > 20.0);
            let (all, own) = last.fold((0, 0), |(all, own), (_, worker)| (all + 1, own + u32::from(*worker == 3)));
            figures.add(format!("{name}: worker's final share"), "%", 100.0 * f64::from(own) / f64::from(all), None);
            figures.add(format!("{name}: p99"), "ms", outcomes.latencies.at(0.99) * 1e3, None);
        }
    });
    figures.finish()
}

fn run_all(options: &RunOptions<'_>, runs: &[(&str, &Setup, Option<f64>)]) -> Vec<Figure> {
    let mut figures = Figures::default();
    each(options, runs.len(), |seed, done| {
        for (name, setup, bar) in runs {
            let outcomes = Simulation::new(setup, DEFAULT, seed).run();
            done();
            figures.add(format!("{name}: succeeded"), "%", succeeded(&outcomes), bar.map(Bar::AtLeast));
            figures.add(format!("{name}: p99"), "ms", outcomes.latencies.at(0.99) * 1e3, None);
        }
    });
    figures.finish()
}

pub(super) fn succeeded(outcomes: &Outcomes) -> f64 {
    100.0 * (outcomes.calls - outcomes.failed) as f64 / outcomes.calls as f64
}
