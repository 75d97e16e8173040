//! The environment of a run: certificates, cores, network, and the progress bar.

use std::borrow::Cow;

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};

use super::network::Network;
use super::plan::Plan;
use super::redis::Redis;
use crate::certificates::Certificates;
use crate::cli::Options;
use crate::placement::Cores;

/// The environment of a run. Dropping it deletes the certificates.
pub(super) struct Bench {
    pub(super) certificates: Certificates,
    pub(super) cores: Cores,
    /// `None` unless a scenario needs it.
    pub(super) redis: Option<Redis>,
    pub(super) counts_system_calls: bool,
    pub(super) network: Network,
    progress: ProgressBar,
}

impl Bench {
    /// Generates certificates, determines the available cores, and creates the network.
    pub(super) fn new(options: &Options, plan: &Plan) -> Result<Self> {
        let network = if options.veth { Network::veth()? } else { Network::loopback() };
        let cores = Cores::of_this_process()?;
        let redis = plan.needs_redis().then(|| Redis::start(&network, options.placement.client_core(&cores)));
        Ok(Self {
            certificates: Certificates::mint()?,
            cores,
            redis: redis.transpose()?,
            counts_system_calls: options.system_calls,
            network,
            progress: progress(plan),
        })
    }

    /// Displays the current measurement.
    pub(super) fn now(&self, what: impl Into<Cow<'static, str>>) {
        self.progress.set_message(what);
    }

    /// Prints an intermediate result above the progress bar.
    pub(super) fn note(&self, line: &str) {
        self.progress.suspend(|| eprintln!("{line}"));
    }

    /// Advances the progress bar.
    pub(super) fn done(&self) {
        self.progress.inc(1);
    }

    /// Removes the progress bar.
    pub(super) fn clear(&self) {
        self.progress.finish_and_clear();
    }
}

/// Creates the progress bar for all rounds.
fn progress(plan: &Plan) -> ProgressBar {
    let total = plan.measurements();
    let template = "{elapsed_precise} [{bar:30}] {pos}/{len} {wide_msg}";
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(total as u64).with_style(style)
}
