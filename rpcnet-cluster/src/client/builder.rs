//! The builder for cluster clients.

use std::{fmt, sync::Arc, time::Duration};

use rpcnet::ClientConfig;

use super::{
    ClusterClient,
    observer::ClientObserver,
    resilience::{ResilienceSettings, RetryLimit, share},
};
use crate::{
    balance::{Balancer, CandidateOptions, LoadBalancingStrategy, Subset, TriedWorkers},
    discovery::WorkerSource,
};

/// A builder for [`ClusterClient`]. All settings have defaults. [`start`](Self::start) starts the client.
///
/// The first row has the settings that are changed most often.
///
/// | purpose | settings |
/// |---|---|
/// | **start here** | [`with_strategy`](Self::with_strategy), [`with_max_attempts`](Self::with_max_attempts) |
/// | choice of workers | [`with_zone`](Self::with_zone), [`with_subset`](Self::with_subset) |
/// | slow workers | [`with_hedging`](Self::with_hedging), [`with_max_hedge_ratio`](Self::with_max_hedge_ratio), [`with_connect_timeout`](Self::with_connect_timeout) |
/// | overload | [`with_retry_budget`](Self::with_retry_budget), [`with_load_shedding`](Self::with_load_shedding) |
/// | failed workers | [`with_abort_on_node_failure`](Self::with_abort_on_node_failure) |
/// | monitoring | [`with_observer`](Self::with_observer) |
#[must_use = "the client does nothing until `start()` is called"]
pub struct ClusterClientBuilder<S> {
    source: S,
    config: ClientConfig,
    settings: Settings,
    /// The balancer set by [`with_strategy`](Self::with_strategy). If `None`, the other settings determine it.
    balancer: Option<Arc<dyn Balancer>>,
}

/// The settings of a client.
pub(super) struct Settings {
    pub(super) balancer: Arc<dyn Balancer>,
    pub(super) candidates: CandidateOptions,
    pub(super) attempts_max: u32,
    pub(super) connect_timeout: Option<Duration>,
    pub(super) aborts_on_node_failure: bool,
    pub(super) resilience: ResilienceSettings,
    pub(super) hedging: bool,
    /// The fraction of calls that may be hedged.
    pub(super) hedge_share: f64,
    pub(super) observer: Option<Box<dyn ClientObserver>>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            balancer: Arc::new(LoadBalancingStrategy::default()),
            candidates: CandidateOptions::default(),
            attempts_max: 3,
            connect_timeout: None,
            aborts_on_node_failure: false,
            resilience: ResilienceSettings::default(),
            hedging: false,
            hedge_share: HEDGE_SHARE,
            observer: None,
        }
    }
}

impl<S: WorkerSource> ClusterClientBuilder<S> {
    pub(super) fn new(source: S, config: ClientConfig) -> Self {
        Self { source, config, settings: Settings::default(), balancer: None }
    }

    /// Sets how workers are chosen: a [`LoadBalancingStrategy`] or a custom [`Balancer`] (default:
    /// [`LoadBalancingStrategy::PeakEwma`], or [`LoadBalancingStrategy::ZoneAware`] if there is a
    /// [zone](Self::with_zone)). The strategy of a [`WorkerRegistry`](crate::WorkerRegistry) replaces the default.
    pub fn with_strategy(mut self, balancer: impl Balancer + 'static) -> Self {
        self.balancer = Some(Arc::new(balancer));
        self
    }

    /// Sets the zone of this process (default: none). Workers in this zone are preferred, unless
    /// [`with_strategy`](Self::with_strategy) selects a strategy other than [`LoadBalancingStrategy::ZoneAware`].
    pub fn with_zone(mut self, zone: impl Into<String>) -> Self {
        self.settings.candidates.local_zone = Some(zone.into());
        self
    }

    /// Connects to a subset of the workers that match a filter, and calls only those (default: all). Has no effect with
    /// up to 100 workers: see [`Subset::new`]. An unreachable worker stays in the subset until its source removes it.
    pub fn with_subset(mut self, subset: Subset) -> Self {
        self.settings.candidates.subset = Some(subset);
        self
    }

    /// Sets the maximum number of workers that a call is sent to, including hedged attempts (default: 3). Values are
    /// clamped to the range from 1 to 8.
    ///
    /// Attempts that were refused by a draining worker, or that failed before anything was sent, do not count.
    /// A resumable stream ends when it has crashed this many workers, but at least three.
    pub fn with_max_attempts(mut self, attempts: u32) -> Self {
        self.settings.attempts_max = attempts.clamp(1, TriedWorkers::MAX as u32);
        self
    }

    /// Limits retries to the fraction `max_ratio` of the calls of the last 10 s, plus `extra_per_second` (default: no
    /// budget). `max_ratio` is from 0 to 1. Common values are 0.1 and 10.
    ///
    /// When the budget is exhausted, failed calls are not retried, so that a failing pool does not get two or three
    /// times the load. There is one budget per filter, shared by all channels with that filter. A worker that matches
    /// ten filters may get ten times `extra_per_second` retries.
    pub fn with_retry_budget(mut self, max_ratio: f64, extra_per_second: u32) -> Self {
        let limit = RetryLimit { share: share(max_ratio), extra_per_second: extra_per_second.into() };
        self.settings.resilience.retry_limit = Some(limit);
        self
    }

    /// Enables hedging (default: false): slow calls of `idempotent` methods are also sent to a second worker, the first
    /// response is used, and the other attempt is cancelled. This reduces the tail latency caused by individual slow
    /// workers.
    ///
    /// A call is slow if it takes longer than 95% of the calls of the same method. While there are too few samples of
    /// the method, a call is slow once it has used half of its timeout. At most 2% of the calls of each method in the
    /// last 10 s are hedged (see [`with_max_hedge_ratio`](Self::with_max_hedge_ratio)), but one call per 10 s is always
    /// allowed. Four more per 10 s are allowed for calls that have used half of their timeout.
    pub fn with_hedging(mut self, hedge: bool) -> Self {
        self.settings.hedging = hedge;
        self
    }

    /// Sets the maximum fraction of each method's calls that are hedged, from 0 to 1 (default: 0.02). Requires
    /// [`with_hedging`](Self::with_hedging), which describes the additional hedges that are always allowed.
    pub fn with_max_hedge_ratio(mut self, ratio: f64) -> Self {
        self.settings.hedge_share = share(ratio);
        self
    }

    /// Sets whether calls are rejected locally while workers have refused more than half of them in the last second
    /// (default: false), since even a refusal costs the worker CPU time. At most 90% of the calls are rejected, chosen
    /// at random. Refusals are counted separately for each filter, and for each of 64 groups into which the methods are
    /// divided by their names.
    pub fn with_load_shedding(mut self, shed: bool) -> Self {
        self.settings.resilience.shedding = shed;
        self
    }

    /// Sets the timeout for connecting to a worker (default: the connect timeout of the client configuration). It can
    /// only shorten that timeout.
    ///
    /// Calls that have no other worker wait this long for one that does not answer. They also wait this long for one
    /// that refuses connections, because it may be starting. For that, the default is 2 s, and
    /// [`with_fail_fast`](rpcnet::ClientConfigBuilder::with_fail_fast) turns it off.
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.settings.connect_timeout = Some(timeout);
        self
    }

    /// Sets whether calls in flight end when gossip declares their worker failed (default: false).
    ///
    /// They then fail with [`Executed::Maybe`](rpcnet::Executed::Maybe), and are retried if that is safe. The worker gets
    /// no further calls, even if it answers. By default, calls wait until their deadline or the loss of their
    /// connection, because the worker may only be paused.
    pub fn with_abort_on_node_failure(mut self, abort: bool) -> Self {
        self.settings.aborts_on_node_failure = abort;
        self
    }

    /// Sets an observer for attempts and workers (default: none).
    pub fn with_observer(mut self, observer: impl ClientObserver) -> Self {
        self.settings.observer = Some(Box::new(observer));
        self
    }

    /// Starts the client. Its tasks run on the current tokio runtime until the client and all its channels are dropped.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime. Calls work on [any executor](rpcnet::Client#runtimes).
    pub fn start(mut self) -> ClusterClient {
        if let Some(balancer) = self.balancer {
            self.settings.balancer = balancer;
        } else if let Some(strategy) = self.source.chosen_strategy() {
            self.settings.balancer = Arc::new(strategy);
        } else if self.settings.candidates.local_zone.is_some() {
            self.settings.balancer = Arc::new(LoadBalancingStrategy::ZoneAware);
        }
        ClusterClient::run(self.source, self.config, self.settings)
    }
}

impl<S> fmt::Debug for ClusterClientBuilder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterClientBuilder")
            .field("balancer", &self.balancer)
            .field("attempts_max", &self.settings.attempts_max)
            .field("candidates", &self.settings.candidates)
            .field("connect_timeout", &self.settings.connect_timeout)
            .field("aborts_on_node_failure", &self.settings.aborts_on_node_failure)
            .field("resilience", &self.settings.resilience)
            .field("hedging", &self.settings.hedging)
            .field("hedge_share", &self.settings.hedge_share)
            .finish_non_exhaustive()
    }
}

/// The default fraction of calls that may be hedged.
const HEDGE_SHARE: f64 = 0.02;
