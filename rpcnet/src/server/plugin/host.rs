//! Starts a plugin, and turns its pipes and its end into a byte stream.

use std::{
    future::ready,
    io::{self, Write},
    path::Path,
    pin::Pin,
    process::Stdio,
    task::{Context, Poll},
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use futures::stream::try_unfold;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    process::{ChildStdin, ChildStdout, Command},
    runtime::Handle,
    time::{sleep, timeout},
};
use tokio_util::io::StreamReader;

use super::{
    DEFAULT_GRACE_PERIOD, EXIT_TIME, GRACE_VARIABLE,
    chunks::{self, Part, TextInChunk},
};
use crate::{
    Target,
    call::TIMEOUT_MAX,
    config::{PluginProcess, ProcessSlot, StreamKind},
};

impl Target {
    /// Creates the target of a plugin: a program that calls [`Server::serve_stdio`](crate::Server::serve_stdio). Requires
    /// the feature `plugin`.
    ///
    /// Connecting starts `command`, which is a `Command` of the standard library or of tokio. Its standard input and
    /// output carry the calls, and its standard error stays as the command has it. With
    /// [`Server::connect`](crate::Server::connect), the plugin can call its host, too.
    ///
    /// When the plugin exits, its calls fail with the exit status, and the client is closed. Connect again to start
    /// another process. When the client is closed or dropped, or the host ends, the plugin has a *grace period* of 5 s
    /// to exit, and is then ended. [`Client::close`](crate::Client::close) waits for that.
    /// [`Client::plugin`](crate::Client::plugin) returns the process.
    ///
    /// ```no_run
    /// # #[rpcnet::service]
    /// # pub trait Spelling { async fn check(&self, word: String) -> bool; }
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use rpcnet::{ClientConfig, Target};
    ///
    /// let plugin = Target::plugin(std::process::Command::new("./spelling"));
    /// let spelling = SpellingClient::connect(plugin, ClientConfig::without_tls().build()?).await?;
    /// assert!(spelling.check("word".into()).await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Starting and ending
    ///
    /// - Connecting fails if the plugin needs longer to start than the connect timeout, by default 10 s. Raise
    ///   `with_connect_timeout` for a slow plugin.
    /// - Once the plugin has called `serve_stdio`, it is ended after the grace period even if it blocks, or if a script
    ///   has started it. If it hangs before that call, only a living host can end it, and only if no script is in
    ///   between. So call `serve_stdio` early, and use `exec` in a script.
    /// - Under systemd or in a container, await `close` before the host exits. When the host exits, systemd and the
    ///   container kill the remaining processes without a grace period.
    ///
    /// # Calls to the host
    ///
    /// Set `with_calls_to_clients(true)` in the plugin, and let the host start the plugin with `Server::connect`. In a
    /// handler of the host, `Context::current()?.caller()?.plugin()` tells which plugin has made the call.
    #[doc(alias = "spawn", alias = "child", alias = "stdio")]
    pub fn plugin(command: impl Into<Command>) -> Self {
        Self::plugin_with_grace_period(command, DEFAULT_GRACE_PERIOD)
    }

    /// Creates a target like [`Target::plugin`], whose plugin has the time `grace` to exit. Requires the feature
    /// `plugin`.
    ///
    /// The plugin learns this time from the variable `_RPCNET_PLUGIN_GRACE_MS`. If a program such as `ssh`, `sudo` or
    /// `docker run` starts it, pass the variable on, or the plugin exits after 5 s.
    pub fn plugin_with_grace_period(command: impl Into<Command>, grace: Duration) -> Self {
        let grace = grace.min(TIMEOUT_MAX);
        let mut command = command.into();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(false);
        command.env(GRACE_VARIABLE, grace.as_millis().to_string());
        let name = program_of(&command);
        let command = Mutex::new(command);
        Self::of_kind(StreamKind::Plugin, name, move |slot| ready(start(&mut command.lock(), grace, slot)))
    }
}

/// Leaves out the arguments, which may contain secrets.
fn program_of(command: &Command) -> String {
    Path::new(command.as_std().get_program()).display().to_string()
}

/// Starts a plugin, and puts it into `slot`. Shutting the stream down or dropping it starts the grace period.
fn start(
    command: &mut Command,
    grace: Duration,
    slot: &ProcessSlot,
) -> io::Result<impl AsyncRead + AsyncWrite + use<>> {
    let not_started = |error: io::Error| io::Error::new(error.kind(), format!("cannot start the plugin: {error}"));
    let mut child = command.spawn().map_err(not_started)?;
    let (stdin, stdout) = (child.stdin.take(), child.stdout.take());
    let process = PluginProcess::supervise(child, program_of(command), grace);
    *slot.0.lock() = Some(process.clone());
    let input = Input { stdin, process: process.clone() };
    let stdout = open_output(stdout.ok_or(io::ErrorKind::BrokenPipe)?)?;
    let output = Output { process, stdout, buffer: BytesMut::new() };
    let data = try_unfold(KeptOpen(Some(output)), async |mut kept| match &mut kept.0 {
        Some(output) => io::Result::Ok(Some((output.next().await?, kept))),
        None => Ok(None),
    });
    Ok(tokio::io::join(StreamReader::new(data), input))
}

/// Reads the output to its end also after the connection has closed. A plugin that prints to a closed pipe panics.
struct KeptOpen(Option<Output>);

impl Drop for KeptOpen {
    fn drop(&mut self) {
        if let (Some(mut output), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            runtime.spawn(async move { while output.next().await.is_ok() {} });
        }
    }
}

struct Output {
    process: PluginProcess,
    stdout: OutputPipe,
    buffer: BytesMut,
}

impl Output {
    /// Returns the next data, or the reason why there will be none.
    async fn next(&mut self) -> io::Result<Bytes> {
        loop {
            match chunks::unwrap(&mut self.buffer).map_err(text_in_message)? {
                Some(Part::Data(data)) if data.is_empty() => self.process.set_ends_itself(),
                Some(Part::Data(data)) => return Ok(data),
                // The plugin has printed before `serve_stdio`, or cannot redirect its output.
                Some(Part::Text(text)) => drop(io::stderr().write_all(&text)),
                None if self.read().await? == 0 => return Err(self.explain_end().await),
                None => {}
            }
        }
    }

    /// Returns the number of new bytes. It is 0 once the plugin has exited, even if its own children hold the pipe.
    async fn read(&mut self) -> io::Result<usize> {
        self.buffer.reserve(chunks::DATA_BYTES_MAX);
        let exited = async {
            self.process.wait().await;
            sleep(LAST_OUTPUT_TIME).await;
        };
        tokio::select! {
            biased;
            read = self.stdout.read_buf(&mut self.buffer) => read,
            () = exited => Ok(0),
        }
    }

    async fn explain_end(&mut self) -> io::Error {
        self.process.on_end_of_output();
        match timeout(EXIT_TIME, self.process.wait()).await {
            Ok(Some(status)) => io::Error::other(format!("the plugin has ended ({status})")),
            Ok(None) => io::Error::other("the plugin has ended with an unknown status"),
            Err(_) => io::Error::other("the plugin has closed its standard output"),
        }
    }
}

fn text_in_message(_: TextInChunk) -> io::Error {
    let advice = "its standard output carries the calls; redirect the output of the programs that it starts";
    io::Error::other(format!("the plugin has printed text in the middle of a message: {advice}"))
}

/// The standard input of a plugin. Shutting it down closes the pipe, which a `ChildStdin` does only when it is dropped.
struct Input {
    stdin: Option<ChildStdin>,
    process: PluginProcess,
}

impl Input {
    fn close(&mut self) {
        self.stdin = None;
        self.process.release();
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        self.close();
    }
}

impl AsyncWrite for Input {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let stdin = self.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        Pin::new(stdin).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stdin.as_mut().map_or(Poll::Ready(Ok(())), |stdin| Pin::new(stdin).poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.as_mut().poll_flush(cx).map_ok(|()| self.close())
    }
}

/// The host's end of a plugin's standard output.
///
/// A program that the plugin has started can hold the pipe open, so the host abandons its last read. On Windows, tokio
/// cannot cancel that read, and the runtime would wait for it when it ends. There, a thread of its own reads.
pub(super) type OutputPipe = Box<dyn AsyncRead + Send + Sync + Unpin>;

#[cfg(not(windows))]
pub(super) fn open_output(stdout: ChildStdout) -> io::Result<OutputPipe> {
    Ok(Box::new(stdout))
}

#[cfg(windows)]
pub(super) fn open_output(stdout: ChildStdout) -> io::Result<OutputPipe> {
    read_on_thread(std::fs::File::from(stdout.into_owned_handle()?))
}

#[cfg(any(windows, test))]
fn read_on_thread(mut pipe: impl io::Read + Send + 'static) -> io::Result<OutputPipe> {
    let (sender, mut parts) = tokio::sync::mpsc::channel(1);
    std::thread::Builder::new().name("rpcnet-plugin".to_owned()).spawn(move || {
        let mut buffer = vec![0; super::chunks::DATA_BYTES_MAX];
        loop {
            let part = match pipe.read(&mut buffer) {
                Ok(0) => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                read => read.map(|length| bytes::Bytes::copy_from_slice(&buffer[..length])),
            };
            let has_failed = part.is_err();
            if sender.blocking_send(part).is_err() || has_failed {
                return;
            }
        }
    })?;
    Ok(Box::new(tokio_util::io::StreamReader::new(futures::stream::poll_fn(move |cx| parts.poll_recv(cx)))))
}

/// How long the last output of a plugin may take to arrive after its exit status.
const LAST_OUTPUT_TIME: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {

    use std::io::Write;

    use futures::FutureExt;
    use tokio::{io::AsyncReadExt, runtime::Builder};

    use super::*;

    #[test]
    fn abandoned_read_does_not_keep_the_runtime_from_ending() -> io::Result<()> {
        let (pipe, mut held_open) = io::pipe()?;
        held_open.write_all(b"a")?;
        let runtime = Builder::new_current_thread().build()?;
        runtime.block_on(async {
            let mut pipe = read_on_thread(pipe)?;
            assert_eq!(pipe.read_u8().await?, b'a');
            assert!(pipe.read_u8().now_or_never().is_none());
            io::Result::Ok(())
        })?;
        drop(runtime);
        Ok(())
    }
}
