//! Tests what a node knows when `join` returns.

use std::{net::Ipv4Addr, time::Duration};

use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::{ClusterConfig, ClusterConfigBuilder, ClusterMembership, ServerBuilderExt};

#[test]
fn node_without_a_server_fetches_state_that_exceeds_a_datagram() -> turmoil::Result {
    let mut sim = turmoil::Builder::new().simulation_duration(Duration::from_secs(60)).build();
    sim.client("nodes", async {
        let config = ServerConfig::development().with_simulated_network().with_bind_addr((Ipv4Addr::LOCALHOST, PORT));
        // The late node must ask the server for this port, which is not the default.
        let seed = node("seed").with_gossip_port(PORT + 2).build()?;
        let seed = Server::builder(config.build()?).enable_cluster(seed).start().await?;
        let mut members = Vec::new();
        for index in 0..MEMBERS {
            let config = node(&format!("node-{index:02}")).with_tag("filling", "x".repeat(TAG_BYTES));
            let member = ClusterMembership::new(config.build()?).await?;
            member.join([seed.cluster().to_seed()]).await?;
            members.push(member);
        }
        seed.cluster().wait_until(|view| view.member_count() == MEMBERS + 1).await?;

        let late = ClusterMembership::new(node("late").build()?).await?;
        late.join([seed.local_addr()]).await?;
        assert_eq!(late.node_count(), MEMBERS + 2);
        assert_eq!(late.nodes().iter().filter(|node| node.tags.get("filling").is_some()).count(), MEMBERS);
        late.resync().await?;
        Ok(())
    });
    sim.run()
}

fn node(id: &str) -> ClusterConfigBuilder {
    ClusterConfig::builder().with_node_id(id)
}

const PORT: u16 = 4433;
const MEMBERS: usize = 12;
/// The tags of all members together need several datagrams.
const TAG_BYTES: usize = 300;
