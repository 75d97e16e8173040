//! Binds a socket for each endpoint to a server's port, and prevents other servers from joining the port.

use std::{
    fmt::Display,
    io,
    net::{SocketAddr, UdpSocket},
};

use socket2::{Socket, Type};

use super::sockets;
use crate::{ErrorKind, Executed, RpcError};

/// Binds `sockets` sockets to `addr`. If the port is 0, they share a port that the system assigns.
///
/// Only Linux spreads packets over the sockets of a port, so there is a single one on other systems.
///
/// # Errors
///
/// Returns `AddrInUse` if any other socket is bound to the port, even with `SO_REUSEPORT`.
pub(crate) fn bind(addr: SocketAddr, sockets: usize) -> io::Result<Vec<UdpSocket>> {
    // If the first socket had `SO_REUSEPORT` from the start, a second server could bind the port as well and receive
    // half of the clients.
    let mut group = vec![open(addr, |_| Ok(()))?];
    if sockets > 1 {
        join(&mut group, sockets);
        // The kernel chooses the socket for a client by a hash over all sockets of the port. A client that sent a
        // packet before the last socket was bound may now be assigned a different socket. That packet is discarded, and
        // the client sends it again.
        for socket in &group {
            let _ = (0..EARLY_PACKETS_MAX).try_for_each(|_| socket.recv(&mut [0]).map(drop));
        }
    }
    Ok(group)
}

/// Adds sockets to `group`, bound to the same port, until it contains `sockets` sockets.
///
/// Logs a warning if the system refuses a socket, because a server also works with fewer endpoints.
pub(crate) fn join(group: &mut Vec<UdpSocket>, sockets: usize) {
    if let Err(error) = try_join(group, sockets) {
        tracing::warn!(%error, "cannot share the port among {sockets} sockets: QUIC uses {}", group.len());
    }
}

#[cfg(linux)]
fn try_join(group: &mut Vec<UdpSocket>, sockets: usize) -> io::Result<()> {
    let addr = group[0].local_addr()?;
    if group.len() < sockets {
        socket2::SockRef::from(&group[0]).set_reuse_port(true)?;
    }
    while group.len() < sockets {
        group.push(open(addr, |socket| socket.set_reuse_port(true))?);
    }
    Ok(())
}

#[cfg(not(linux))]
fn try_join(_: &mut Vec<UdpSocket>, _: usize) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "this system does not spread packets over several sockets"))
}

/// Returns the error of a server that cannot bind `addr`.
pub(crate) fn not_bound(addr: impl Display, error: io::Error) -> RpcError {
    let message = match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!(
                "cannot listen on {addr}: the address is in use; stop the other server, or bind another port or port 0"
            )
        }
        _ => format!("cannot listen on {addr}: {error}; check that this machine has the address"),
    };
    RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
}

/// Binds one socket to `addr`, after `prepare` has set its options.
pub(crate) fn open(addr: SocketAddr, prepare: fn(&Socket) -> io::Result<()>) -> io::Result<UdpSocket> {
    let socket = sockets::open(addr, Type::DGRAM)?;
    prepare(&socket)?;
    socket.bind(&addr.into())?;
    Ok(socket.into())
}

/// The maximum number of packets to discard from each socket because they may have arrived before all sockets were
/// bound. Binding them takes microseconds, so fewer packets than this arrive in that time.
const EARLY_PACKETS_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    #[cfg(linux)]
    use std::collections::HashSet;

    use super::*;

    const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

    #[test]
    fn rejects_port_of_another_server() {
        for (first, second) in [(1, 1), (1, 2), (2, 1), (2, 2), (3, 4)] {
            let group = bind(ANY_PORT, first).expect("a free port");
            let addr = group[0].local_addr().expect("bound");
            let error = bind(addr, second).expect_err("taken");
            assert_eq!(error.kind(), io::ErrorKind::AddrInUse, "{first} and {second} sockets");
            drop(group);
            bind(addr, second).expect("free again");
        }
    }

    #[cfg(linux)]
    #[test]
    fn each_client_stays_on_one_of_several_sockets() {
        let group = bind(ANY_PORT, 4).expect("a free port");
        let addr = group[0].local_addr().expect("bound");
        let clients: Vec<_> = (0..64).map(|_| UdpSocket::bind(ANY_PORT).expect("a free port")).collect();
        for _ in 0..2 {
            clients.iter().for_each(|client| assert_eq!(client.send_to(&[1], addr).expect("sent"), 1));
        }
        let received = group.iter().map(|socket| {
            let mut peers = Vec::new();
            while let Ok((_, peer)) = socket.recv_from(&mut [0]) {
                peers.push(peer);
            }
            peers
        });
        let received: Vec<_> = received.collect();
        assert_eq!(received.iter().map(Vec::len).sum::<usize>(), 128);
        for peers in &received {
            // The probability that 64 clients leave one of four sockets without any client is about one in a hundred
            // million.
            assert!(!peers.is_empty(), "a socket without clients");
            assert_eq!(peers.iter().collect::<HashSet<_>>().len() * 2, peers.len(), "a client on two sockets");
        }
    }
}
