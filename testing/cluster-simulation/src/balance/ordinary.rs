//! Scenarios with few workers, in which a strategy must keep its promises, and do no worse than round robin.

use rpcnet_cluster::balance::LoadBalancingStrategy::{self, LeastRequest, PeakEwma, RoundRobin, ZoneAware};

use super::{
    figures::{Bar, Figure, Figures},
    scenarios::{MEAN, RunOptions, each, fifty, succeeded},
    service::Service,
    simulation::{Outcomes, Setup, Simulation, Traffic},
    system::System,
    workers::Fault,
};

fn few(workers: usize, callers: usize, traffic: Traffic) -> Setup {
    Setup { speeds: vec![1.0; workers], callers, traffic, ..fifty(Service::Exponential(MEAN)) }
}

fn run(setup: &Setup, strategy: LoadBalancingStrategy, seed: u64) -> Outcomes {
    Simulation::new(setup, System::Strategy(strategy), seed).run()
}

/// Calls `measure` with each seed, and returns the figures that it has added.
fn measure(options: &RunOptions<'_>, measure: impl Fn(u64, &mut Figures)) -> Vec<Figure> {
    let mut figures = Figures::default();
    each(options, 1, |seed, done| {
        measure(seed, &mut figures);
        done();
    });
    figures.finish()
}

/// Returns the percentage of the responses that come from the first `workers` workers.
fn share_of_first(outcomes: &Outcomes, workers: usize) -> f64 {
    let own = outcomes.answers.iter().filter(|(_, worker)| *worker < workers).count();
    100.0 * own as f64 / outcomes.answers.len() as f64
}

/// Measures whether a worker attracts calls by failing quickly. With round robin, a quarter of the calls fail.
pub(super) fn errors(options: &RunOptions<'_>) -> Vec<Figure> {
    measure(options, |seed, figures| {
        for (callers, traffic) in [(1, Traffic::Open(0.5)), (10, Traffic::Open(0.5)), (1, Traffic::Closed(8))] {
            let setup = Setup { faults: vec![(5.0, 0, Fault::Erring)], ..few(4, callers, traffic) };
            for strategy in [PeakEwma, LeastRequest] {
                let failed = 100.0 - succeeded(&run(&setup, strategy, seed));
                let name = format!("{strategy:?}, {callers} callers, {traffic:?}: failed");
                figures.add(name, "%", failed, Some(Bar::AtMost(25.0)));
            }
        }
    })
}

/// Measures the throughput in the five seconds after two slow calls.
pub(super) fn slow_calls(options: &RunOptions<'_>) -> Vec<Figure> {
    let faults = [0, 1].map(|worker| (10.0, worker, Fault::SlowCall(3_000_000))).into();
    let setup = Setup { faults, seconds: 18.0, warmup: 13.0, ..few(3, 1, Traffic::Closed(6)) };
    measure(options, |seed, figures| {
        let [default, round_robin] = [PeakEwma, RoundRobin].map(|strategy| run(&setup, strategy, seed).calls as f64);
        figures.add("calls relative to RoundRobin", "x", default / round_robin, Some(Bar::AtLeast(1.0)));
    })
}

/// Measures the gain over round robin if one worker is slow.
pub(super) fn slow_worker(options: &RunOptions<'_>) -> Vec<Figure> {
    measure(options, |seed, figures| {
        for (calls, gain) in [(1, 2.5), (8, 4.0)] {
            let setup = Setup { speeds: vec![0.1, 1.0, 1.0, 1.0], ..few(4, 1, Traffic::Closed(calls)) };
            let [default, round_robin] = [PeakEwma, RoundRobin].map(|strategy| run(&setup, strategy, seed));
            let ratio = default.calls as f64 / round_robin.calls as f64;
            figures.add(
                format!("{calls} at a time: calls relative to RoundRobin"),
                "x",
                ratio,
                Some(Bar::AtLeast(gain)),
            );
            figures.add(format!("{calls} at a time: share of the slow worker"), "%", share_of_first(&default, 1), None);
        }
    })
}

/// Measures how many calls stay in a zone that has capacity, and the latency if it has too little.
pub(super) fn zones(options: &RunOptions<'_>) -> Vec<Figure> {
    let zoned = |callers, traffic| Setup { local_workers: Some(2), ..few(8, callers, traffic) };
    measure(options, |seed, figures| {
        for (name, traffic) in [("one call at a time", Traffic::Closed(1)), ("zone half loaded", Traffic::Open(0.125))]
        {
            let local = share_of_first(&run(&zoned(1, traffic), ZoneAware, seed), 2);
            figures.add(format!("{name}: calls in the zone"), "%", local, Some(Bar::AtLeast(95.0)));
        }
        for callers in [1, 10] {
            let overloaded = zoned(callers, Traffic::Open(0.6));
            let [zoned, round_robin] = [ZoneAware, RoundRobin].map(|strategy| run(&overloaded, strategy, seed));
            let name = format!("2.4 times the zone's capacity, {callers} callers");
            // Calls queue in their zone before they leave it, so these limits are above 1.
            for (quantile, label, limit) in [(0.5, "p50", 1.5), (0.99, "p99", 5.0)] {
                let ratio = zoned.latencies.at(quantile) / round_robin.latencies.at(quantile);
                figures.add(format!("{name}: {label} relative to RoundRobin"), "x", ratio, Some(Bar::AtMost(limit)));
            }
            figures.add(format!("{name}: calls in the zone"), "%", share_of_first(&zoned, 2), None);
        }
    })
}

/// Measures whether calls are distributed like the capacities. The larger worker should get two thirds.
pub(super) fn weights(options: &RunOptions<'_>) -> Vec<Figure> {
    measure(options, |seed, figures| {
        for (strategy, calls) in [PeakEwma, LeastRequest].into_iter().flat_map(|one| [(one, 1), (one, 2), (one, 12)]) {
            // A larger worker is no faster for a single call.
            let speeds = vec![if calls == 1 { 1.0 } else { 2.0 }, 1.0];
            let setup = Setup { speeds, capacities: vec![20, 10], ..few(2, 1, Traffic::Closed(calls)) };
            let excess = (share_of_first(&run(&setup, strategy, seed), 1) - 200.0 / 3.0).abs();
            let bar = Bar::AtMost(if calls == 2 { 15.0 } else { 5.0 });
            figures.add(format!("{strategy:?}, {calls} at a time: distance from two thirds"), "%", excess, Some(bar));
        }
    })
}
