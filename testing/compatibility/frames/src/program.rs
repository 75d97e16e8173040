//! Starts a build of `testing/conformance`, and connects to it.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

use crate::{Outcome, link::Link, quic};

/// The path of a program.
#[derive(Clone, Copy)]
pub(crate) struct Program<'a>(pub(crate) &'a str);

/// A process that is killed when this is dropped.
pub(crate) struct Process(Child);

impl Program<'_> {
    /// Returns the names of the program's cases, one on each line.
    pub(crate) async fn cases(self) -> Outcome<String> {
        Ok(String::from_utf8(self.command(&["client", "--list"]).output().await?.stdout)?)
    }

    pub(crate) async fn serve(self) -> Outcome<(Process, Link)> {
        let mut child = self.command(&["server"]).stdout(Stdio::piped()).spawn()?;
        let address = BufReader::new(child.stdout.take().ok_or("no output")?).lines().next_line().await?;
        let connection = quic::connect(address.ok_or("the server did not start")?.parse()?).await?;
        Ok((Process(child), Link::new(connection)))
    }

    pub(crate) async fn call(self, case: &str) -> Outcome<(Process, Link)> {
        let mut listener = quic::listen()?;
        let child = self.command(&["client", &listener.local_addr()?.to_string(), case]).spawn()?;
        Ok((Process(child), Link::new(listener.accept().await.ok_or("the listener has closed")?)))
    }

    fn command(self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.0);
        command.args(arguments).env_remove("CARRIER").env_remove("DIRECTION").kill_on_drop(true);
        command
    }
}

impl Process {
    /// Waits for the end of a client's case.
    pub(crate) async fn passed(&mut self) -> Outcome {
        if self.0.wait().await?.success() { Ok(()) } else { Err("the case has failed".into()) }
    }
}
