//! Selects the cores on which the client and server processes run.
//!
//! If a client and a server wake each other, the scheduler sometimes runs them on one core, and sometimes on two. On a
//! virtual machine, a wake-up across cores costs tens of microseconds in the hypervisor, ten times as much as on one
//! core. Without a fixed placement, latencies would depend on the scheduler's choice.

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

/// The placement of server and client on the available cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Placement {
    /// Both processes run on the same core.
    OneCore,
    /// The processes run on separate cores, as on two machines.
    Apart,
    /// The scheduler chooses the cores.
    Free,
}

impl Placement {
    /// Returns the name used in tables.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::OneCore => "one core",
            Self::Apart => "a core each",
            Self::Free => "all cores",
        }
    }

    /// Returns the server's core, if it is fixed.
    pub(crate) fn server_core(self, cores: &Cores) -> Option<usize> {
        match self {
            Self::OneCore | Self::Apart => Some(cores.first),
            Self::Free => None,
        }
    }

    /// Returns the client's core, if it is fixed.
    pub(crate) fn client_core(self, cores: &Cores) -> Option<usize> {
        match self {
            Self::OneCore => Some(cores.first),
            Self::Apart => Some(cores.second),
            Self::Free => None,
        }
    }
}

/// Two available cores. Both are the same core if only one is available.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cores {
    first: usize,
    second: usize,
}

impl Cores {
    /// Selects two of the cores that this process may use.
    pub(crate) fn of_this_process() -> Result<Self> {
        let allowed = sched_getaffinity(Pid::this()).context("reading this process's CPU affinity")?;
        let mut cores = (0..CpuSet::count()).filter(|&core| allowed.is_set(core) == Ok(true));
        let first = cores.next();
        ensure!(first.is_some(), "no core to run on");
        let first = first.unwrap_or_default();
        Ok(Self { first, second: cores.next().unwrap_or(first) })
    }
}

/// Restricts the main thread of a process to one core, and the threads that it starts later.
pub(crate) fn pin(pid: u32, core: usize) -> Result<()> {
    let mut cores = CpuSet::new();
    cores.set(core)?;
    sched_setaffinity(Pid::from_raw(pid.cast_signed()), &cores).with_context(|| format!("pinning to core {core}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placements_select_the_expected_cores() {
        let cores = Cores { first: 3, second: 5 };
        assert_eq!(Placement::Apart.server_core(&cores), Some(3));
        assert_eq!(Placement::Apart.client_core(&cores), Some(5));
        assert_eq!(Placement::OneCore.client_core(&cores), Some(3));
        assert_eq!(Placement::Free.server_core(&cores), None);
    }
}
