//! The error queue of a socket (`IP_RECVERR` in `ip(7)`), which only Linux has.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
};

#[cfg(linux)]
use {
    nix::{
        libc,
        sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt},
    },
    std::os::fd::AsRawFd,
};

pub(crate) const EXISTS: bool = cfg!(linux);

/// Tells the system to queue error reports about sent packets.
#[cfg(linux)]
pub(crate) fn open(socket: &UdpSocket) -> io::Result<()> {
    // An IPv6 socket may also have IPv4 peers.
    let ipv4 = setsockopt(socket, sockopt::Ipv4RecvErr, &true);
    Ok(if socket.local_addr()?.is_ipv4() { ipv4 } else { setsockopt(socket, sockopt::Ipv6RecvErr, &true) }?)
}

/// Empties the queue. Calls `report` with the destination and the error of each packet that ICMP has reported.
#[cfg(linux)]
pub(crate) fn drain(socket: &UdpSocket, report: impl Fn(SocketAddr, &io::Error)) {
    // The buffer has room for the packet's address and ECN bits, which come before the error.
    let mut room = nix::cmsg_space!(libc::in6_pktinfo, libc::c_int, libc::sock_extended_err, libc::sockaddr_in6);
    let flags = MsgFlags::MSG_ERRQUEUE | MsgFlags::MSG_DONTWAIT;
    // The packet's contents are not needed.
    while let Ok(message) = recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut [], Some(&mut room), flags) {
        let Some(address) = message.address else { continue };
        let ipv4 = address.as_sockaddr_in().map(|addr| SocketAddr::V4((*addr).into()));
        let destination = ipv4.or_else(|| address.as_sockaddr_in6().map(|addr| SocketAddr::V6((*addr).into())));
        for part in message.cmsgs().into_iter().flatten() {
            if let ControlMessageOwned::Ipv4RecvErr(error, _) | ControlMessageOwned::Ipv6RecvErr(error, _) = part
                && [libc::SO_EE_ORIGIN_ICMP, libc::SO_EE_ORIGIN_ICMP6].contains(&error.ee_origin)
                && let Some(destination) = destination
            {
                report(destination, &io::Error::from_raw_os_error(error.ee_errno.cast_signed()));
            }
        }
    }
}

/// Returns whether `error` may report an ICMP message other than an unreachable port, host or network, such as
/// "fragmentation needed". A socket with a queue fails its next send with it, whatever the destination is.
#[cfg(linux)]
pub(crate) fn is_other_icmp_error(error: &io::Error) -> bool {
    use libc::{EACCES, EHOSTDOWN, EMSGSIZE, ENONET, ENOPROTOOPT, EOPNOTSUPP, EPROTO};
    matches!(error.raw_os_error(), Some(EACCES | EHOSTDOWN | EMSGSIZE | ENONET | ENOPROTOOPT | EOPNOTSUPP | EPROTO))
}

#[cfg(not(linux))]
pub(crate) fn is_other_icmp_error(_: &io::Error) -> bool {
    false
}

#[cfg(not(linux))]
pub(crate) fn open(_: &UdpSocket) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(linux))]
pub(crate) fn drain(_: &UdpSocket, _: impl Fn(SocketAddr, &io::Error)) {}
