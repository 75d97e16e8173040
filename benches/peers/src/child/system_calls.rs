//! Counts the system calls of processes with `perf stat`.

use std::io::Write;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// A running `perf`, which counts while it is enabled.
pub(super) struct SystemCalls(Child);

impl SystemCalls {
    /// Attaches to processes. This takes up to a few hundred milliseconds in the background.
    pub(super) fn attach(pids: &[u32]) -> Result<Self> {
        let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
        let mut perf = Command::new("perf");
        perf.args(["stat", "--event", EVENT, "--field-separator", ",", "--delay", "-1", "--control", "fd:0"]);
        perf.args(["--pid", &pids.join(",")]).stdin(Stdio::piped()).stderr(Stdio::piped());
        perf.spawn().map(Self).context("cannot run `perf`: --system-calls needs it")
    }

    pub(super) fn set_counting(&mut self, is_counting: bool) -> Result<()> {
        let control = self.0.stdin.as_mut().context("perf has no stdin")?;
        control.write_all(if is_counting { b"enable\n" } else { b"disable\n" }).context("perf has ended")
    }

    /// Ends `perf`, and returns the count.
    pub(super) fn finish(self) -> Result<u64> {
        kill(Pid::from_raw(self.0.id().cast_signed()), Signal::SIGINT)?;
        let output = String::from_utf8(self.0.wait_with_output()?.stderr)?;
        let count =
            output.lines().find(|line| line.contains(EVENT)).and_then(|line| line.split(',').next()?.parse().ok());
        count.with_context(|| format!("perf has counted no system calls; it may need root: {output}"))
    }
}

const EVENT: &str = "raw_syscalls:sys_enter";
