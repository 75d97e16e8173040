//! The recorder that exports metrics to Prometheus.

use std::{fmt, sync::Arc, thread, time::Duration};

use metrics_exporter_prometheus::PrometheusBuilder;

use crate::recorder::{Histograms, Recorder};

/// A source of metrics in the text format of Prometheus. Cheap to clone.
#[derive(Clone)]
pub struct Metrics {
    render: Arc<dyn Fn() -> String + Send + Sync>,
}

/// The error returned by [`Metrics::install`].
#[derive(Debug, thiserror::Error)]
#[error("cannot install the recorder for metrics: {0}")]
pub struct InstallError(String);

impl Metrics {
    /// Installs a recorder that receives all metrics of the process. Call this once, and before the first RPC.
    ///
    /// Call durations are recorded in histograms with buckets from 10 µs to 100 s.
    ///
    /// Each version of the crate `metrics` has a recorder of its own. This one is for 0.25, and with the feature
    /// `metrics-0-24` also for 0.24. `cargo tree --duplicates` shows whether your program has both versions.
    ///
    /// # Errors
    ///
    /// Returns an error if the process already has a recorder, or if a thread cannot be started. To use an existing
    /// recorder, call [`Metrics::new`].
    pub fn install() -> Result<Self, InstallError> {
        let others = PrometheusBuilder::new().with_recommended_naming(true).build_recorder();
        let handle = others.handle();
        let histograms = Arc::<Histograms>::default();
        let recorder = Recorder { others, histograms: Arc::clone(&histograms) };
        metrics::set_global_recorder(recorder).map_err(|error| InstallError(error.to_string()))?;
        #[cfg(feature = "metrics-0-24")]
        crate::earlier_metrics::install().map_err(InstallError)?;
        // The exporter's histograms store each value until the metrics are read or `run_upkeep` is called. Regular
        // calls limit the memory use even if nothing reads the metrics.
        let upkeep = handle.clone();
        let upkeep = move || loop {
            thread::sleep(UPKEEP_INTERVAL);
            upkeep.run_upkeep();
        };
        let started = thread::Builder::new().name("rpcnet-metrics".to_owned()).spawn(upkeep);
        started.map_err(|error| InstallError(error.to_string()))?;
        rpcnet::metrics::describe();
        #[cfg(feature = "cluster")]
        rpcnet_cluster::metrics::describe();
        Ok(Self::new(move || {
            let mut text = handle.render();
            histograms.render(&mut text);
            text
        }))
    }

    /// Uses an existing recorder. `render` returns its metrics, and is called at least every two seconds.
    ///
    /// The charts of the dashboard require metric names with the suffixes that Prometheus recommends, and histograms of
    /// call durations with [`DURATION_BUCKETS`](rpcnet::metrics::DURATION_BUCKETS).
    pub fn new(render: impl Fn() -> String + Send + Sync + 'static) -> Self {
        Self { render: Arc::new(render) }
    }

    pub(crate) fn render(&self) -> String {
        (self.render)()
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
