//! Runs the programs of the shop as processes.

use std::{net::SocketAddr, process::Stdio};

use anyhow::Context;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

/// A process that runs one program of this example.
pub(crate) struct Process {
    child: Child,
    pub(crate) address: SocketAddr,
}

impl Process {
    /// Starts a program, and waits until it prints the address of its server. `collector` receives its spans.
    pub(crate) async fn start(command: &mut Command, needs: &[SocketAddr], collector: &str) -> anyhow::Result<Self> {
        let mut child = command
            .args(needs.iter().map(SocketAddr::to_string))
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", collector)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let stdout = child.stdout.take().context("the output of the program is not piped")?;
        let line = BufReader::new(stdout).lines().next_line().await?;
        let address = line.with_context(|| format!("{:?} did not start", command.as_std()))?.parse()?;
        Ok(Self { child, address })
    }

    /// Ends the process, which first exports its last spans.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        drop(self.child.stdin.take());
        anyhow::ensure!(self.child.wait().await?.success(), "a program has failed");
        Ok(())
    }
}
