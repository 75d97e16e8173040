//! The UDP socket for gossip. Never blocks, and hides the differences between IPv4 and IPv6.

use std::{
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr},
};

use socket2::{Domain, Protocol, SockAddr, Socket as RawSocket, Type};
use tokio::net::UdpSocket;

use crate::StartError;

/// A bound UDP socket.
pub(super) struct Socket {
    socket: AnySocket,
    local_addr: SocketAddr,
}

enum AnySocket {
    System(UdpSocket),
    #[cfg(feature = "simulation")]
    Simulated(turmoil::net::UdpSocket),
}

/// Evaluates an expression for the socket of either kind.
macro_rules! with_socket {
    ($own:expr, $socket:ident => $expression:expr) => {
        match &$own.socket {
            AnySocket::System($socket) => $expression,
            #[cfg(feature = "simulation")]
            AnySocket::Simulated($socket) => $expression,
        }
    };
}

impl Socket {
    /// Binds the socket. The address `[::]` also accepts IPv4.
    pub(super) fn bind(addr: SocketAddr) -> Result<Self, StartError> {
        let bind = || -> io::Result<Self> {
            #[cfg(feature = "simulation")]
            if crate::environment::is_simulated() {
                return Self::bind_simulated(addr);
            }
            let socket = RawSocket::new(Domain::for_address(addr), Type::DGRAM, Some(Protocol::UDP))?;
            if addr.is_ipv6() {
                socket.set_only_v6(!addr.ip().is_unspecified() && addr.ip().to_canonical().is_ipv6())?;
            }
            // Request larger buffers, because many nodes may join at once. If the system refuses, the default sizes are
            // used.
            let _ = socket.set_recv_buffer_size(BUFFER_BYTES);
            let _ = socket.set_send_buffer_size(BUFFER_BYTES);
            socket.set_nonblocking(true)?;
            socket.bind(&SockAddr::from(addr))?;
            let socket = UdpSocket::from_std(socket.into())?;
            let local_addr = socket.local_addr()?;
            Ok(Self { socket: AnySocket::System(socket), local_addr })
        };
        bind().map_err(|source| StartError::Bind { addr, source })
    }

    #[cfg(feature = "simulation")]
    fn bind_simulated(addr: SocketAddr) -> io::Result<Self> {
        // turmoil binds without waiting, but not to the address of a host.
        let any = if addr.is_ipv4() { [0_u8; 4].into() } else { [0_u16; 8].into() };
        let bound = turmoil::net::UdpSocket::bind(SocketAddr::new(any, addr.port()));
        let socket = futures::FutureExt::now_or_never(bound).ok_or(ErrorKind::WouldBlock)??;
        let local_addr = SocketAddr::new(addr.ip(), socket.local_addr()?.port());
        Ok(Self { socket: AnySocket::Simulated(socket), local_addr })
    }

    /// Returns the bound address.
    pub(super) fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Waits until the socket is writable. Without this, the first attempt to send would fail.
    pub(super) async fn writable(&self) {
        // An error can be ignored here, because sending will report it again.
        let _ = with_socket!(self, socket => socket.writable().await);
    }

    /// Waits until a datagram has arrived.
    pub(super) async fn readable(&self) -> io::Result<()> {
        with_socket!(self, socket => socket.readable().await)
    }

    /// Returns the next datagram, if one has arrived.
    pub(super) fn receive(&self, buffer: &mut [u8]) -> Option<(usize, SocketAddr)> {
        // Errors of earlier sends may appear here ("connection refused"). They can be ignored, since the missing
        // response has the same effect.
        for _ in 0..ERRORS_IN_A_ROW_MAX {
            match with_socket!(self, socket => socket.try_recv_from(buffer)) {
                Ok((bytes, from)) => return Some((bytes, SocketAddr::new(from.ip().to_canonical(), from.port()))),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
                Err(_) => {}
            }
        }
        None
    }

    /// Sends a datagram. Drops it if the buffer is full, since waiting would delay other packets.
    pub(super) fn send(&self, to: SocketAddr, datagram: &[u8]) -> bool {
        let to = match (self.local_addr.is_ipv6(), to.ip()) {
            (true, IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), to.port()),
            _ => to,
        };
        with_socket!(self, socket => socket.try_send_to(datagram, to)).is_ok()
    }
}

const BUFFER_BYTES: usize = 1 << 20;
const ERRORS_IN_A_ROW_MAX: usize = 64;
