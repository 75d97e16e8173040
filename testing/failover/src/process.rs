//! Starts and signals processes.

use std::{env, ffi::OsStr};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

use crate::Outcome;

/// Starts this program with `arguments`, behind the words of `wrapper`. The process is killed when it is dropped.
pub(crate) fn start(wrapper: &[&str], arguments: &[&str]) -> Outcome<Child> {
    Ok(command(wrapper, env::current_exe()?).args(arguments).spawn()?)
}

/// Prepares to run `program` behind the words of `wrapper`. The process is killed when it is dropped.
pub(crate) fn command(wrapper: &[&str], program: impl AsRef<OsStr>) -> Command {
    let words: Vec<&OsStr> = wrapper.iter().map(OsStr::new).chain([program.as_ref()]).collect();
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).kill_on_drop(true);
    command
}

pub(crate) fn signal(child: &Child, signal: Signal) -> Outcome {
    let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    Ok(kill_process(id.ok_or("the process has ended")?, signal)?)
}
