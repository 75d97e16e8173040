//! The byte streams below [`qmux`](super::qmux): TCP with TLS, Unix sockets, WebSocket, and custom streams.

mod buffered;
mod client;
mod listener;
pub(crate) mod tls;
#[cfg(feature = "websocket")]
pub(crate) mod websocket;

use std::{io, pin::Pin, time::Duration};

use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};

pub(crate) use buffered::buffered;
pub(super) use buffered::{BUFFER_BYTES, arrived, spare};
pub(super) use client::connect;
pub(crate) use listener::{Accepted, Listener, bind};

use super::errors::lost;
use crate::{RpcError, sys::sockets::limit_unsent};

/// A byte stream that contains QMux records.
pub(crate) type Socket = Pin<Box<dyn BufferedStream>>;

pub(crate) trait BufferedStream: AsyncBufRead + AsyncWrite + Send {}

impl<S: AsyncBufRead + AsyncWrite + Send> BufferedStream for S {}

/// Prepares a TCP connection for small calls next to large ones.
pub(crate) fn prepare(stream: TcpStream) -> Socket {
    // This fails if the peer has reset the connection, which the first read reports.
    let _ = stream.set_nodelay(true);
    // QMux limits its data in flight by the link's rate. If that drops suddenly, the kernel must not hold megabytes of a
    // large message, because later calls would wait behind them.
    limit_unsent(&stream, BUFFER_BYTES as u32);
    buffered(stream)
}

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
    if let Some(error) = tls::explain(&error) {
        return error;
    }
    match error.kind() {
        UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe => lost(
            "connection lost: the peer or a proxy closed the socket; check that the peer runs, and is not at a limit",
        )
        .by_refusal(),
        _ => lost(format!("connection lost: {error}")).with_source(error),
    }
}

/// How long a closed connection waits for its peer to read the reason.
pub(super) const LINGER_TIME: Duration = Duration::from_secs(1);
