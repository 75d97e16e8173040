//! Finds the gossip addresses of seeds.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use futures::{
    FutureExt, Stream,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use parking_lot::Mutex;
use rpcnet::__internal::timing::LogLimit;
use tokio::time::timeout;

use crate::{
    Seed,
    bulk::{BulkClient, BulkError},
    config::SeedKind,
    environment,
    membership::MAX_SEEDS,
    node_state::NodeState,
};

/// Finds the gossip addresses of seeds.
pub(crate) struct SeedResolver {
    shared: Arc<NodeState>,
    bulk_client: Option<Arc<BulkClient>>,
    /// The gossip address that each RPC server has told last. It also holds while the server is down.
    told: Mutex<BTreeMap<SocketAddr, SocketAddr>>,
    pub(super) look_up: LookUp,
}

/// A function that returns all addresses of a seed, or none if its name can't be resolved now.
type LookUp = Box<dyn Fn(Seed) -> BoxFuture<'static, Vec<SocketAddr>> + Send + Sync>;

/// The addresses of some seeds.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct SeedAddresses {
    /// The addresses of the seeds that name a gossip port.
    pub(crate) gossip: BTreeSet<SocketAddr>,
    /// The addresses of RPC servers, which can be [asked](SeedResolver::ask) for the gossip addresses of their nodes.
    pub(crate) rpc: BTreeSet<SocketAddr>,
    /// Whether all seeds refer to this node. False if the name of any seed could not be resolved.
    pub(crate) are_self: bool,
}

/// The result of asking a seed's RPC server for the gossip address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Address(SocketAddr),
    /// This node has no client for the server, or has never reached it. The seed may gossip nevertheless.
    Unavailable,
}

impl Answer {
    /// Returns the gossip address of the seed whose server is at `rpc`. Without an answer, that is the default one.
    pub(crate) fn gossip_addr(self, rpc: SocketAddr) -> Option<SocketAddr> {
        match self {
            Self::Address(addr) => Some(addr),
            Self::Unavailable => rpc.port().checked_add(1).map(|port| SocketAddr::new(rpc.ip(), port)),
        }
    }
}

impl SeedResolver {
    pub(super) fn new(shared: Arc<NodeState>, bulk_client: Option<Arc<BulkClient>>) -> Self {
        Self { shared, bulk_client, told: Mutex::default(), look_up: Box::new(|seed| look_up(seed).boxed()) }
    }

    /// Resolves the names of seeds.
    pub(crate) async fn resolve(&self, seeds: &[Seed]) -> SeedAddresses {
        let found = join_all(seeds.iter().cloned().map(&self.look_up)).await;
        let are_self = found.iter().all(|addrs| !addrs.is_empty() && addrs.iter().all(|addr| self.is_self(*addr)));
        let mut gossip = BTreeSet::new();
        let mut rpc = BTreeSet::new();
        for (seed, addrs) in seeds.iter().zip(found) {
            match seed.kind() {
                SeedKind::Gossip => gossip.extend(addrs),
                SeedKind::Rpc => rpc.extend(addrs),
            }
        }
        SeedAddresses { gossip, rpc, are_self }
    }

    /// Returns whether an address belongs to this node.
    fn is_self(&self, addr: SocketAddr) -> bool {
        let view = self.shared.view();
        let local = view.local();
        [local.rpc_address, local.gossip_address].iter().any(|own| is_same(*own, addr))
    }

    /// Asks RPC servers for the gossip addresses of their nodes. Returns each server with its answer, as that arrives.
    pub(crate) fn ask(&self, rpc: BTreeSet<SocketAddr>) -> impl Stream<Item = (SocketAddr, Answer)> + Unpin {
        let asked = rpc.into_iter().take(MAX_SEEDS).map(move |addr| async move { (addr, self.ask_one(addr).await) });
        asked.collect::<FuturesUnordered<_>>()
    }

    async fn ask_one(&self, addr: SocketAddr) -> Answer {
        let earlier = self.told.lock().get(&addr).copied().map_or(Answer::Unavailable, Answer::Address);
        if let Some(gossip) = self.gossip_addr_of_member(addr, earlier) {
            return Answer::Address(gossip);
        }
        let Some(bulk_client) = &self.bulk_client else { return Answer::Unavailable };
        match timeout(ASK_TIMEOUT, bulk_client.gossip_addr(addr)).await.unwrap_or(Err(BulkError::Unreachable)) {
            Ok(gossip) => {
                self.remember(addr, gossip);
                Answer::Address(gossip)
            }
            Err(error) => {
                tracing::debug!(%addr, %error, "cannot get the gossip address of a seed");
                earlier
            }
        }
    }

    fn remember(&self, server: SocketAddr, gossip: SocketAddr) {
        let mut told = self.told.lock();
        if told.len() >= TOLD_MAX {
            told.pop_first();
        }
        told.insert(server, gossip);
    }

    /// Returns the gossip address of the seed at `addr`, if it is a member. Any member can claim an RPC address, so the
    /// claim counts only together with the expected gossip address.
    fn gossip_addr_of_member(&self, addr: SocketAddr, earlier: Answer) -> Option<SocketAddr> {
        let view = self.shared.view();
        if view.local().rpc_address == addr {
            return Some(view.local().gossip_address);
        }
        let expected = earlier.gossip_addr(addr);
        let seed = view.members().find(|member| {
            member.gossip_address == addr || member.rpc_address == addr && Some(member.gossip_address) == expected
        })?;
        Some(seed.gossip_address)
    }
}

/// Returns whether `addr` leads to the node with the address `own`. This includes loopback addresses with the same
/// port: `localhost` can mean `127.0.0.1` or `::1`, and both often lead to a node with a non-loopback address, too.
fn is_same(own: SocketAddr, addr: SocketAddr) -> bool {
    // Several nodes can use one port on different loopback addresses, such as 127.0.0.1 and 127.0.0.2.
    let has_other_loopback = own.ip().is_loopback() && own.is_ipv4() == addr.is_ipv4();
    own == addr || own.port() == addr.port() && addr.ip().is_loopback() && !has_other_loopback
}

async fn look_up(seed: Seed) -> Vec<SocketAddr> {
    static LOG: LogLimit = LogLimit::new();
    let found = timeout(RESOLVE_TIMEOUT, environment::look_up(seed.host(), seed.port())).await;
    match found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(addrs) => addrs.into_iter().map(|addr| SocketAddr::new(addr.ip().to_canonical(), addr.port())).collect(),
        Err(error) => {
            if let Some(suppressed) = LOG.next_line("cannot resolve the name of a seed") {
                tracing::warn!(%seed, %error, suppressed, "cannot resolve the name of a seed");
            }
            Vec::new()
        }
    }
}

const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of remembered answers. The addresses behind a name can change without end.
const TOLD_MAX: usize = 1024;
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_loopback_addresses_of_this_node() {
        let is_same = |own: &str, addr: &str| is_same(own.parse().expect(own), addr.parse().expect(addr));
        assert!(is_same("127.0.0.1:7946", "[::1]:7946"));
        assert!(is_same("10.0.0.1:7946", "127.0.0.1:7946"));
        assert!(!is_same("127.0.0.1:7946", "[::1]:7947"));
        assert!(!is_same("127.0.0.2:7946", "127.0.0.1:7946"));
        assert!(!is_same("10.0.0.1:7946", "10.0.0.2:7946"));
    }
}
