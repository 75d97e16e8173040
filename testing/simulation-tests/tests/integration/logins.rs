//! A reconnection runs the server's authentication hook once, however long that takes.

use std::{
    future::pending,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use rpcnet::{AnyChannel, User, prelude::*};
use rpcnet_cluster::{ClusterClient, StaticWorkers, TestCluster, TestClusterBuilder};
use tokio::time::{Instant, sleep};

use crate::tokens::{MyTokens, TokensClient, TokensServer};

/// Returns a server whose hook is quick the first time, and the number of its logins.
fn server() -> (TestClusterBuilder, Arc<AtomicU32>) {
    const HOOK: Duration = Duration::from_millis(2_500);
    let logins = Arc::<AtomicU32>::default();
    let counted = Arc::clone(&logins);
    let cluster = TestCluster::builder().with_node("a", async move |node| {
        let counted = Arc::clone(&counted);
        let config = node.server_config().with_bind_addr(([0, 0, 0, 0], PORT));
        let server = Server::builder(config.build()?).authenticate(move |_| {
            let is_first = counted.fetch_add(1, Ordering::Relaxed) == 0;
            async move {
                sleep(if is_first { Duration::ZERO } else { HOOK }).await;
                Ok(User::named("ada"))
            }
        });
        node.serve(&server.service(TokensServer::new(MyTokens("a".into()))).start().await?).await
    });
    (cluster, logins)
}

fn addr_of_server(cluster: &TestCluster) -> SocketAddr {
    SocketAddr::new(cluster.node().addr_of("a").ip(), PORT)
}

#[test]
fn reconnect_logs_in_once() {
    let (cluster, logins) = server();
    cluster.run(async move |cluster| {
        let client = Client::connect(addr_of_server(&cluster), cluster.node().client_config().build()?).await?;
        for expected in 2..5 {
            client.reconnect().await?;
            assert_eq!(logins.load(Ordering::Relaxed), expected);
        }
        Ok(())
    });
}

#[test]
fn hook_that_hangs_does_not_fail_a_reconnection() {
    let cluster = TestCluster::builder().with_node("a", async |node| {
        let logins = AtomicU32::new(0);
        let config = node.server_config().with_bind_addr(([0, 0, 0, 0], PORT));
        let server = Server::builder(config.build()?).authenticate(move |_| {
            let hangs = logins.fetch_add(1, Ordering::Relaxed) == 1;
            async move { if hangs { pending().await } else { Ok(User::named("ada")) } }
        });
        node.serve(&server.start().await?).await
    });
    cluster.run(async |cluster| {
        let client = Client::connect(addr_of_server(&cluster), cluster.node().client_config().build()?).await?;
        let began = Instant::now();
        client.reconnect().await?;
        assert!(began.elapsed() < Duration::from_secs(6), "{:?}", began.elapsed());
        Ok(())
    });
}

#[test]
fn overlapping_attempts_log_in_once_after_an_outage() {
    for is_cluster in [false, true] {
        let (cluster, logins) = server();
        cluster.run(async move |cluster| {
            let addr = addr_of_server(&cluster);
            let config = cluster.node().client_config().with_wait_for_ready(true).build()?;
            let client = TokensClient::new(match is_cluster {
                true => AnyChannel::new(ClusterClient::new(StaticWorkers::from_iter([addr]), config).channel("")),
                false => AnyChannel::new(Client::connect(addr, config).await?),
            });
            client.name().await?;
            for round in 0..4 {
                cluster.kill("a").await;
                let call = tokio::spawn(client.name());
                sleep(Duration::from_millis(1_100 + 370 * u64::from(round))).await;
                cluster.restart("a").await;
                // The reset of the old connection can fail the first call.
                let _ = call.await?;
                client.name().await?;
                assert_eq!(logins.load(Ordering::Relaxed), round + 2, "cluster: {is_cluster}");
            }
            Ok(())
        });
    }
}

/// Not the usual port, to which the test's own node connects too.
const PORT: u16 = 9000;
