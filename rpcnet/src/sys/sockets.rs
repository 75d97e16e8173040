//! Opens sockets and sets their options, so that they behave alike on all systems.

use std::{
    io, iter,
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

/// Opens a non-blocking socket that can be bound to `addr`. `[::]` includes IPv4.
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
    TcpListener::from_std(listen(addr)?.into())
}

/// Like [`listen_tcp`], but does not register the socket with a runtime.
pub(crate) fn listen(addr: SocketAddr) -> io::Result<Socket> {
    let socket = open(addr, Type::STREAM)?;
    // Allows a restart while old connections linger. On Windows, it would allow others to take the port.
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket)
}

/// Returns whether the IP address of `local` does not belong to this machine.
pub fn is_gone(mut local: SocketAddr) -> bool {
    local.set_port(0);
    let bound = open(local, Type::DGRAM).and_then(|socket| socket.bind(&local.into()));
    bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

/// Returns the address that a socket is bound to, if it is an IP address.
#[cfg(feature = "tcp")]
pub(crate) fn ip_addr(socket: &Socket) -> Option<SocketAddr> {
    socket.local_addr().ok()?.as_socket()
}

/// Makes a socket writable only while it has fewer than `bytes` that it has not sent yet. Does nothing on other systems
/// than Linux, where the size of the send buffer is the limit.
#[cfg_attr(not(linux), expect(unused_variables))]
pub fn limit_unsent(stream: &TcpStream, bytes: u32) {
    #[cfg(linux)]
    let _ = SockRef::from(stream).set_tcp_notsent_lowat(bytes);
}

/// Ends the connection if data stays unacknowledged for `timeout`. Does nothing on other systems than Linux.
#[cfg_attr(not(linux), expect(unused_variables))]
pub fn limit_unacknowledged(stream: &TcpStream, timeout: Duration) {
    #[cfg(linux)]
    let _ = SockRef::from(stream).set_tcp_user_timeout(Some(timeout));
}

/// Requests a receive buffer of `bytes`, or as much of it as the system permits. Returns the size that it reports.
pub(crate) fn enlarge_receive_buffer(socket: &UdpSocket, bytes: usize) -> io::Result<usize> {
    let socket = SockRef::from(socket);
    request_largest(socket.recv_buffer_size()?, bytes, |bytes| socket.set_recv_buffer_size(bytes));
    socket.recv_buffer_size()
}

/// Requests a send buffer that is large enough for any packet. If the system refuses, packets that do not fit are lost,
/// and QUIC uses smaller ones.
pub(crate) fn enlarge_send_buffer(socket: &UdpSocket) -> io::Result<()> {
    let socket = SockRef::from(socket);
    request_largest(socket.send_buffer_size()?, SEND_BUFFER_BYTES, |bytes| socket.set_send_buffer_size(bytes));
    Ok(())
}

/// Halves a request until it succeeds. Linux reduces it to `net.core.rmem_max` itself, but the BSDs refuse it.
fn request_largest(current: usize, wanted: usize, mut request: impl FnMut(usize) -> io::Result<()>) {
    let sizes = iter::successors(Some(wanted), |bytes| Some(bytes / 2));
    sizes.take_while(|bytes| *bytes > current).find(|bytes| request(*bytes).is_ok());
}

/// The size of the send buffer to request. On macOS, it must hold the largest packet with its control messages. The
/// default of Linux is larger.
const SEND_BUFFER_BYTES: usize = 128 * 1024;

/// The number of connections that can wait until they are accepted.
pub(super) const BACKLOG: i32 = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_buffer_size_is_halved_but_never_below_the_current_one() {
        let granted = |limit| {
            let mut size = 200;
            request_largest(size, 4096, |bytes| {
                (bytes <= limit).then(|| size = bytes).ok_or(io::ErrorKind::OutOfMemory.into())
            });
            size
        };
        assert_eq!([8192, 2000, 250].map(granted), [4096, 1024, 200]);
    }

    #[test]
    fn send_buffer_holds_the_largest_packet() {
        const DEFAULT_OF_MACOS: usize = 9216;
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        SockRef::from(&socket).set_send_buffer_size(DEFAULT_OF_MACOS).expect("a smaller buffer");
        enlarge_send_buffer(&socket).expect("a socket");
        assert!(SockRef::from(&socket).send_buffer_size().expect("a size") >= SEND_BUFFER_BYTES);
    }
}
