//! Lets a client move within a network that uses reserved IPv4 addresses, such as 198.18.0.0/15 or 240.0.0.0/4.
//!
//! s2n-quic 1.91 follows a client only between addresses of one scope, and reserved ones have none. So a server shows it
//! a private IPv6 address instead, which contains the real one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use s2n_quic_core::inet::IpV4Address;

/// Changes the sender's address of a packet that a server has received.
#[inline]
pub(crate) fn hide(remote: &mut SocketAddr) {
    if let IpAddr::V4(ip) = remote.ip().to_canonical()
        && IpV4Address::from(ip).unicast_scope().is_none()
    {
        let mark = if remote.is_ipv6() { MARK | IS_MAPPED } else { MARK };
        remote.set_ip(Ipv6Addr::from_bits(mark | u128::from(ip.to_bits()) << SHIFT).into());
    }
}

/// Returns the real address of a client.
#[inline]
pub(crate) fn reveal(mut remote: SocketAddr) -> SocketAddr {
    let IpAddr::V6(shown) = remote.ip() else { return remote };
    let ip = Ipv4Addr::from_bits((shown.to_bits() >> SHIFT) as u32);
    match shown.to_bits() & !(u128::from(u32::MAX) << SHIFT) {
        MARK => remote.set_ip(ip.into()),
        mark if mark == MARK | IS_MAPPED => remote.set_ip(ip.to_ipv6_mapped().into()),
        _ => {}
    }
    remote
}

/// A unique local address (RFC 4193) with random bits, so that no real client has it.
const MARK: u128 = 0xfd5c_91e7_0000_0000_3ab4_c0d2_68f1_7e90;

/// Set if the real address is an IPv4 address in IPv6.
const IS_MAPPED: u128 = 1;

/// The position of the real address. It is in the prefix, by which clients take turns.
const SHIFT: u32 = 64;

#[cfg(test)]
mod tests {
    use s2n_quic_core::inet::{SocketAddress, ip::UnicastScope};

    use super::*;

    #[test]
    fn reserved_addresses_are_shown_as_private_ones_and_others_stay() {
        let shown = |real: &str| {
            let real: SocketAddr = real.parse().expect("an address");
            let mut remote = real;
            hide(&mut remote);
            assert_eq!(reveal(remote), real);
            (remote != real).then(|| SocketAddress::from(remote).unicast_scope())
        };
        for reserved in ["192.0.2.2:9", "198.19.0.1:9", "240.0.0.1:9", "[::ffff:203.0.113.5]:9"] {
            assert_eq!(shown(reserved), Some(Some(UnicastScope::Private)));
        }
        for other in ["10.0.0.1:9", "127.0.0.1:9", "8.8.8.8:9", "[fd00::1]:9", "[::ffff:10.0.0.1]:9"] {
            assert_eq!(shown(other), None);
        }
    }
}
