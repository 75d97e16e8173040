//! Opens sockets on which `[::]` includes IPv4, whatever the system's default is.

use std::{io, net::SocketAddr};

use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;

/// Opens a non-blocking socket that can be bound to `addr`.
pub(crate) fn open(addr: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), kind, None)?;
    if addr.is_ipv6() {
        // Fails on systems that have no sockets for both families.
        let _ = socket.set_only_v6(false);
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Listens for TCP connections on `addr`.
///
/// # Errors
///
/// Returns an error if the address cannot be bound.
pub fn listen_tcp(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = open(addr, Type::STREAM)?;
    // Allows a restart while old connections linger. On Windows, it would allow others to take the port.
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&addr.into())?;
    socket.listen(1024)?;
    TcpListener::from_std(socket.into())
}
