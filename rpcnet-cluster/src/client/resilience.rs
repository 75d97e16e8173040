//! The retry budget and load shedding for the workers of one filter.

use std::fmt;

use rpcnet::{__internal::timing::LogLimit, ErrorKind, Executed, RpcError};

use crate::{
    balance::{CallOutcome, LoadShedder, RetryBudget},
    membership::Time,
};

/// The retry budget and load shedders that all calls with the same filter share.
pub(super) struct Resilience {
    /// `None` unless the user has set a budget.
    retries: Option<RetryBudget>,
    /// One load shedder for each group of methods, so that an overloaded method rarely affects the calls of
    /// others. `None` if load shedding is disabled.
    shedding: Option<Box<[LoadShedder]>>,
}

impl Resilience {
    pub(super) fn new(settings: &ResilienceSettings, seed: u64) -> Self {
        let ResilienceSettings { retry_limit, shedding } = *settings;
        let shedders = || (0..METHOD_GROUPS).map(|group| LoadShedder::new(seed.wrapping_add(group))).collect();
        Self {
            retries: retry_limit.map(|limit| RetryBudget::new(limit.share, limit.extra_per_second)),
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
        if let Some(retries) = &self.retries {
            retries.on_call(now);
        }
        Ok(())
    }

    /// Returns whether the retry budget allows another attempt after `failure`.
    ///
    /// A refused call that is retried does not count as refused for load shedding, because other workers may have
    /// capacity.
    pub(super) fn try_retry(&self, method: u64, now: Time, failure: Option<&RpcError>) -> bool {
        let allowed = self.retries.as_ref().is_none_or(|retries| retries.try_retry(now));
        if allowed
            && matches!(failure.map(RpcError::kind), Some(ErrorKind::Overloaded | ErrorKind::NoWorker))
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

/// The settings for retries and load shedding. Both fail calls, so they are off by default.
#[derive(Clone, Debug, Default)]
pub(super) struct ResilienceSettings {
    pub(super) retry_limit: Option<RetryLimit>,
    pub(super) shedding: bool,
}

/// The size of a retry budget.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetryLimit {
    pub(super) share: f64,
    pub(super) extra_per_second: f64,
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
