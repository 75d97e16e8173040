//! Tests how a node finds its seed, and what it knows when `join` returns.

use std::{
    error::Error,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::{
    ClusterConfig, ClusterConfigBuilder, ClusterKey, ClusterMembership, ClusterServer, ServerBuilderExt,
};
use simulation_tests::{BuildSeeded, first_seed};
use tokio::time::{sleep, timeout};

#[test]
fn node_without_a_server_fetches_state_that_exceeds_a_datagram() -> turmoil::Result {
    simulate(async {
        // The late node must ask the server for this port, which is not the default.
        let seed = serve(node("seed").with_gossip_port(PORT + 2)).await?;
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
    })
}

#[test]
fn node_never_joins_the_stranger_on_the_port_after_its_seed() -> turmoil::Result {
    simulate(async {
        let stranger = start(node("stranger").with_gossip_port(PORT + 1)).await?;
        let seed = serve(node("seed").with_gossip_port(PORT + 2)).await?;
        let configured = start(node("configured").with_seeds([SEED.to_string()])).await?;
        let joining = start(node("joining")).await?;
        joining.join([SEED]).await?;
        configured.wait_until(|view| view.member_count() >= 3).await?;
        assert_eq!(stranger.node_count(), 1);

        // Members keep contacting a seed that is gone, most often if they are alone.
        seed.shutdown(Duration::from_secs(1)).await;
        joining.leave().await?;
        sleep(Duration::from_secs(70)).await;
        assert_eq!(stranger.node_count(), 1);
        Ok(())
    })
}

#[test]
fn cluster_merges_with_its_seed_and_not_with_the_stranger() -> turmoil::Result {
    simulate(async {
        let stranger = start(node("stranger").with_gossip_port(PORT + 1)).await?;
        let seed = serve(node("seed").with_gossip_port(PORT + 2)).await?;
        let members = [start(node("a")).await?, start(node("b")).await?];
        members[1].join([members[0].to_seed()]).await?;
        members[1].join([SEED]).await?;
        assert!(seed.cluster().node_count() > 1);
        assert_eq!(stranger.node_count(), 1);
        Ok(())
    })
}

#[test]
fn member_that_claims_the_address_of_a_seed_does_not_replace_it() -> turmoil::Result {
    simulate(async {
        let seed = serve(node("seed").with_gossip_port(PORT + 2)).await?;
        let claiming = start(node("claiming").with_server_addr(SEED).with_gossip_port(PORT + 3)).await?;
        let member = start(node("member")).await?;
        member.join([claiming.to_seed()]).await?;
        member.join([SEED]).await?;
        assert!(seed.cluster().node_count() > 1);
        Ok(())
    })
}

#[test]
fn node_waits_for_a_starting_seed_whose_default_port_is_taken() -> turmoil::Result {
    simulate(async {
        let stranger = start(node("stranger").with_gossip_port(PORT + 1)).await?;
        let joining = start(node("joining")).await?;
        let (seed, joined) = tokio::join!(serve(node("seed")), joining.join([SEED]));
        joined?;
        assert_eq!(seed?.cluster().node_count(), 2);
        assert_eq!(stranger.node_count(), 1);
        Ok(())
    })
}

#[test]
fn node_without_a_client_uses_the_default_port_at_once() -> turmoil::Result {
    simulate(async {
        let key = ClusterKey::generate()?;
        let _seed = serve(node("seed").with_key(key.clone())).await?;
        let joining = start(node("joining").with_key(key)).await?;
        timeout(Duration::from_millis(400), joining.join([SEED])).await??;
        assert_eq!(joining.node_count(), 2);
        Ok(())
    })
}

#[test]
fn seed_without_a_server_is_found_by_each_form_of_its_address() -> turmoil::Result {
    let gossip = SocketAddr::new(SEED.ip(), PORT + 1);
    [SEED.to_string(), gossip.to_string(), format!("gossip://{gossip}")].into_iter().try_for_each(|address| {
        simulate(async move {
            let seed = start(node("seed").with_server_addr(SEED)).await?;
            let joining = start(node("joining")).await?;
            joining.join([address.as_str()]).await?;
            assert_eq!(seed.node_count(), 2);
            Ok(())
        })
    })
}

fn simulate(test: impl Future<Output = turmoil::Result> + 'static) -> turmoil::Result {
    let mut sim = turmoil::Builder::new().simulation_duration(Duration::from_secs(120)).build_seeded(first_seed());
    sim.client("nodes", test);
    sim.run()
}

async fn serve(node: ClusterConfigBuilder) -> Result<ClusterServer, Box<dyn Error>> {
    let config = ServerConfig::development().with_simulated_network().with_bind_addr(SEED);
    Ok(Server::builder(config.build()?).enable_cluster(node.build()?).start().await?)
}

async fn start(node: ClusterConfigBuilder) -> Result<ClusterMembership, Box<dyn Error>> {
    Ok(ClusterMembership::new(node.build()?).await?)
}

fn node(id: &str) -> ClusterConfigBuilder {
    ClusterConfig::builder().with_node_id(id)
}

const PORT: u16 = 4433;
const SEED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), PORT);
const MEMBERS: usize = 12;
/// The tags of all members together need several datagrams.
const TAG_BYTES: usize = 300;
