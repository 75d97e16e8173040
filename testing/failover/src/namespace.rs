//! Creates and configures network namespaces.

use std::{env, fs, os::unix::process::CommandExt, process::Stdio, time::Duration};

use tokio::{process::Child, time::sleep};

use crate::{Outcome, process};

/// Replaces this process with one that has `arguments` and a network namespace of its own.
pub(crate) fn continue_inside(arguments: &[&str]) -> Outcome {
    if !rustix::process::geteuid().is_root() {
        return Err("cannot create network namespaces: run the scenario as root".into());
    }
    let error = process::command(&["unshare", "--net"], env::current_exe()?).args(arguments).as_std_mut().exec();
    Err(format!("cannot run `unshare`: {error}").into())
}

/// A network namespace. A process keeps it alive.
pub(crate) struct Namespace {
    _keeper: Child,
    id: String,
}

impl Namespace {
    pub(crate) async fn new() -> Outcome<Self> {
        let keeper = process::command(&["unshare", "--net"], "cat").stdin(Stdio::piped()).spawn()?;
        let id = keeper.id().ok_or("no process id")?.to_string();
        while fs::read_link(format!("/proc/{id}/ns/net"))? == fs::read_link("/proc/self/ns/net")? {
            sleep(Duration::from_millis(10)).await;
        }
        Ok(Self { _keeper: keeper, id })
    }

    /// Returns the id of a process in the namespace.
    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the words that run a program in the namespace.
    pub(crate) fn wrapper(&self) -> [&str; 4] {
        ["nsenter", "--net", "--target", &self.id]
    }

    /// Runs a shell script in the namespace.
    pub(crate) async fn configure(&self, script: &str) -> Outcome {
        shell(&self.wrapper(), script).await
    }
}

/// Runs a shell script in the namespace of this process.
pub(crate) async fn configure(script: &str) -> Outcome {
    shell(&[], script).await
}

async fn shell(wrapper: &[&str], script: &str) -> Outcome {
    let status = process::command(wrapper, "sh").args(["-ec", script]).status().await?;
    if status.success() { Ok(()) } else { Err("cannot set up the network: it needs `ip`, `nft` and `nsenter`".into()) }
}
