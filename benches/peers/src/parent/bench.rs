//! The environment of a run: certificates, cores, network, and the progress bar.

use std::borrow::Cow;

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};

use super::network::Network;
use super::plan::Plan;
use crate::certificates::Certificates;
use crate::cli::Options;
use crate::placement::Cores;

/// The environment of a run. Dropping it deletes the certificates.
pub(super) struct Bench {
    pub(super) certificates: Certificates,
    pub(super) cores: Cores,
    pub(super) network: Network,
    progress: ProgressBar,
}

impl Bench {
    /// Generates certificates, determines the available cores, and creates the network.
    pub(super) fn new(options: &Options, plan: &Plan) -> Result<Self> {
        let network = if options.veth { Network::veth()? } else { Network::loopback() };
        Ok(Self {
            certificates: Certificates::mint()?,
            cores: Cores::of_this_process()?,
            network,
            progress: progress(plan),
        })
    }

    /// Displays the current measurement.
    pub(super) fn now(&self, what: impl Into<Cow<'static, str>>) {
        self.progress.set_message(what);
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

/// Creates the progress bar for the pilot trials and all rounds.
fn progress(plan: &Plan) -> ProgressBar {
    let total = plan.trials() + plan.measurements();
    let template = "{elapsed_precise} [{bar:30}] {pos}/{len} {wide_msg}";
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(total as u64).with_style(style)
}
