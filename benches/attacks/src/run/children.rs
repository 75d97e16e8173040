//! Runs child processes from the same binary. Each process is killed when its handle is dropped.

use std::{
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, SocketAddr},
    process::{Child, ChildStdout, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;

use crate::{
    bystander,
    cli::{Carrier, Options},
    hostile::Observations,
    server::Ready,
};

/// A child process with pipes for its input and output.
struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Process {
    fn start(mut command: Command) -> Result<Self> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("starting a process")?;
        let output = BufReader::new(child.stdout.take().context("a process has no standard output")?);
        Ok(Self { child, output })
    }

    fn read<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        ensure!(!line.is_empty(), "a child process ended early");
        serde_json::from_str(&line).with_context(|| format!("invalid report: {line}"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Killing the process fails only if it has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The server under attack.
pub(super) struct Server {
    process: Child,
    pub(super) address: SocketAddr,
    log_lines: Arc<AtomicU64>,
}

impl Server {
    pub(super) fn start(carrier: Carrier) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        // Enables backtraces, as in production. Panic messages go to stderr and do not count as log lines.
        command.args(["serve", carrier.name()]).env("RUST_BACKTRACE", "1").stderr(Stdio::null());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().context("starting the server")?;
        let mut output = BufReader::new(process.stdout.take().context("the server has no standard output")?);
        let mut line = String::new();
        output.read_line(&mut line)?;
        let ready: Ready = serde_json::from_str(&line).context("the server did not start")?;
        let log_lines = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&log_lines);
        std::thread::spawn(move || {
            for _ in output.lines() {
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        Ok(Self { process, address: (Ipv4Addr::LOCALHOST, ready.port).into(), log_lines })
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Returns the number of lines that the server has logged.
    pub(super) fn log_lines(&self) -> u64 {
        self.log_lines.load(Ordering::Relaxed)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The well-behaved client.
pub(super) struct Bystander(Process);

impl Bystander {
    pub(super) fn start(server: SocketAddr, carrier: Carrier) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["bystander", &server.to_string(), carrier.name()]);
        Ok(Self(Process::start(command)?))
    }

    /// Asks for the measurements since the last report.
    pub(super) fn report(&mut self) -> Result<bystander::Report> {
        self.0.child.stdin.as_mut().context("the client has no standard input")?.write_all(b"\n")?;
        self.0.read()
    }
}

/// The attacker.
pub(super) struct Attacker(Process);

impl Attacker {
    pub(super) fn start(attack: &str, server: SocketAddr, length: Duration, options: &Options) -> Result<Self> {
        // Uses a lower priority, because the attacker would otherwise slow down the other processes.
        let mut command = Command::new("nice");
        command.arg("-n").arg(options.nice.to_string()).arg(std::env::current_exe()?);
        command.args(["attack", attack, &server.to_string(), options.carrier.name()]).arg(length.as_secs().to_string());
        Ok(Self(Process::start(command)?))
    }

    /// Waits for the end of the attack.
    pub(super) fn finish(mut self) -> Result<Observations> {
        self.0.read().context("the attacker failed")
    }
}
