//! Limits the CPU time of a process with a control group, as a container runtime does.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// A control group with a tenth of a core. Drop it after its process has ended.
pub(super) struct Quota(PathBuf);

impl Quota {
    pub(super) fn new(name: &str) -> Result<Self> {
        let is_version_1 = Path::new(ROOT_V1).join("cpu.cfs_quota_us").exists();
        let root = Path::new(if is_version_1 { ROOT_V1 } else { ROOT_V2 });
        let quota = Self(root.join(format!("peers-{}-{name}", std::process::id())));
        fs::create_dir(&quota.0).context("cannot create a control group: --overload needs root")?;
        if is_version_1 {
            quota.write("cpu.cfs_period_us", PERIOD_US)?;
            quota.write("cpu.cfs_quota_us", QUOTA_US)?;
        } else {
            quota.write("cpu.max", format!("{QUOTA_US} {PERIOD_US}"))?;
        }
        Ok(quota)
    }

    pub(super) fn apply_to(&self, pid: u32) -> Result<()> {
        self.write("cgroup.procs", pid)
    }

    fn write(&self, file: &str, value: impl ToString) -> Result<()> {
        let path = self.0.join(file);
        fs::write(&path, value.to_string()).with_context(|| format!("writing {}", path.display()))
    }
}

impl Drop for Quota {
    fn drop(&mut self) {
        // This fails if the group could not be created.
        let _ = fs::remove_dir(&self.0);
    }
}

const ROOT_V1: &str = "/sys/fs/cgroup/cpu";
const ROOT_V2: &str = "/sys/fs/cgroup";
const QUOTA_US: u32 = 2_000;
const PERIOD_US: u32 = 20_000;
