//! Serves a plugin's host on the standard input and output.
//!
//! Two threads of their own move the bytes. tokio's `stdin` would keep the runtime from ending while a read blocks, so a
//! plugin could not exit after an error or a panic.

use std::{
    env,
    io::{self, IsTerminal, Read, Write},
    process,
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use bytes::Bytes;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    runtime::Handle,
    sync::{SetOnce, oneshot},
};
use tokio_util::io::StreamReader;

use super::{
    DEFAULT_GRACE_PERIOD, EXIT_TIME, GRACE_VARIABLE,
    chunks::{self, DATA_BYTES_MAX},
};
use crate::{ErrorKind, Executed, RpcError, Server, config::GRACE_ADVICE};

impl Server {
    /// Serves the host that has started this program as a [plugin](crate::Target::plugin), until the host closes the
    /// connection or exits. Requires the feature `plugin`.
    ///
    /// From this call on, the host decides when the plugin ends:
    ///
    /// - The plugin survives Ctrl-C and the SIGHUP of a closing terminal, so that its host can let calls finish.
    /// - Once the host has closed the connection or has ended, the plugin has its
    ///   [grace period](crate::Target::plugin_with_grace_period), for example to save its state. Then the process exits
    ///   with the status 1, whatever it is doing.
    ///
    /// The calls take over the pipes of the standard input and output. On Linux and macOS, the plugin and the programs
    /// that it starts from now on read an empty input, and print to the standard error. On Windows, the plugin can print,
    /// and the text goes to the host's standard error. But on Windows, a program that the plugin starts always needs
    /// `Stdio::null()` or pipes of its own. On Linux and macOS, only a program that starts before this call needs them.
    ///
    /// Text that the plugin prints before this call goes to the host's standard error. If the host has piped the
    /// plugin's standard error, that pipe closes when the host exits, and `println!` then panics. So save the plugin's
    /// state before printing.
    ///
    /// Programs that the plugin starts do get Ctrl-C and SIGHUP, unless their command has `process_group(0)`.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use rpcnet::{Server, ServerConfig};
    ///
    /// let server = Server::builder(ServerConfig::without_tls().build()?).register("echo", async |bytes| Ok(bytes));
    /// server.start().await?.serve_stdio().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// - [`ErrorKind::Configuration`] if the standard input is a terminal, or the program has called this before.
    /// - [`ErrorKind::Io`] if a thread cannot be started, or the process has too many open files.
    /// - The errors of [`Server::serve_stream`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server keeps serving the host.
    pub async fn serve_stdio(&self) -> Result<(), RpcError> {
        claim_stdio().map_err(|reason| {
            RpcError::new(ErrorKind::Configuration, Executed::No, format!("cannot serve on stdio: {reason}"))
        })?;
        // The host's credit bounds this queue. The thread must not wait for a server that blocks, or it would miss the
        // end of the host.
        let (to_server, from_host) = unbounded();
        let (to_host, from_server) = tokio::io::duplex(DATA_BYTES_MAX);
        self.serve_local_stream(tokio::io::join(StreamReader::new(from_host), to_host), None)?;
        let (input, output) = take_pipes().map_err(|error| not_served("cannot take the pipes", &error))?;
        let (writing, has_written) = oneshot::channel::<()>();
        let server_dropped = self.dropped();
        spawn("rpcnet-stdin", move |_| follow_host(input, to_server))?;
        spawn("rpcnet-stdout", move |runtime| {
            // The host is gone if this fails.
            let _ = write_chunks(from_server, output, &server_dropped, &runtime);
            drop(writing);
        })?;
        let _ = has_written.await;
        Ok(())
    }
}

fn claim_stdio() -> Result<(), &'static str> {
    static IS_CLAIMED: AtomicBool = AtomicBool::new(false);
    if io::stdin().is_terminal() {
        return Err("this program is a plugin, which its host must start");
    }
    if IS_CLAIMED.swap(true, Ordering::Relaxed) {
        return Err("a program can call `serve_stdio` only once");
    }
    Ok(())
}

fn spawn(name: &str, run: impl FnOnce(Handle) + Send + 'static) -> Result<(), RpcError> {
    let runtime = Handle::current();
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(move || run(runtime));
    spawned.map(drop).map_err(|error| not_served("cannot start a thread", &error))
}

fn not_served(step: &str, error: &io::Error) -> RpcError {
    RpcError::new(ErrorKind::Io, Executed::No, format!("{step}: {error}")).with_io_kind(error.kind())
}

/// Passes the host's bytes on. Ends the process if it outlasts the host's stream by the grace period.
fn follow_host(mut input: impl Read, server: UnboundedSender<io::Result<Bytes>>) {
    let mut buffer = vec![0; DATA_BYTES_MAX];
    // A program whose input is empty has no host, so it keeps running.
    let mut hosted = None;
    loop {
        match input.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(length @ 1..) => {
                hosted.get_or_insert_with(survive_terminal);
                let _ = server.unbounded_send(Ok(Bytes::copy_from_slice(&buffer[..length])));
            }
            _ => break,
        }
    }
    drop(server);
    if hosted.is_some() {
        exit_after_grace_period();
    }
}

fn exit_after_grace_period() -> ! {
    let told = env::var(GRACE_VARIABLE).ok().and_then(|millis| millis.parse().ok());
    let grace = told.map_or(DEFAULT_GRACE_PERIOD, Duration::from_millis);
    thread::sleep(grace);
    // The standard error may be locked or full.
    let (reporting, has_reported) = mpsc::channel::<()>();
    let _ = thread::Builder::new().spawn(move || {
        let _ = writeln!(
            io::stderr(),
            "the plugin exits: its grace period of {grace:?} is over ({GRACE_VARIABLE}); {GRACE_ADVICE}"
        );
        drop(reporting);
    });
    let _ = has_reported.recv_timeout(REPORT_TIME);
    process::exit(1)
}

/// Handles the signals that a terminal sends to the host's process group, while the result lives. A group of its own
/// would also keep them away, but then `ssh` or `sudo` in the plugin could not ask for a password.
fn survive_terminal() -> io::Result<impl Sized> {
    // The program's runtime may lack the driver for signals, or may have ended.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        Ok((signal(SignalKind::interrupt())?, signal(SignalKind::hangup())?))
    }
    // Windows ends a process when the handler for its closing console returns. tokio's handler does not return.
    #[cfg(windows)]
    Ok((tokio::signal::windows::ctrl_c()?, tokio::signal::windows::ctrl_close()?))
}

/// Writes the server's output, until it has closed the connection.
fn write_chunks(
    mut server: impl AsyncRead + Unpin,
    mut output: impl Write,
    server_dropped: &SetOnce<()>,
    runtime: &Handle,
) -> io::Result<()> {
    let mut write = |data: &[u8]| output.write_all(&chunks::wrap(data)).and_then(|()| output.flush());
    // This tells the host that `follow_host` runs.
    write(&[])?;
    let mut buffer = vec![0; DATA_BYTES_MAX];
    let mut exit_time = Some(EXIT_TIME);
    while let length @ 1.. = runtime.block_on(server.read(&mut buffer))? {
        if let Some(time) = exit_time.take_if(|_| server_dropped.initialized()) {
            // `main` has probably failed. Its exit status tells the host more than the server's last responses.
            thread::sleep(time);
        }
        write(&buffer[..length])?;
    }
    Ok(())
}

/// Returns the pipes from and to the host. From now on, the standard input is empty, and the standard output leads to
/// the standard error. Child processes do not inherit the pipes.
#[cfg(any(linux, macos))]
pub(super) fn take_pipes() -> io::Result<(impl Read + Send, impl Write + Send)> {
    use std::{fs::File, os::fd::AsFd};

    let input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    nix::unistd::dup2_stdin(File::open("/dev/null")?)?;
    nix::unistd::dup2_stdout(io::stderr())?;
    // The buffer of the standard input may have the first bytes. The output stays open, because the host takes its end
    // for that of the process.
    Ok((io::stdin().chain(input), Box::leak(Box::new(output))))
}

/// Returns the standard input and output, which cannot be replaced without unsafe code on this system. `write_all`
/// locks the output, and so keeps `println!` out of a chunk.
#[cfg(not(any(linux, macos)))]
pub(super) fn take_pipes() -> io::Result<(impl Read + Send, impl Write + Send)> {
    Ok((io::stdin(), io::stdout()))
}

/// How long the last line of a plugin may delay its exit.
const REPORT_TIME: Duration = Duration::from_millis(100);
