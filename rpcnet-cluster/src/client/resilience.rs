//! The retry budget and load shedding for the workers of one filter.

use std::fmt;

use rpcnet::{__internal::timing::LogLimit, ErrorKind, Executed, RpcError};

use crate::{
    balance::{CallOutcome, LoadShedder, RetryBudget},
    membership::Time,
};

/// The retry budget and load shedders that all calls with the same filter share.
pub(super) struct Resilience {
    retries: RetryBudget,
    losses_need_budget: bool,
    /// One load shedder for each group of methods, so that an overloaded method rarely affects the calls of
    /// others. `None` if load shedding is disabled.
    shedding: Option<Box<[LoadShedder]>>,
}

impl Resilience {
    pub(super) fn new(settings: &ResilienceSettings, seed: u64) -> Self {
        let ResilienceSettings { retry_share, retry_floor, losses_need_budget, shedding } = *settings;
        let shedders = || (0..METHOD_GROUPS).map(|group| LoadShedder::new(seed.wrapping_add(group))).collect();
        Self {
            retries: RetryBudget::new(retry_share, retry_floor),
            losses_need_budget,
            shedding: shedding.then(shedders),
        }
    }

    /// Counts a call, or rejects it. `method` is the id of the method and its version.
    ///
    /// # Errors
    ///
    /// Returns an error if the call is rejected to relieve the workers, because they refuse most calls.
    pub(super) fn admit(&self, method: u64, now: Time) -> Result<(), RpcError> {
        if self.shedder(method).is_some_and(|shedder| !shedder.admit(now)) {
            static LOG: LogLimit = LogLimit::new();
            if let Some(suppressed) = LOG.next_line("shedding load") {
                tracing::warn!(suppressed, "shedding load: the workers refuse most calls");
            }
            let message = "call not sent: the workers are overloaded and refuse most calls; try again later";
            return Err(RpcError::of_channel(ErrorKind::Overloaded, Executed::No, message));
        }
        self.retries.on_call(now);
        Ok(())
    }

    /// Returns whether the retry budget allows another attempt after `failure`.
    ///
    /// A refused call that is retried does not count as refused for load shedding, because other workers may have
    /// capacity.
    pub(super) fn try_retry(&self, method: u64, now: Time, failure: Option<&RpcError>) -> bool {
        if !self.losses_need_budget && failure.is_some_and(RpcError::is_loss) {
            return true;
        }
        let allowed = self.retries.try_retry(now);
        if allowed
            && failure.map(RpcError::kind) == Some(ErrorKind::Overloaded)
            && let Some(shedder) = self.shedder(method)
        {
            shedder.on_retry(now);
        }
        allowed
    }

    /// Records the outcome of an attempt. Refusals by draining workers are ignored, because they say nothing about the
    /// load of the other workers.
    pub(super) fn on_attempt(&self, method: u64, now: Time, outcome: CallOutcome, is_draining: bool) {
        if let Some(shedder) = self.shedder(method)
            && !is_draining
        {
            shedder.on_outcome(now, outcome);
        }
    }

    fn shedder(&self, method: u64) -> Option<&LoadShedder> {
        // The ids of similar names often have the same lower bits. With XOR, the version of a service does not affect
        // which of its methods share a group.
        let folded = method ^ (method >> 32);
        self.shedding.as_ref()?.get((folded % METHOD_GROUPS) as usize)
    }
}

/// The settings for retries and load shedding.
#[derive(Clone, Debug)]
pub(super) struct ResilienceSettings {
    pub(super) retry_share: f64,
    pub(super) retry_floor: f64,
    /// Whether the budget also limits the calls of lost workers, which may be many more than the default permits.
    pub(super) losses_need_budget: bool,
    pub(super) shedding: bool,
}

impl Default for ResilienceSettings {
    fn default() -> Self {
        Self { retry_share: 0.1, retry_floor: 10.0, losses_need_budget: false, shedding: true }
    }
}

impl fmt::Debug for Resilience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resilience").field("retries", &self.retries).finish_non_exhaustive()
    }
}

/// Clamps a fraction to the range from 0 to 1.
pub(super) fn share(share: f64) -> f64 {
    if share.is_finite() { share.clamp(0.0, 1.0) } else { 0.0 }
}

/// The number of load shedders. It is limited, because raw calls can use arbitrary method names.
const METHOD_GROUPS: u64 = 64;
