//! Computes medians, and the ratios between systems in each round.

use serde::Serialize;

use super::measure::{Measured, Outcome};
use crate::child::{Latency, LoadReport};

/// The median and the range of several values.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Spread {
    pub(super) median: f64,
    pub(super) min: f64,
    pub(super) max: f64,
}

impl Spread {
    /// Computes the median and the range of one or more values.
    pub(super) fn of(figures: &[f64]) -> Self {
        Self {
            median: median(figures),
            min: figures.iter().copied().fold(f64::INFINITY, f64::min),
            max: figures.iter().copied().fold(f64::NEG_INFINITY, f64::max),
        }
    }
}

/// Returns the median, or NaN if there are no values.
pub(crate) fn median(figures: &[f64]) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => f64::NAN,
        length if length % 2 == 1 => sorted[middle],
        _ => f64::midpoint(sorted[middle - 1], sorted[middle]),
    }
}

/// Returns a confidence interval of 95% for the median, or `None` if there are too few values.
///
/// The number of values below the median has a binomial distribution, whatever the distribution of the values. The
/// ranks of the bounds use its normal approximation (Conover, "Practical Nonparametric Statistics", section 3.2).
fn median_interval(figures: &[f64]) -> Option<(f64, f64)> {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = sorted.len() as f64;
    let rank = ((count - 1.96 * count.sqrt()) / 2.0) as usize;
    (rank > 0).then(|| (sorted[rank - 1], sorted[sorted.len() - rank]))
}

/// The medians of a contender over the rounds, with NaN for values that were not measured.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Medians {
    /// The number of calls per second, or of items per second for streams.
    pub(super) calls_per_second: f64,
    pub(super) p50_us: f64,
    pub(super) p99_us: f64,
    pub(super) p999_us: f64,
    pub(super) client_cpu_us_per_call: f64,
    pub(super) server_cpu_us_per_call: f64,
    pub(super) server_memory_bytes: f64,
    pub(super) flow_bytes_per_second: f64,
    pub(super) thread_switches_per_call: f64,
    pub(super) packets_per_call: f64,
    pub(super) system_calls_per_call: f64,
}

impl Medians {
    pub(super) fn of(measured: &Measured) -> Self {
        let median_of =
            |figure: fn(&LoadReport) -> f64| median(&measured.rounds.iter().map(figure).collect::<Vec<_>>());
        Self {
            calls_per_second: median_of(calls_per_second),
            p50_us: median_of(|report| latency(report, |latency| latency.p50_us)),
            p99_us: median_of(|report| latency(report, |latency| latency.p99_us)),
            p999_us: median_of(|report| latency(report, |latency| latency.p999_us)),
            client_cpu_us_per_call: median_of(|report| report.client_cpu_us / report.calls as f64),
            server_cpu_us_per_call: median_of(|report| report.server_cpu_us / report.calls as f64),
            server_memory_bytes: median_of(|report| report.server_memory_bytes as f64),
            flow_bytes_per_second: median_of(|report| report.flow_bytes_per_second.unwrap_or(f64::NAN)),
            thread_switches_per_call: median_of(|report| per_call(report, report.thread_switches)),
            packets_per_call: median_of(|report| per_call(report, report.packets)),
            system_calls_per_call: median_of(|report| per_call(report, report.system_calls)),
        }
    }
}

/// The ratios between the reference and a contender. A ratio above 1 means that the reference is better.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct Ratios {
    /// The rate of the reference, divided by the rate of the contender.
    pub(super) calls_per_second: Spread,
    /// The confidence interval of 95% for the median of `calls_per_second`. `None` with fewer than eight rounds.
    pub(super) calls_per_second_interval: Option<(f64, f64)>,
    /// The median latency of the contender, divided by that of the reference.
    pub(super) p50: Spread,
    /// The 99th percentile latency of the contender, divided by that of the reference.
    pub(super) p99: Spread,
}

impl Ratios {
    /// Compares the reference with `contender` within each round.
    pub(super) fn of(outcome: &Outcome, contender: &Measured) -> Option<Self> {
        let reference = outcome.contenders.first()?;
        let ratios = |ratio: fn(&LoadReport, &LoadReport) -> f64| -> Vec<f64> {
            reference.rounds.iter().zip(&contender.rounds).map(|(a, b)| ratio(a, b)).collect()
        };
        let spread = |ratio| Spread::of(&ratios(ratio));
        let rates = ratios(|a, b| calls_per_second(a) / calls_per_second(b));
        Some(Self {
            calls_per_second: Spread::of(&rates),
            calls_per_second_interval: median_interval(&rates),
            p50: spread(|a, b| latency(b, |latency| latency.p50_us) / latency(a, |latency| latency.p50_us)),
            p99: spread(|a, b| latency(b, |latency| latency.p99_us) / latency(a, |latency| latency.p99_us)),
        })
    }
}

/// A figure of a measurement, for which more is better.
pub(super) type Merit = fn(&LoadReport) -> f64;

/// Returns the median of a figure and its range over the rounds.
pub(super) fn spread(measured: &Measured, merit: Merit) -> Spread {
    Spread::of(&measured.rounds.iter().map(merit).collect::<Vec<_>>())
}

/// Returns the figure of `measured` divided by that of `other`, within each round.
pub(super) fn over(measured: &Measured, other: &Measured, merit: Merit) -> Spread {
    let rounds = measured.rounds.iter().zip(&other.rounds);
    Spread::of(&rounds.map(|(own, other)| merit(own) / merit(other)).collect::<Vec<_>>())
}

pub(super) fn calls_per_second(report: &LoadReport) -> f64 {
    report.calls as f64 / report.seconds
}

pub(super) fn calls_per_server_cpu_second(report: &LoadReport) -> f64 {
    report.calls as f64 / report.server_cpu_us * 1e6
}

fn per_call(report: &LoadReport, count: Option<u64>) -> f64 {
    count.map_or(f64::NAN, |count| count as f64 / report.calls as f64)
}

fn latency(report: &LoadReport, figure: fn(Latency) -> f64) -> f64 {
    report.latency.map_or(f64::NAN, figure)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Flavor;
    use crate::parent::plan::{Arrangement, Cell, Section};
    use crate::placement::Placement;
    use crate::systems::SystemName;

    fn measured(system: SystemName, calls_and_p50: &[(u64, f64)]) -> Measured {
        let report = |&(calls, p50_us)| LoadReport {
            calls,
            seconds: 2.0,
            latency: Some(Latency { p50_us, p99_us: p50_us * 2.0, p999_us: p50_us * 3.0 }),
            flow_bytes_per_second: None,
            client_cpu_us: calls as f64 * 4.0,
            server_cpu_us: calls as f64 * 5.0,
            server_memory_bytes: 1_000,
            thread_switches: None,
            packets: None,
            system_calls: None,
        };
        Measured {
            cell: Cell::idle(system, 1),
            arrangement: Arrangement::new(Flavor::Current, Flavor::Current, Placement::Free),
            rounds: calls_and_p50.iter().map(report).collect(),
        }
    }

    #[test]
    fn the_median_does_not_depend_on_the_order() {
        assert_eq!(median(&[3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), 2.5);
        assert!(median(&[]).is_nan());
    }

    #[test]
    fn the_interval_of_the_median_needs_eight_values() {
        let values = |count| (1..=count).rev().map(f64::from).collect::<Vec<_>>();
        assert_eq!(median_interval(&values(7)), None);
        assert_eq!(median_interval(&values(8)), Some((1.0, 8.0)));
        // The exact binomial distribution gives the same ranks.
        assert_eq!(median_interval(&values(100)), Some((40.0, 61.0)));
    }

    #[test]
    fn ratios_are_computed_within_each_round() {
        // The machine was twice as fast in the second round, which must not affect the ratio.
        let fast = measured(SystemName::Tarpc, &[(300, 10.0), (600, 5.0), (300, 10.0)]);
        let slow = measured(SystemName::Tonic, &[(100, 30.0), (200, 15.0), (150, 20.0)]);
        let outcome = Outcome { section: Section::Grid, contenders: vec![fast, slow] };
        let ratios = Ratios::of(&outcome, &outcome.contenders[1]).unwrap();
        let expected = Spread { median: 3.0, min: 2.0, max: 3.0 };
        assert_eq!(ratios.calls_per_second, expected);
        assert_eq!(ratios.p50, expected);
        assert_eq!(over(&outcome.contenders[0], &outcome.contenders[1], calls_per_second), expected);
    }

    #[test]
    fn the_ratio_of_a_contender_to_itself_is_one() {
        let only = measured(SystemName::Tonic, &[(100, 30.0)]);
        let outcome = Outcome { section: Section::Grid, contenders: vec![only] };
        let ratios = Ratios::of(&outcome, &outcome.contenders[0]).unwrap();
        assert_eq!(ratios.p99.median, 1.0);
    }

    #[test]
    fn processor_time_is_per_call() {
        let medians = Medians::of(&measured(SystemName::Tonic, &[(100, 1.0), (300, 1.0)]));
        assert_eq!(medians.client_cpu_us_per_call, 4.0);
        assert_eq!(medians.server_cpu_us_per_call, 5.0);
        assert_eq!(medians.calls_per_second, 100.0);
    }
}
