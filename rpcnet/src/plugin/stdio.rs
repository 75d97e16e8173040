//! Serves a plugin's host on the standard input and output.
//!
//! Two threads of their own move the bytes. tokio's `stdin` would keep the runtime from ending while a read blocks, so a
//! plugin could not exit after an error or a panic.

use std::{
    io::{self, IsTerminal, Read, Write},
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    runtime::Handle,
    sync::oneshot,
};

use super::{
    EXIT_TIME,
    chunks::{self, DATA_BYTES_MAX},
};
use crate::{ErrorKind, Executed, RpcError, Server, sys::Latch};

impl Server {
    /// Serves the host that has started this program as a [plugin](crate::Target::plugin), until the host closes the
    /// connection or exits. Requires the feature `plugin`.
    ///
    /// The standard input and output carry the calls. Print and log to standard error: any other output ends the
    /// connection, with an error at the host that shows it.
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
    /// - [`ErrorKind::Io`] if a thread cannot be started.
    /// - The errors of [`Server::serve_stream`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server keeps serving the host.
    pub async fn serve_stdio(&self) -> Result<(), RpcError> {
        claim_stdio().map_err(|reason| {
            RpcError::new(ErrorKind::Configuration, Executed::No, format!("cannot serve on stdio: {reason}"))
        })?;
        let (served, pipes) = tokio::io::duplex(DATA_BYTES_MAX);
        self.serve_local_stream(served, None)?;
        let (from_server, to_server) = tokio::io::split(pipes);
        let (writing, has_written) = oneshot::channel::<()>();
        let server_dropped = self.dropped();
        spawn("rpcnet-stdin", move |runtime| read_stdin(to_server, &runtime))?;
        spawn("rpcnet-stdout", move |runtime| {
            // The host is gone if this fails.
            let _ = write_stdout(from_server, &server_dropped, &runtime);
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
    spawned.map(drop).map_err(|error| {
        RpcError::new(ErrorKind::Io, Executed::No, format!("cannot start a thread: {error}")).with_io_kind(error.kind())
    })
}

/// Passes the standard input on, until either side ends.
fn read_stdin(mut server: impl AsyncWrite + Unpin, runtime: &Handle) {
    let mut buffer = vec![0; DATA_BYTES_MAX];
    loop {
        match io::stdin().read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(length @ 1..) if runtime.block_on(server.write_all(&buffer[..length])).is_ok() => {}
            _ => break,
        }
    }
    let _ = runtime.block_on(server.shutdown());
}

/// Writes the server's output, until it has closed the connection.
fn write_stdout(mut server: impl AsyncRead + Unpin, server_dropped: &Latch, runtime: &Handle) -> io::Result<()> {
    let mut buffer = vec![0; DATA_BYTES_MAX];
    let mut exit_time = Some(EXIT_TIME);
    while let length @ 1.. = runtime.block_on(server.read(&mut buffer))? {
        if let Some(time) = exit_time.take_if(|_| server_dropped.is_set()) {
            // `main` has probably failed. Its exit status tells the host more than the server's last responses.
            thread::sleep(time);
        }
        // The lock keeps `println!` out of the chunk.
        let mut stdout = io::stdout().lock();
        stdout.write_all(&chunks::wrap(&buffer[..length]))?;
        stdout.flush()?;
    }
    Ok(())
}
