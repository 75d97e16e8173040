//! Calls of a plain client during and after an outage.

use std::{cell::Cell, error::Error, future::pending, rc::Rc, time::Duration};

use rpcnet::{AnyChannel, ErrorKind, Executed, RpcError, prelude::*};
use rpcnet_cluster::{ClusterClient, StaticWorkers, TestCluster, TestClusterBuilder, TestNode};
use tokio::{
    sync::Barrier,
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::tokens::{TokensClient, workers};

#[test]
fn first_call_after_a_silent_outage_succeeds_soon() {
    // These outages end while the client is silent, connecting and down.
    for outage in [3_200, 35_000, 47_000, 64_000].map(Duration::from_millis) {
        workers(1).run(async move |cluster| {
            let config = cluster.node().client_config().build()?;
            let client = TokensClient::connect(cluster.node().addr_of("a"), config).await?;
            cluster.partition(&["a"]).await;
            let lost = tokio::spawn(client.with_timeout(Duration::from_secs(1)).name());
            sleep(outage).await;
            cluster.heal().await;
            let began = Instant::now();
            client.name().await?;
            // This includes the pause between attempts, the handshake, a last probe of the old connection and the call.
            assert!(began.elapsed() < Duration::from_secs(2), "{:?} after {outage:?}", began.elapsed());
            assert!(lost.await?.is_err());
            Ok(())
        });
    }
}

#[test]
fn connection_that_is_closed_during_an_outage_ends_soon() {
    let host_step = Rc::new(Barrier::new(2));
    let test_step = Rc::clone(&host_step);
    // The test's own host is a member, whose attempts to reach other nodes have tasks too.
    let program = async move |node: TestNode| {
        let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
        let before = tasks();
        let client = Client::connect(node.addr_of("a"), node.client_config().build()?).await?;
        host_step.wait().await; // The client is connected.
        host_step.wait().await; // The server is unreachable.
        // The probe timeout of QUIC doubles with each lost probe.
        assert!(TokensClient::new(client.clone()).with_timeout(Duration::from_secs(20)).name().await.is_err());
        client.close().await;
        drop(client);
        sleep(Duration::from_secs(3)).await;
        assert_eq!(tasks(), before);
        host_step.wait().await; // The check has passed.
        Ok(())
    };
    workers(1).with_node("client", program).run(async move |cluster| {
        test_step.wait().await;
        cluster.partition(&["a"]).await;
        test_step.wait().await;
        test_step.wait().await;
        Ok(())
    });
}

/// Checks that a server is used within `limit` after each of several reboots.
fn check_return(limit: Duration, client: impl Fn(&TestNode) -> Result<AnyChannel, Box<dyn Error>> + 'static) {
    workers(1).run(async move |cluster| {
        let client = TokensClient::new(client(cluster.node())?);
        for round in 0..6 {
            client.name().await?;
            cluster.kill("a").await;
            let call = tokio::spawn(client.name());
            sleep(Duration::from_millis(3_000 + 257 * round)).await;
            cluster.restart("a").await;
            let restarted = Instant::now();
            // The new process can reset the old connection first, and a `ClusterClient` has no other worker.
            if let Err(error) = call.await? {
                assert!(error.to_string().contains("stateless reset"), "{error}");
                client.name().await?;
            }
            assert!(restarted.elapsed() < limit, "{:?} in round {round}", restarted.elapsed());
        }
        Ok(())
    });
}

#[test]
fn server_is_used_soon_after_each_reboot() {
    check_return(Duration::from_millis(700), |node| {
        Ok(AnyChannel::new(Client::connect_lazy(node.addr_of("a"), node.client_config().build()?)?))
    });
}

#[test]
fn maximum_backoff_bounds_the_wait_for_a_rebooted_server() {
    const BACKOFF_MAX: Duration = Duration::from_millis(150);
    let config = |node: &TestNode| node.client_config().with_reconnect_backoff(BACKOFF_MAX / 10, BACKOFF_MAX).build();
    check_return(2 * BACKOFF_MAX, move |node| {
        Ok(AnyChannel::new(Client::connect_lazy(node.addr_of("a"), config(node)?)?))
    });
    check_return(2 * BACKOFF_MAX, move |node| {
        let source = StaticWorkers::from_iter([node.addr_of("a")]);
        Ok(AnyChannel::new(ClusterClient::new(source, config(node)?).channel("")))
    });
}

#[test]
fn shortest_backoff_of_a_cluster_client_leaves_no_gaps_between_attempts() {
    const BACKOFF_MAX: Duration = Duration::from_millis(50);
    // With too few permits, there are gaps of 600 ms. A slow handshake and the move of the call take up to 300 ms.
    check_return(Duration::from_millis(450), move |node| {
        let config = node.client_config().with_reconnect_backoff(BACKOFF_MAX, BACKOFF_MAX).build()?;
        Ok(AnyChannel::new(ClusterClient::new(StaticWorkers::from_iter([node.addr_of("a")]), config).channel("")))
    });
}

#[test]
fn call_fails_after_one_attempt_while_the_server_is_down() {
    workers(1).run(async |cluster| {
        let config = cluster.node().client_config().build()?;
        let client = TokensClient::connect(cluster.node().addr_of("a"), config).await?;
        cluster.kill("a").await;
        sleep(Duration::from_secs(60)).await;
        let began = Instant::now();
        let error = client.name().await.expect_err("no server");
        assert_eq!(
            error.rpc_error().map(|error| (error.kind(), error.executed())),
            Some((ErrorKind::Connection, Executed::No))
        );
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
        Ok(())
    });
}

#[rpcnet::service]
trait Polls {
    /// Never responds.
    async fn poll(&self, _padding: Vec<u8>) {
        pending().await
    }
}

impl Polls for () {}

fn server_of_polls() -> TestClusterBuilder {
    TestCluster::builder().with_node("a", async |node| {
        let server = Server::builder(node.server_config().build()?).service(PollsServer::new(()));
        node.serve(&server.start().await?).await
    })
}

/// Starts a call at the server `a`, which runs until its connection ends.
async fn start_poll(node: &TestNode) -> Result<(PollsClient, JoinHandle<Result<(), RpcError>>), Box<dyn Error>> {
    let client = PollsClient::connect(node.addr_of("a"), node.client_config().build()?).await?;
    let client = client.with_timeout(Duration::from_secs(600));
    let poll = tokio::spawn(client.poll(Vec::new()));
    sleep(Duration::from_millis(100)).await;
    Ok((client, poll))
}

/// The sizes of a request that is sent during an outage. The second one fills the congestion window.
const REQUEST_BYTES: [usize; 2] = [0, 60_000];

#[test]
fn call_that_a_reboot_has_lost_fails_soon_after_the_restart() {
    for outage in [2_100, 4_500, 9_000, 17_000].map(Duration::from_millis) {
        for bytes in REQUEST_BYTES {
            server_of_polls().run(async move |cluster| {
                let (client, poll) = start_poll(cluster.node()).await?;
                cluster.kill("a").await;
                tokio::spawn(client.poll(vec![0; bytes]));
                sleep(outage).await;
                cluster.restart("a").await;
                let restarted = Instant::now();
                let error = poll.await?.expect_err("the call is lost");
                assert!(error.to_string().contains("stateless reset"), "{error}");
                let waited = restarted.elapsed();
                assert!(waited < Duration::from_millis(700), "{waited:?} after {outage:?}, with {bytes} bytes");
                Ok(())
            });
        }
    }
}

#[test]
fn call_fails_within_seconds_if_the_restarted_server_has_another_secret() {
    for outage in [100, 4_500, 17_000].map(Duration::from_millis) {
        let boots = Rc::new(Cell::new(0));
        let server = TestCluster::builder().with_node("a", async move |node| {
            let config = node.server_config().with_shared_reset_secret(boots.replace(1) == 0);
            node.serve(&Server::builder(config.build()?).service(PollsServer::new(())).start().await?).await
        });
        server.run(async move |cluster| {
            let (_client, poll) = start_poll(cluster.node()).await?;
            cluster.kill("a").await;
            sleep(outage).await;
            cluster.restart("a").await;
            let restarted = Instant::now();
            let error = poll.await?.expect_err("the call is lost");
            assert!(error.to_string().contains("does not know it"), "{error}");
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
            // Before 2 s have passed, a balancer that misroutes looks the same.
            assert!((2..4).contains(&restarted.elapsed().as_secs()), "{:?} after {outage:?}", restarted.elapsed());
            Ok(())
        });
    }
}

#[test]
fn call_survives_each_outage_that_ends_before_the_silence_timeout() {
    for outage in [17, 23, 29].map(Duration::from_secs) {
        for bytes in REQUEST_BYTES {
            server_of_polls().run(async move |cluster| {
                let (client, poll) = start_poll(cluster.node()).await?;
                cluster.partition(&["a"]).await;
                tokio::spawn(client.poll(vec![0; bytes]));
                sleep(outage).await;
                cluster.heal().await;
                sleep(Duration::from_secs(15)).await;
                assert!(!poll.is_finished(), "{:?} after {outage:?}, with {bytes} bytes", poll.await?);
                Ok(())
            });
        }
    }
}
