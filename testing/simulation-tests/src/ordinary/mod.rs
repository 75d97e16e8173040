//! Checks that the adaptive mechanisms never hurt an ordinary application.
//!
//! A seed determines a [`Plan`]: an application and one passing disturbance. The plan runs twice, with the default
//! settings and with a reference that has no such mechanisms.

mod callers;
mod plan;
mod service;
mod simulation;

use std::{fmt, time::Duration};

use callers::Failures;
pub use plan::Plan;

/// The mechanisms that a run uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setup {
    Default,
    /// Round robin among all connected workers, without load shedding or a retry budget. Its methods are `no_cancel`,
    /// so that no mechanism may treat a late call as useless.
    Reference,
}

/// The failed calls of the well-behaved callers with both setups.
#[derive(Debug)]
pub struct Comparison {
    plan: Plan,
    pairs: Vec<Pair>,
}

/// One run with each setup.
#[derive(Debug)]
struct Pair {
    default: Failures,
    reference: Failures,
}

impl Comparison {
    /// Runs a plan with both setups.
    ///
    /// The seed does not determine rpcnet's jitter, and a queue that is close to the timeout amplifies it: two runs with
    /// one setup can differ by as much as the limits. So if the first pair exceeds a limit, the medians of
    /// five pairs decide, including the first one.
    ///
    /// # Errors
    ///
    /// Returns an error if a host of the simulation has failed.
    pub fn run(plan: Plan) -> turmoil::Result<Self> {
        let mut comparison = Self { plan, pairs: Vec::new() };
        comparison.add_pair()?;
        if !comparison.violations().is_empty() {
            (1..PAIRS).try_for_each(|_| comparison.add_pair())?;
        }
        Ok(comparison)
    }

    fn add_pair(&mut self) -> turmoil::Result {
        let default = simulation::run(&self.plan, Setup::Default)?;
        let reference = simulation::run(&self.plan, Setup::Reference)?;
        self.pairs.push(Pair { default, reference });
        Ok(())
    }

    /// Returns the rules that the default settings have violated.
    pub fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        if self.median(Pair::excess_percent) > EXCESS_PERCENT_MAX {
            violations.push(format!("too many calls fail: {self}"));
        }
        if self.median(Pair::lag_seconds) > LAG_MAX.as_secs_f64() {
            violations.push(format!("calls fail for too long: {self}"));
        }
        let ended = self.pairs.iter().find_map(|pair| pair.default.subscriptions.first());
        violations.extend(ended.map(|error| format!("a subscription has ended: {error}")));
        violations
    }

    fn median(&self, figure: fn(&Pair, &Plan) -> f64) -> f64 {
        let mut figures: Vec<_> = self.pairs.iter().map(|pair| figure(pair, &self.plan)).collect();
        figures.sort_by(f64::total_cmp);
        figures[figures.len() / 2]
    }
}

impl Pair {
    /// Returns how many more calls fail than in the reference, as a percentage of all calls.
    fn excess_percent(&self, plan: &Plan) -> f64 {
        let excess = self.default.calls.len() as f64 - self.reference.calls.len() as f64;
        100.0 * excess / plan.well_behaved_calls() as f64
    }

    /// Returns the time from the reference's last failure to that with default settings. Without a failure, the
    /// reference counts as recovered when the disturbance ends.
    fn lag_seconds(&self, plan: &Plan) -> f64 {
        let last = |failures: &Failures| failures.calls.last().map(|failure| failure.at.as_secs_f64());
        let recovered = last(&self.reference).unwrap_or(plan.disturbance.end().as_secs_f64());
        last(&self.default).map_or(0.0, |last| last - recovered)
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "excess {:.2}%, lag {:.2} s; ", self.median(Pair::excess_percent), self.median(Pair::lag_seconds))?;
        let failed: Vec<_> = self.pairs.iter().map(|pair| pair.default.calls.len()).collect();
        let reference: Vec<_> = self.pairs.iter().map(|pair| pair.reference.calls.len()).collect();
        let calls = self.plan.well_behaved_calls();
        write!(f, "{failed:?} of {calls} calls fail, and {reference:?} in the reference; {}", self.plan)?;
        match self.pairs[0].default.calls.last() {
            Some(last) => write!(f, "; the last at {:?}: {}", last.at, last.error),
            None => Ok(()),
        }
    }
}

const EXCESS_PERCENT_MAX: f64 = 0.5;
const LAG_MAX: Duration = Duration::from_secs(1);
const PAIRS: usize = 5;
