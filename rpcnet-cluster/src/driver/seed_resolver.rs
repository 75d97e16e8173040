//! Finds the gossip addresses of seeds.

use std::{collections::BTreeSet, io, net::SocketAddr, sync::Arc, time::Duration};

use futures::{
    FutureExt, Stream, StreamExt,
    future::{BoxFuture, join_all, ready},
    stream::FuturesUnordered,
};
use rpcnet::__internal::timing::LogLimit;
use tokio::time::timeout;

use crate::{Seed, bulk::BulkClient, config::SeedKind, environment, node_state::NodeState};

/// Finds the gossip addresses of seeds.
pub(crate) struct SeedResolver {
    shared: Arc<NodeState>,
    bulk_client: Option<Arc<BulkClient>>,
    pub(super) look_up: LookUp,
}

/// A function that returns all addresses of a seed, or none if its name can't be resolved now.
type LookUp = Box<dyn Fn(Seed) -> BoxFuture<'static, Vec<SocketAddr>> + Send + Sync>;

/// The addresses of some seeds.
pub(crate) struct SeedAddresses {
    /// Configured gossip addresses, and those guessed from the ports of RPC servers.
    pub(crate) gossip: BTreeSet<SocketAddr>,
    /// The addresses of RPC servers, which can be [asked](SeedResolver::ask) for the gossip addresses of their nodes.
    pub(crate) rpc: BTreeSet<SocketAddr>,
    /// Whether all seeds refer to this node. False if the name of any seed could not be resolved.
    pub(crate) are_self: bool,
}

impl SeedResolver {
    pub(super) fn new(shared: Arc<NodeState>, bulk_client: Option<Arc<BulkClient>>) -> Self {
        Self { shared, bulk_client, look_up: Box::new(|seed| look_up(seed).boxed()) }
    }

    /// Resolves the names of seeds. Set `is_retry` if the addresses that an earlier call returned did not respond.
    pub(crate) async fn resolve(&self, seeds: &[Seed], is_retry: bool) -> SeedAddresses {
        let found = join_all(seeds.iter().cloned().map(&self.look_up)).await;
        let are_self = found.iter().all(|addrs| !addrs.is_empty() && addrs.iter().all(|addr| self.is_self(*addr)));
        let mut gossip = BTreeSet::new();
        let mut rpc = BTreeSet::new();
        for (seed, addrs) in seeds.iter().zip(found) {
            for addr in addrs {
                match seed.kind() {
                    SeedKind::Gossip => drop(gossip.insert(addr)),
                    SeedKind::Rpc => {
                        // By default, the gossip port is the RPC port plus one.
                        gossip.extend(addr.port().checked_add(1).map(|port| SocketAddr::new(addr.ip(), port)));
                        if is_retry {
                            // The program may have passed the gossip port instead of the RPC port.
                            gossip.insert(addr);
                        }
                        rpc.insert(addr);
                    }
                }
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

    /// Asks RPC servers for the gossip addresses of their nodes, and returns each address as it arrives.
    pub(crate) fn ask(&self, rpc: BTreeSet<SocketAddr>) -> impl Stream<Item = SocketAddr> + Unpin {
        let asked = rpc.into_iter().take(ASKED_AT_ONCE_MAX).filter_map(|addr| {
            let bulk_client = Arc::clone(self.bulk_client.as_ref()?);
            Some(async move {
                match timeout(ASK_TIMEOUT, bulk_client.gossip_addr(addr)).await {
                    Ok(Ok(gossip)) => Some(gossip),
                    Ok(Err(error)) => {
                        tracing::debug!(%addr, %error, "cannot get the gossip address of a seed");
                        None
                    }
                    Err(_) => None,
                }
            })
        });
        asked.collect::<FuturesUnordered<_>>().filter_map(ready)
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
const ASK_TIMEOUT: Duration = Duration::from_secs(3);
const ASKED_AT_ONCE_MAX: usize = 8;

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
