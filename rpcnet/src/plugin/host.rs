//! Starts a plugin, and turns its pipes and its end into a byte stream.

use std::{
    future::ready,
    io,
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
    process::{Child, ChildStdin, ChildStdout, Command},
    time::{sleep, timeout},
};
use tokio_util::io::StreamReader;

use super::{EXIT_TIME, chunks};
use crate::{Target, target::StreamKind};

impl Target {
    /// Creates the target of a plugin: a program that calls [`Server::serve_stdio`](crate::Server::serve_stdio). Requires
    /// the feature `plugin`.
    ///
    /// Connecting starts `command`, which is a `Command` of the standard library or of tokio. Its standard input and
    /// output carry the calls, and its standard error stays as the command has it. With
    /// [`Server::connect`](crate::Server::connect), the plugin can call its host, too.
    ///
    /// When the plugin exits, its calls fail with the exit status, and the client is closed. Connect again to start
    /// another process. When the client is closed or dropped, the plugin has one or two seconds to exit, and is then
    /// killed. It is killed at once when the client's runtime ends.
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
    #[doc(alias = "spawn", alias = "child", alias = "stdio")]
    pub fn plugin(command: impl Into<Command>) -> Self {
        let mut command = command.into();
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        // The arguments may contain secrets.
        let name = Path::new(command.as_std().get_program()).display().to_string();
        let command = Mutex::new(command);
        Self::of_kind(StreamKind::Plugin, name, move || ready(start(&mut command.lock())))
    }
}

/// Starts a plugin. Dropping the stream kills it.
fn start(command: &mut Command) -> io::Result<impl AsyncRead + AsyncWrite + use<>> {
    let not_started = |error: io::Error| io::Error::new(error.kind(), format!("cannot start the plugin: {error}"));
    let mut child = command.spawn().map_err(not_started)?;
    let input = Input(child.stdin.take());
    let stdout = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let output = Output { child, stdout, buffer: BytesMut::new() };
    let data = try_unfold(output, async |mut output| io::Result::Ok(Some((output.next().await?, output))));
    Ok(tokio::io::join(StreamReader::new(data), input))
}

struct Output {
    child: Child,
    stdout: ChildStdout,
    buffer: BytesMut,
}

impl Output {
    /// Returns the next data, or the reason why there will be none.
    async fn next(&mut self) -> io::Result<Bytes> {
        loop {
            if let Some(data) = chunks::unwrap(&mut self.buffer).map_err(stray_output)? {
                return Ok(data);
            }
            if self.read().await? == 0 {
                return Err(self.explain_end().await);
            }
        }
    }

    /// Returns the number of new bytes. It is 0 once the plugin has exited, even if its own children hold the pipe.
    async fn read(&mut self) -> io::Result<usize> {
        self.buffer.reserve(chunks::DATA_BYTES_MAX);
        let exited = async {
            self.child.wait().await?;
            sleep(LAST_OUTPUT_TIME).await;
            Ok(0)
        };
        tokio::select! {
            biased;
            read = self.stdout.read_buf(&mut self.buffer) => read,
            exited = exited => exited,
        }
    }

    async fn explain_end(&mut self) -> io::Error {
        match timeout(EXIT_TIME, self.child.wait()).await {
            Ok(Ok(status)) => io::Error::other(format!("the plugin has ended ({status})")),
            Ok(Err(error)) => io::Error::other(format!("the plugin has ended with an unknown status: {error}")),
            Err(_) => io::Error::other("the plugin has closed its standard output"),
        }
    }
}

fn stray_output(text: String) -> io::Error {
    let advice = "print and log to standard error, because its standard output carries the calls";
    io::Error::other(format!("the plugin has printed {text}: {advice}"))
}

/// The standard input of a plugin. Shutting it down closes the pipe, which a `ChildStdin` does only when it is dropped.
struct Input(Option<ChildStdin>);

impl AsyncWrite for Input {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let stdin = self.0.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
        Pin::new(stdin).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().map_or(Poll::Ready(Ok(())), |stdin| Pin::new(stdin).poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.as_mut().poll_flush(cx).map_ok(|()| self.0 = None)
    }
}

/// How long the last output of a plugin may take to arrive after its exit status.
const LAST_OUTPUT_TIME: Duration = Duration::from_millis(100);
