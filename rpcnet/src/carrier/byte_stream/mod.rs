//! The common parts of all byte streams below [`qmux`](super::qmux).

mod buffered;

use std::{io, pin::Pin, time::Duration};

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncWrite, AsyncWriteExt};

pub(crate) use buffered::buffered;
#[cfg(any(websocket, browser))]
pub(super) use buffered::read_buffered;
pub(super) use buffered::{BUFFER_BYTES, arrived, thread_buffer};

#[cfg(browser)]
use super::browser::explain;
use super::errors::lost;
#[cfg(tcp)]
use super::tcp::tls::explain;
use crate::RpcError;

/// A byte stream that contains QMux records.
pub(crate) type Socket = Pin<Box<dyn BufferedStream>>;

pub(crate) trait BufferedStream: AsyncBufRead + AsyncWrite + Send {}

impl<S: AsyncBufRead + AsyncWrite + Send> BufferedStream for S {}

/// Ends the sending direction, and reads until the peer has closed its own. Closing a socket with unread data resets
/// the connection, which can discard data that the peer has not read yet.
pub(super) async fn linger(socket: &mut Socket) -> io::Result<()> {
    socket.shutdown().await?;
    while let length @ 1.. = socket.fill_buf().await?.len() {
        socket.consume(length);
    }
    Ok(())
}

/// Returns the error of a connection whose socket has ended without a close frame.
pub(super) fn socket_error(error: io::Error) -> RpcError {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    if let Some(error) = explain(&error) {
        return error;
    }
    let failure = match error.kind() {
        UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe => lost(
            "connection lost: the peer or a proxy closed the socket; check that the peer runs, admits this client, and \
             is not at a limit",
        )
        .by_refusal(),
        _ => lost(format!("connection lost: {error}")),
    };
    failure.with_io_kind(error.kind())
}

/// How long a closed connection waits for its peer to read the reason.
pub(super) const LINGER_TIME: Duration = Duration::from_secs(1);
