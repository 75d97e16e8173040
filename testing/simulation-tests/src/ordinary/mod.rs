//! Checks that the adaptive mechanisms never hurt an ordinary application.
//!
//! A seed determines a [`Plan`]: an application and one passing disturbance. The plan runs twice, with the default
//! settings and with a reference that has no such mechanisms.
//!
//! The plans of [`transfers`] check the time of large messages.
//!
//! The application has short and long calls, long polls, quiet and busy streams, bursts, affinity, and one caller with
//! bad data or a short timeout. It calls a server, a cluster or a director, and meets one of these:
//!
//! - a slow network, or one whose delay wanders;
//! - a slow database, a dead backend among healthy ones, or a worker with one broken method;
//! - a burst, or a backlog of jobs with two timeouts;
//! - a pause, a reboot or a rolling kill. Logins can be slow, and restarts can lose the secret of stateless resets.
//!
//! The reference uses plain round robin. At most 0.5% more of the well-behaved calls may fail than in the reference,
//! plus the square root of the reference's failures, whose number depends on chance. Failures may last 1 s longer than
//! the disturbance or the reference's, and a poll may take 3 s more to notice a new container. No subscription may end,
//! and no call with ample time may expire. A poll that a restart has lost must end, and a reconnection must log in
//! once.
//!
//! With `SIMULATION_SEED` and `-- --nocapture`, the test lists the failed calls of both setups.

mod callers;
mod plan;
mod service;
mod simulation;
pub mod transfers;

use std::{fmt, time::Duration};

use callers::{End, Outcome};
use plan::Disturbance;
pub use plan::Plan;
use service::Work;

use crate::misses::{Findings, Miss, MissKind};

/// The mechanisms that a run uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setup {
    Default,
    /// Round robin among all connected workers, without load shedding or a retry budget. Its methods are `no_cancel`,
    /// so that no mechanism may treat a late call as useless.
    Reference,
}

/// The outcomes of a plan with both setups.
#[derive(Debug)]
pub struct Comparison {
    plan: Plan,
    default: Outcome,
    reference: Outcome,
}

impl Comparison {
    /// Runs a plan with both setups.
    ///
    /// # Errors
    ///
    /// Returns an error if a host of the simulation has failed.
    pub fn run(plan: Plan) -> turmoil::Result<Self> {
        let default = simulation::run(&plan, Setup::Default)?;
        let reference = simulation::run(&plan, Setup::Reference)?;
        Ok(Self { plan, default, reference })
    }

    /// Returns the rules that the default settings have violated.
    pub fn findings(&self) -> Findings {
        let excess =
            Miss::above(EXCESS_PERCENT_MAX + self.noise_percent(), MissKind::FailedCalls, self.excess_percent());
        let lag = Miss::above(LAG_MAX.as_secs_f64(), MissKind::Lag, self.lag_seconds());
        Findings { faults: self.faults(), misses: excess.into_iter().chain(lag).collect() }
    }

    fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let expired = self.default.failures().find(|end| end.has_expired() && self.plan.has_ample_time(&end.call));
        faults.extend(expired.map(|end| format!("a call with ample time has expired: {end}; {self}")));
        let due = self.plan.calls.iter().filter(|call| self.plan.is_due(call)).count();
        if self.default.calls.iter().filter(|end| self.plan.is_due(&end.call)).count() < due {
            faults.push(format!("a lost poll has not ended: {self}"));
        }
        // Beside a connection that is only silent, a client opens another one.
        let causes_silence =
            matches!(self.plan.disturbance, Disturbance::SlowNetwork { .. } | Disturbance::Pause { .. });
        if self.default.logins_max > 1 && !causes_silence {
            faults.push(format!("a worker has seen {} logins: {self}", self.default.logins_max));
        }
        let ended = self.default.subscriptions.first();
        faults.extend(ended.map(|error| format!("a subscription has ended: {error}")));
        faults
    }

    /// Returns a line for each failed call of both setups.
    pub fn failures(&self) -> impl Iterator<Item = String> {
        let outcomes = [(Setup::Default, &self.default), (Setup::Reference, &self.reference)];
        outcomes.into_iter().flat_map(|(setup, outcome)| outcome.failures().map(move |end| format!("{setup:?}: {end}")))
    }

    /// Returns how many more calls fail than in the reference, as a percentage of all calls.
    fn excess_percent(&self) -> f64 {
        let excess = self.default.failures().count() as f64 - self.reference.failures().count() as f64;
        100.0 * excess / self.plan.well_behaved_calls() as f64
    }

    /// Returns by how much the reference's own result varies, as a percentage of all calls. The number of calls that an
    /// overload fails depends on chance: moving each call of seed 22 by up to 4 ms gives 97 to 107.
    fn noise_percent(&self) -> f64 {
        100.0 * (self.reference.failures().count() as f64).sqrt() / self.plan.well_behaved_calls() as f64
    }

    /// Returns the time from the reference's last failure to that with default settings. The reference
    /// cannot count as recovered before the disturbance has ended.
    fn lag_seconds(&self) -> f64 {
        let last = |outcome: &Outcome| outcome.failures().map(|end| self.lost_at(end)).max().map(|at| at.as_secs_f64());
        let recovered = last(&self.reference).unwrap_or_default().max(self.plan.disturbance.end().as_secs_f64());
        last(&self.default).map_or(0.0, |last| last - recovered)
    }

    /// Returns when a failed call was lost. A poll outlasts its worker while resets from a new container are tolerated.
    /// Whether any poll is on the last restarted worker, and has no attempt left, depends on chance in both setups.
    fn lost_at(&self, end: &End) -> Duration {
        let is_restart = matches!(self.plan.disturbance, Disturbance::Reboot { .. } | Disturbance::RollingKill { .. });
        let is_noticed_late = is_restart && self.plan.workers.loses_state && matches!(end.call.work, Work::Poll(_));
        if is_noticed_late { end.at.saturating_sub(RESET_TOLERANCE).max(end.call.at) } else { end.at }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "excess {:.2}%, lag {:.2} s; ", self.excess_percent(), self.lag_seconds())?;
        let failed = self.default.failures().count();
        let reference = self.reference.failures().count();
        let calls = self.plan.well_behaved_calls();
        write!(f, "{failed} of {calls} calls fail, and {reference} in the reference; {}", self.plan)
    }
}

/// Runs a plan with the default settings, and returns a line for the end of each call.
///
/// # Errors
///
/// Returns an error if a host of the simulation has failed.
pub fn events(plan: &Plan) -> turmoil::Result<Vec<String>> {
    let outcome = simulation::run(plan, Setup::Default)?;
    Ok(outcome.calls.iter().map(ToString::to_string).chain(outcome.subscriptions).collect())
}

const EXCESS_PERCENT_MAX: f64 = 0.5;
const LAG_MAX: Duration = Duration::from_secs(1);

/// The time for which a client keeps a connection that gets resets without its token, as FAILURES.md states.
const RESET_TOLERANCE: Duration = Duration::from_secs(3);
