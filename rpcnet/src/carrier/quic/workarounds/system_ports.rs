//! Lets a client's port change between one below 1024 and a higher one, as it can behind a busy NAT.
//!
//! s2n-quic 1.91 refuses such a change, and its rule cannot be replaced. So a server shows it a higher port instead,
//! and marks the path by a false local port, which is not needed for sending. Ports that s2n-quic blocks because they
//! can be used for reflection attacks, such as that of DNS, stay as they are.

use std::net::SocketAddr;

use s2n_quic_core::path::remote_port_blocked;

/// Changes the addresses of a packet that a server has received.
#[inline]
pub(crate) fn hide(remote: &mut SocketAddr, local: &mut SocketAddr) {
    if remote.port() < 1024 && !remote_port_blocked(remote.port()) {
        remote.set_port(remote.port() + OFFSET);
        local.set_port(MARK);
    }
}

/// Returns the real address of the peer of a path.
#[inline]
pub(crate) fn reveal(mut remote: SocketAddr, local: SocketAddr) -> SocketAddr {
    if local.port() == MARK && (OFFSET..OFFSET + 1024).contains(&remote.port()) {
        remote.set_port(remote.port() - OFFSET);
    }
    remote
}

const OFFSET: u16 = 20_000;
/// A port that is reserved for another protocol (RFC 1078).
const MARK: u16 = 1;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_ports_are_hidden_reversibly_unless_they_are_blocked() {
        for port in 0..=u16::MAX {
            let real = SocketAddr::from(([10, 0, 0, 1], port));
            let mut remote = real;
            let mut local = SocketAddr::from(([10, 0, 0, 2], 7443));
            hide(&mut remote, &mut local);
            assert_eq!(reveal(remote, local), real);
            assert_eq!(remote_port_blocked(remote.port()), remote_port_blocked(port));
            assert!(remote.port() >= 1024 || remote_port_blocked(port), "{port}");
        }
    }
}
