//! Nodes that restart every few seconds.

use std::{cell::Cell, time::Duration};

use rpcnet::{ConfigError, Server};
use rpcnet_cluster::{ClusterChannel, ClusterClient, NodeId, ServerBuilderExt, TestCluster, TestResult, View};
use tokio::time::{Instant, sleep, timeout};

use crate::tokens::{MyTokens, TokensClient, TokensServer, workers};

const RUNS: usize = 30;
const RUN_TIME: Duration = Duration::from_secs(2);

fn waiting_client(cluster: &TestCluster) -> Result<TokensClient<ClusterChannel>, ConfigError> {
    let config = cluster.node().client_config().with_wait_for_ready(true).build()?;
    Ok(TokensClient::new(ClusterClient::new(cluster.membership().clone(), config).channel("")))
}

/// Restarts the node `a`, and waits until the test's node knows the new run.
async fn restart(cluster: &TestCluster) -> TestResult {
    let id = NodeId::new("a")?;
    let generation = |view: &View| view.known_node(&id).map(|node| node.generation);
    let before = generation(&cluster.membership().view());
    cluster.restart("a").await;
    cluster.membership().wait_until(|view| generation(view) > before).await?;
    Ok(())
}

#[test]
fn each_run_of_a_worker_gets_calls_at_once() {
    for drains in [false, true] {
        workers(1).run(async move |cluster| {
            let tokens = waiting_client(&cluster)?;
            tokens.name().await?;
            for run in 0..RUNS {
                sleep(RUN_TIME / 2).await;
                if drains {
                    cluster.drain("a").await;
                }
                sleep(RUN_TIME / 2).await;
                restart(&cluster).await?;
                timeout(RUN_TIME / 4, tokens.name()).await.map_err(|_| format!("run {run} gets no call"))??;
            }
            Ok(())
        });
    }
}

#[test]
fn short_runs_get_calls_after_a_long_run_with_a_wrong_address() {
    const LONGEST_PAUSE: Duration = Duration::from_secs(10);
    let is_first_run = Cell::new(true);
    let worker = TestCluster::builder().with_node("a", async move |node| {
        let mut addr = node.addr_of("a");
        if is_first_run.replace(false) {
            addr.set_port(9);
        }
        let config = node.cluster_config().with_advertise_server_addr(addr).build()?;
        let server = Server::builder(node.server_config().build()?).service(TokensServer::new(MyTokens("a".into())));
        node.serve(&*server.enable_cluster(config).start().await?).await
    });
    worker.run(async |cluster| {
        let tokens = waiting_client(&cluster)?;
        timeout(20 * LONGEST_PAUSE, async { while tokens.name().await.is_err() {} }).await.expect_err("no server");
        let corrected = Instant::now();
        while corrected.elapsed() < 2 * LONGEST_PAUSE {
            restart(&cluster).await?;
            sleep(RUN_TIME).await;
        }
        restart(&cluster).await?;
        timeout(RUN_TIME / 4, tokens.name()).await??;
        Ok(())
    });
}
