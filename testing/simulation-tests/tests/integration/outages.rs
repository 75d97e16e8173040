//! Calls of a plain client during and after an outage.

use std::time::Duration;

use rpcnet::prelude::*;
use tokio::time::{Instant, sleep};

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
