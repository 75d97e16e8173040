//! Seeds: the members through which a node joins.

use std::{fmt, net::SocketAddr, str::FromStr};

use rpcnet::__internal::input::split_host_and_port;

use super::ConfigError;

/// A member through which a node joins the cluster: a host name or IP address, and a port.
///
/// In `host:port`, the port is that of the member's RPC server. The node asks that server for the gossip address. If it
/// has [no client](crate::ClusterConfigBuilder::with_membership_sync_client), or the server has never answered, it
/// uses the next port, which is the default for gossip. In `gossip://host:port`, the port is the gossip port. A gossip
/// port without `gossip://` works too, but the node tries it only after some seconds.
///
/// The node waits up to 3 s for the server's answer. When it falls back to the default port, it joins any node there
/// that has the same cluster key. Write `gossip://host:port` to avoid both the wait and this guess.
///
/// All addresses of a host name are tried. Names are resolved again every minute, and when a seed is suspected or
/// leaves. While no seed is alive, they are resolved every second, so a cluster finds new seeds soon after DNS lists
/// them. In a cluster of more than 8 nodes, the nodes share these frequent lookups.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Seed {
    host: String,
    port: u16,
    kind: SeedKind,
}

/// Whether a seed contains a node's RPC port or its gossip port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SeedKind {
    Rpc,
    Gossip,
}

impl Seed {
    /// Creates a seed from a node's gossip address.
    pub fn from_gossip_addr(addr: SocketAddr) -> Self {
        Self { host: addr.ip().to_string(), port: addr.port(), kind: SeedKind::Gossip }
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    pub(crate) fn kind(&self) -> SeedKind {
        self.kind
    }
}

impl From<SocketAddr> for Seed {
    /// Creates a seed from the address of a node's RPC server. For a gossip address, use [`Seed::from_gossip_addr`].
    fn from(addr: SocketAddr) -> Self {
        Self { kind: SeedKind::Rpc, ..Self::from_gossip_addr(addr) }
    }
}

impl FromStr for Seed {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        let advice = "use `host:port` with a node's RPC port, or `gossip://host:port` with its gossip port";
        let error = |reason| ConfigError::setting("with_seeds", format!("`{text}` {reason}: {advice}"));
        let trimmed = text.trim();
        let (kind, rest) = match trimmed.strip_prefix("gossip://") {
            Some(rest) => (SeedKind::Gossip, rest),
            None => (SeedKind::Rpc, trimmed),
        };
        let (host, port) = split_host_and_port(rest).map_err(error)?;
        if port == 0 {
            return Err(error("has no port from 1 to 65535"));
        }
        Ok(Self { host: host.to_owned(), port, kind })
    }
}

impl TryFrom<&str> for Seed {
    type Error = ConfigError;

    fn try_from(text: &str) -> Result<Self, ConfigError> {
        text.parse()
    }
}

impl TryFrom<String> for Seed {
    type Error = ConfigError;

    fn try_from(text: String) -> Result<Self, ConfigError> {
        text.parse()
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.kind == SeedKind::Gossip { "gossip://" } else { "" };
        match self.host.contains(':') {
            true => write!(f, "{scheme}[{}]:{}", self.host, self.port),
            false => write!(f, "{scheme}{}:{}", self.host, self.port),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, host: &str, port: u16, kind: SeedKind) {
        let seed: Seed = text.parse().expect(text);
        assert_eq!((seed.host(), seed.port(), seed.kind()), (host, port, kind));
        assert_eq!(seed.to_string().parse::<Seed>().expect("valid"), seed);
    }

    #[test]
    fn parses_a_host_and_an_rpc_or_gossip_port() {
        check("director.example.com:7946", "director.example.com", 7946, SeedKind::Rpc);
        check("gossip://10.0.0.1:7947", "10.0.0.1", 7947, SeedKind::Gossip);
        check(" [2001:db8::1]:7946 ", "2001:db8::1", 7946, SeedKind::Rpc);
    }

    #[test]
    fn explains_how_to_write_a_seed() {
        for text in
            ["director", "director:", "director:0", "director:70000", ":7946", "::1:7946", "http://a:1", "[x]:1"]
        {
            let error = text.parse::<Seed>().expect_err(text).to_string();
            assert!(error.starts_with(&format!("with_seeds: `{text}` has ")), "{error}");
            assert!(error.ends_with("with its gossip port"), "{error}");
        }
    }
}
