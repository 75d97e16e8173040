//! Estimates the time under shared locks, from samples of a process's stacks.
//!
//! A sample does not show whether a lock is held, so the whole of each function that takes the lock counts.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// A lock, or several locks of one type.
pub(super) struct Lock {
    pub(super) name: &'static str,
    /// Parts of the names of the functions that take the lock.
    holders: &'static [&'static str],
    /// Parts of the names of the functions that the holders call without the lock, or only while the server is idle.
    except: &'static [&'static str],
}

const WAKES: &[&str] = &["task::waker::wake", "wake_by_val", "wake_by_ref", "schedule_task"];

/// The locks on the path of a call that all connections use, and the waits for any lock.
pub(super) const LOCKS: [Lock; 6] = [
    Lock { name: "IO driver", holders: &["io::driver::Driver::turn"], except: &["schedule_hrtimeout"] },
    Lock {
        name: "timers",
        holders: &["time::wheel", "::reregister", "::clear_entry", "::process_at_time"],
        except: WAKES,
    },
    Lock { name: "scheduler", holders: &["scheduler::inject", "::idle::Idle", "_remote_task"], except: &[] },
    Lock { name: "semaphores", holders: &["sync::batch_semaphore"], except: WAKES },
    Lock { name: "notifications", holders: &["sync::notify"], except: WAKES },
    Lock { name: "waiting for any", holders: &["lock_slow", "lock_contended", "lll_lock_wait"], except: &[] },
];

impl Lock {
    /// Returns whether a stack counts for this lock. It has a line for each function, with the innermost one first.
    fn covers(&self, stack: &str) -> bool {
        let is_among = |function: &str, names: &[&str]| names.iter().any(|name| function.contains(name));
        let mut functions = stack.lines().take_while(|function| !is_among(function, self.except));
        functions.any(|function| is_among(function, self.holders))
    }
}

/// Samples a process for `duration`, and returns the share of its CPU time for each of [`LOCKS`].
pub(super) fn shares(pid: u32, duration: Duration) -> Result<[f64; LOCKS.len()]> {
    let folder = tempfile::tempdir()?;
    let perf = |arguments: &str| {
        let output = Command::new("perf").args(arguments.split(' ')).current_dir(&folder).output();
        let output = output.context("cannot run `perf`: --serial needs it")?;
        ensure!(output.status.success(), "perf failed; it may need root: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    };
    perf(&format!("record {SAMPLING} --output samples --pid {pid} -- sleep {}", duration.as_secs_f64()))?;
    let text = perf("script --input samples --fields ip,sym --no-inline")?;
    let stacks: Vec<_> = text.split("\n\n").filter(|stack| !stack.trim().is_empty()).collect();
    ensure!(text.contains("tokio::runtime"), "perf has found no function names: it needs support for DWARF");
    Ok(LOCKS.map(|lock| stacks.iter().filter(|stack| lock.covers(stack)).count() as f64 / stacks.len() as f64))
}

/// The frequency is prime, so that samples do not coincide with timers.
const SAMPLING: &str = "--event cpu-clock --freq 1499 --call-graph dwarf,2048 --no-buildid --no-bpf-event";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callees_of_a_holder_count_unless_they_run_without_the_lock() {
        let lock = Lock { name: "", holders: &["hold"], except: &["wake"] };
        assert!(lock.covers("write\nhold\nwake"));
        assert!(!lock.covers("write\nwake\nhold"));
        assert!(!lock.covers("write\nmain"));
    }
}
