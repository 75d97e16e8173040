//! A connection as its limits see it: its transport, and the key by which peers are told apart.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use crate::wire::CloseCode;

/// The operations on a connection that its limits need.
pub(crate) trait Link: Send + Sync {
    /// Returns the peer's address at the time of the handshake.
    fn peer_addr(&self) -> SocketAddr;

    fn carrier(&self) -> Carrier;

    fn peer_key(&self) -> PeerKey;

    /// Closes the connection.
    fn close(&self, code: CloseCode);

    /// Returns the number of bytes that the carrier has received but the session has not read, or 0 if it is small.
    fn unread_bytes(&self) -> usize;

    /// Returns the smoothed round-trip time, if it has been measured.
    fn round_trip(&self) -> Option<std::time::Duration> {
        None
    }
}

/// Identifies the peer that the resources of a connection are charged to. The connection's carrier provides it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum PeerKey {
    /// An IPv4 address, or the /64 prefix of an IPv6 address, since every host may use a whole /64 (RFC 4291, section
    /// 2.5.4).
    Network(IpAddr),
    /// A user of this machine.
    #[cfg(any(test, feature = "tcp"))]
    Local(u64),
}

impl PeerKey {
    /// Returns the key of the peer's site. An IPv6 site usually gets a /48 or /56 prefix (RFC 6177), and may use each
    /// /64 in it.
    pub(crate) fn site(self) -> Self {
        self.with_prefix(48)
    }

    fn with_prefix(self, bits: u32) -> Self {
        match self {
            Self::Network(IpAddr::V6(ip)) => Self::Network(Ipv6Addr::from_bits(ip.to_bits() & !(!0 >> bits)).into()),
            other => other,
        }
    }
}

impl From<SocketAddr> for PeerKey {
    fn from(addr: SocketAddr) -> Self {
        Self::Network(addr.ip().to_canonical()).with_prefix(64)
    }
}

/// The address of a peer that has none, such as the other end of a Unix socket.
pub(crate) const NO_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Returns an IPv4 client's own address. A socket on `[::]` reports it in the form `::ffff:192.0.2.7`.
#[cfg_attr(browser, allow(dead_code))]
pub(crate) fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        IpAddr::V4(ip) => (ip, addr.port()).into(),
        IpAddr::V6(_) => addr,
    }
}

/// The kind of connection that carries calls. All kinds offer the same guarantees.
///
/// `Client::carrier`, the dashboard, log lines and the metrics `rpcnet.*.carrier.connections` show the transport of a
/// connection.
///
/// # Differences from QUIC
///
/// TCP, WebSocket and Unix sockets are byte streams, and differ from QUIC in these ways:
///
/// - A lost packet delays all calls of the connection, and the connection does not survive a change of address.
/// - A small call cannot overtake data that is already in the byte stream. rpcnet measures the link, and limits this
///   data to about 0.5 s plus two round trips, even behind a proxy with large buffers.
/// - A client needs longer to notice a silent server. By default, silence does not end a connection over a Unix socket,
///   to a plugin, or over a local stream.
/// - Servers ping quiet WebSocket clients, because browsers throttle the timers of hidden tabs.
/// - After a server has handed its port over, the old process accepts no more byte streams, even if its successor ends.
/// - `with_max_mtu`, `with_busy_polling` and `with_congestion_controller` have no effect. TCP uses the system's
///   congestion control. QUIC by default uses BBR if the round trip takes 2 ms or more, so that lost and late packets
///   lower the rate only a little.
/// - Beyond `with_max_concurrent_handshakes`, or half of that limit from one address, clients are refused instead of
///   delayed.
/// - Each connection takes a file descriptor. Raise `ulimit -n` above `with_max_connections`.
/// - On a Unix socket, methods that return a `SocketAddr` return `0.0.0.0:0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Carrier {
    /// QUIC, over UDP.
    Quic,
    /// TCP with TLS.
    Tcp,
    /// WebSocket, with or without TLS.
    WebSocket,
    /// A Unix socket.
    Unix,
    /// A byte stream that the program has provided.
    Stream,
}

impl Carrier {
    #[cfg(feature = "metrics")]
    pub(crate) const ALL: [Self; 5] = [Self::Quic, Self::Tcp, Self::WebSocket, Self::Unix, Self::Stream];

    /// Returns the name in metrics and logs: `quic`, `tcp`, `websocket`, `unix` or `stream`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Quic => "quic",
            Self::Tcp => "tcp",
            Self::WebSocket => "websocket",
            Self::Unix => "unix",
            Self::Stream => "stream",
        }
    }
}

impl fmt::Display for Carrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(ip: &str) -> PeerKey {
        SocketAddr::new(ip.parse().expect("an address"), 1).into()
    }

    #[test]
    fn groups_ipv6_addresses_by_network() {
        assert_eq!(key("2001:db8:1:2:3::4"), key("2001:db8:1:2::"));
        assert_ne!(key("2001:db8:1:2::"), key("2001:db8:1:3::"));
        assert_eq!(key("::ffff:192.0.2.1"), key("192.0.2.1"));
        assert_ne!(key("::ffff:192.0.2.1"), key("::ffff:192.0.2.2"));
    }

    #[test]
    fn groups_ipv6_networks_by_site() {
        assert_eq!(key("2001:db8:1:2:3::4").site(), key("2001:db8:1:ff00::").site());
        assert_ne!(key("2001:db8:1::").site(), key("2001:db8:2::").site());
        assert_ne!(key("192.0.2.1").site(), key("192.0.2.2").site());
    }
}
