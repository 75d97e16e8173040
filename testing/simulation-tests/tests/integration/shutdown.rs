//! Tests how long a member of a cluster takes to shut down if its peers do not respond.

use std::{future::pending, net::Ipv4Addr, rc::Rc, time::Duration};

use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig, ShutdownOutcome};
use rpcnet_cluster::{ClusterConfig, ClusterConfigBuilder, ClusterKey, ClusterMembership, Profile, ServerBuilderExt};
use simulation_tests::{BuildSeeded, first_seed};
use tokio::{sync::Barrier, time::Instant};

#[test]
fn shutdown_takes_less_than_a_second_with_unreachable_peers() -> turmoil::Result {
    let mut sim = turmoil::Builder::new()
        .simulation_duration(Duration::from_secs(600))
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .build_seeded(first_seed());
    let identity = Identity::self_signed([SERVER])?;
    let (started, connected) = (Rc::new(Barrier::new(3)), Rc::new(Barrier::new(3)));
    for host in ["idle", "vanished"] {
        let config = ClientConfig::trusting(&identity).with_simulated_network().build()?;
        let (started, connected) = (Rc::clone(&started), Rc::clone(&connected));
        sim.host(host, move || {
            let (config, started, connected) = (config.clone(), Rc::clone(&started), Rc::clone(&connected));
            async move {
                started.wait().await;
                let _client = Client::connect((SERVER, PORT), config).await?;
                connected.wait().await;
                pending().await
            }
        });
    }
    sim.client(SERVER, async move {
        let director = ClusterMembership::new(node("director").build()?).await?;
        let config = ServerConfig::builder().with_simulated_network().with_identity(identity);
        let config = config.with_bind_addr((Ipv4Addr::UNSPECIFIED, PORT)).build()?;
        let member = node("member").with_gossip_port(0).with_advertise_server_addr((Ipv4Addr::LOCALHOST, PORT));
        let server = Server::builder(config).enable_cluster(member.build()?).start().await?;
        server.cluster().join([director.to_seed()]).await?;
        started.wait().await;
        connected.wait().await;
        assert_eq!(server.monitor().load().connections, 2);

        turmoil::partition("vanished", SERVER);
        // The director stops without leaving the cluster, and acknowledges no more packets.
        drop(director);
        let began = Instant::now();
        assert_eq!(server.shutdown(Duration::from_secs(15)).await, ShutdownOutcome::Complete);
        assert!(began.elapsed() < Duration::from_secs(1), "{:?}", began.elapsed());
        Ok(())
    });
    sim.run()
}

fn node(id: &str) -> ClusterConfigBuilder {
    ClusterConfig::builder().with_node_id(id).with_profile(Profile::Local).with_key(ClusterKey::from_bytes([1; 32]))
}

const SERVER: &str = "server";
const PORT: u16 = 4433;
const LATENCY: Duration = Duration::from_millis(1);
