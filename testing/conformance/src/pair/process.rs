//! Child processes, and the lines that they exchange with their parent.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
    thread,
};

use tokio::sync::mpsc;

use crate::{Outcome, case::ensure};

/// A child process with a server. It is killed when dropped, and ends when its parent does, because its input closes.
pub(super) struct Process {
    child: Child,
    output: mpsc::UnboundedReceiver<String>,
}

impl Process {
    /// Starts a process, and waits until it prints the address of its server.
    pub(super) async fn start(program: &Path, arguments: [&str; 2]) -> Outcome<(Self, SocketAddr)> {
        let child = Command::new(program).args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| format!("cannot start `{}`: {error}", program.display()))?;
        let output = lines(child.stdout.take().ok_or("the process has no output")?);
        let mut process = Self { child, output };
        let address = process.output.recv().await.ok_or("the process ended before its server was ready")?;
        Ok((process, address.parse()?))
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn send(&mut self, line: &str) -> Outcome {
        Ok(writeln!(self.child.stdin.as_mut().ok_or("the input is closed")?, "{line}")?)
    }

    pub(super) fn close_input(&mut self) {
        self.child.stdin = None;
    }

    /// Waits until the process ends, and fails unless it was successful.
    pub(super) async fn finish(mut self) -> Outcome {
        while self.output.recv().await.is_some() {}
        // The output closes when the process exits, so this blocks only briefly.
        let status = self.child.wait()?;
        ensure(status.success(), format!("a process ended with {status}"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reads lines on a separate thread. In contrast to a blocking task, it does not delay the end of the runtime.
pub(super) fn lines(input: impl Read + Send + 'static) -> mpsc::UnboundedReceiver<String> {
    let (sender, receiver) = mpsc::unbounded_channel();
    thread::spawn(move || BufReader::new(input).lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    receiver
}
