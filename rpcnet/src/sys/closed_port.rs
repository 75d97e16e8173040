//! Detects that no process uses a UDP port.

use std::{
    future::pending,
    io::{self, ErrorKind},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use tokio::{
    io::Interest,
    net::UdpSocket,
    time::{sleep, timeout},
};

use super::RECHECK_INTERVAL;

/// Sends empty datagrams from the address `from` until the host of `to` reports that its port is closed.
///
/// This uses a connected socket, which receives ICMP errors on all systems. Other sockets need an error queue, which
/// only Linux has.
pub async fn wait_closed(from: IpAddr, to: SocketAddr) {
    let Ok(socket) = connect(from, to).await else { return pending().await };
    while !probe(&socket).await.is_err_and(is_refusal) {
        sleep(RECHECK_INTERVAL).await;
    }
}

async fn connect(from: IpAddr, to: SocketAddr) -> io::Result<UdpSocket> {
    let from = match (from, to) {
        (IpAddr::V6(_), SocketAddr::V4(_)) => Ipv4Addr::UNSPECIFIED.into(),
        (IpAddr::V4(_), SocketAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ => from,
    };
    let socket = UdpSocket::bind((from, 0)).await?;
    socket.connect(to).await?;
    Ok(socket)
}

async fn probe(socket: &UdpSocket) -> io::Result<usize> {
    // Servers and nodes ignore empty datagrams.
    socket.send(&[]).await?;
    // `recv` would spin without yielding if the system reported the socket as closed, as Wine does.
    timeout(RECHECK_INTERVAL, socket.ready(Interest::READABLE | Interest::ERROR)).await??;
    socket.take_error()?.map_or_else(|| socket.try_recv(&mut [0]), Err)
}

/// Returns whether an error reports "port unreachable". Windows reports that as a reset.
fn is_refusal(error: io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_the_refusals_of_unix_and_windows() {
        let kinds = [ErrorKind::ConnectionRefused, ErrorKind::ConnectionReset, ErrorKind::TimedOut];
        assert_eq!(kinds.map(|kind| is_refusal(kind.into())), [true, true, false]);
    }
}
