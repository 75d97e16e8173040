//! The byte streams below [`qmux`](super::qmux): TCP with TLS, Unix sockets, WebSocket, and custom streams.

mod client;
mod listener;
#[cfg_attr(not(feature = "gateway"), allow(unreachable_pub, reason = "only gateways get these items"))]
pub(crate) mod proxy_protocol;
pub(crate) mod tls;
#[cfg(feature = "websocket")]
pub(crate) mod websocket;

use std::net::SocketAddr;

use tokio::net::TcpStream;

pub(crate) use listener::{Accepted, Listener, bind};

pub(crate) use super::byte_stream::{Socket, buffered};
use super::{Connected, byte_stream::BUFFER_BYTES};
use crate::{ClientConfig, RpcError, config::TargetRoute, sys::limit_unsent};

/// Connects to the server at `addr` over the byte stream of `route`.
///
/// The future is `Sync`, like that of `Client::connect`, although the streams of programs need not be.
pub(crate) fn connect_stream(
    route: &TargetRoute,
    addr: SocketAddr,
    server_name: &str,
    config: &ClientConfig,
) -> impl Future<Output = Result<Connected, RpcError>> + Send + Sync {
    let mut connect = parking_lot::Mutex::new(Box::pin(client::connect(route, addr, server_name, config)));
    std::future::poll_fn(move |cx| connect.get_mut().as_mut().poll(cx))
}

/// Prepares a TCP connection for small calls next to large ones.
pub(crate) fn prepare(stream: TcpStream) -> Socket {
    // This fails if the peer has reset the connection, which the first read reports.
    let _ = stream.set_nodelay(true);
    // QMux limits its data in flight by the link's rate. If that drops suddenly, the kernel must not hold megabytes of a
    // large message, because later calls would wait behind them.
    limit_unsent(&stream, BUFFER_BYTES as u32);
    buffered(stream)
}
