//! Command line arguments.

use std::{path::PathBuf, time::Duration};

use clap::{Parser, ValueEnum};

/// Simulates clusters, and measures how they react to faults.
#[derive(Debug, Parser)]
pub(crate) struct Arguments {
    /// The number of nodes in each cluster.
    #[arg(long, default_value_t = 1000)]
    pub(crate) nodes: usize,
    /// The scenarios to run. Default: all.
    #[arg(long, value_enum)]
    pub(crate) scenario: Vec<Scenario>,
    /// The number of clusters, each with its own seed.
    #[arg(long, default_value_t = 1)]
    pub(crate) seeds: u64,
    /// The seed of the first cluster. Each further cluster uses the next number.
    #[arg(long, default_value_t = 1)]
    pub(crate) first_seed: u64,
    /// The protocols to compare.
    #[arg(long, value_enum, default_values_t = [System::Adaptive])]
    pub(crate) system: Vec<System>,
    /// The duration in simulated seconds, for scenarios that have no fixed duration.
    #[arg(long, default_value_t = 60)]
    pub(crate) seconds: u64,
    /// The size of each node's tags, in bytes.
    #[arg(long, default_value_t = 0)]
    pub(crate) tag_bytes: usize,
    /// Writes all results to this file.
    #[arg(long)]
    pub(crate) json: Option<PathBuf>,
    /// Writes plots to this folder, as SVG.
    #[arg(long)]
    pub(crate) plot: Option<PathBuf>,
}

/// A scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// Nodes crash, a few at a time.
    Crash,
    /// 10% of all datagrams are lost.
    Loss10,
    /// 30% of all datagrams are lost.
    Loss30,
    /// Datagrams are lost in bursts.
    Bursts,
    /// Some nodes stall repeatedly.
    Stall,
    /// Nodes change a tag.
    Update,
    /// The cluster is idle.
    Idle,
    /// The network is split into halves, and later reconnected.
    Half,
    /// 30% of the nodes are separated from the others, and later reconnected.
    Third,
    /// All nodes start at the same time, and join through three seeds.
    Bootstrap,
    /// Nodes crash and restart continuously.
    Churn,
    /// Half of the nodes restart at the same time.
    MassRestart,
    /// Measures how much memory a node needs for each member.
    Memory,
}

/// A protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum System {
    /// rpcnet-membership with its default settings.
    Adaptive,
    /// rpcnet-membership, configured as plain SWIM.
    Plain,
    /// foca 2.0, which has no events for suspicions, no tags and no detection of partitions.
    Foca,
}

impl Arguments {
    /// Returns the scenarios to run.
    pub(crate) fn scenarios(&self) -> Vec<Scenario> {
        if self.scenario.is_empty() { Scenario::value_variants().to_vec() } else { self.scenario.clone() }
    }

    /// Returns the duration for scenarios that have no fixed duration.
    pub(crate) fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

impl Scenario {
    /// Returns the name used on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

impl System {
    /// Returns the name used on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}
