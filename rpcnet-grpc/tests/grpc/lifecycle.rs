//! Health checks and shutdown.

use std::time::Duration;

use rpcnet::{ErrorKind, ShutdownOutcome};
use tonic::Code;

use crate::{LONG, TestResult, client::*, shop::*, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_follows_readiness_and_draining() -> TestResult {
    let Setup { server, client, shop, gateway: _gateway } = start().await?;
    server.add_readiness_check("warm", move || shop.log.lock().first().map(drop).ok_or("cold".into()));
    assert!(!client.is_serving("").await?);
    assert_eq!(client.call("grpc.health.v1.Health/Check", "other").await?.code().await?, Code::NotFound);
    let mut watch = client.call("grpc.health.v1.Health/Watch", "shop.Shop").await?;
    assert_eq!(watch.next().await?.as_deref(), Some(NOT_SERVING));
    client.call("Echo", "").await?;
    assert_eq!(watch.next().await?.as_deref(), Some(SERVING));
    server.start_draining();
    assert_eq!(watch.next().await?.as_deref(), Some(NOT_SERVING));
    assert!(!client.is_serving("shop.Shop").await?);
    assert_eq!(server.shutdown(LONG).await, ShutdownOutcome::Complete);
    assert_eq!(watch.code().await?, Code::Unavailable);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_of_the_server_or_the_gateway_lets_calls_finish() -> TestResult {
    for is_server in [true, false] {
        let Setup { server, client, shop, gateway } = start().await?;
        let idle = Http2::connect(gateway.local_addr()).await?;
        assert!(idle.is_serving("").await?);
        let calls = [client.call("Echo", "wait"), client.call("Split", if is_server { "drain" } else { "wait" })];
        until(|| server.calls_in_flight() == 2).await?;
        let shutdown = async {
            match is_server {
                true => server.shutdown(LONG).await == ShutdownOutcome::Complete,
                false => gateway.shutdown(LONG).await,
            }
        };
        let release = async { until(|| idle.is_closed()).await.map(|()| shop.release()) };
        assert!(matches!(tokio::join!(shutdown, release), (true, Ok(()))));
        for answer in calls {
            assert_eq!(answer.await?.code().await?, Code::Ok);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "current_thread")]
async fn shutdown_is_incomplete_while_the_end_of_a_response_is_unsent() -> TestResult {
    let setup = start().await?;
    let client = Http2::with_window(setup.gateway.local_addr(), 100).await?;
    let _unread = client.call("Echo", &"a".repeat(1000)).await?;
    tokio::time::pause();
    assert!(!setup.gateway.shutdown(Duration::from_secs(10)).await);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_are_cut_off_end_as_unavailable() -> TestResult {
    const SHORT: Duration = Duration::from_millis(20);
    for way in ["server", "gateway", "drop server", "drop gateway"] {
        let setup = start().await?;
        let monitor = setup.server.monitor();
        let calls = ["Echo", "Split", "Count"]
            .map(|method| setup.client.call(method, if method == "Count" { "" } else { "wait" }));
        let (_upload, chat) = setup.client.open("Chat", &[]);
        until(|| monitor.load().calls_in_flight == 4).await?;
        match way {
            "server" => assert!(matches!(setup.server.shutdown(SHORT).await, ShutdownOutcome::CutOff { calls: 4, .. })),
            "gateway" => assert!(!setup.gateway.shutdown(SHORT).await),
            "drop server" => drop(setup.server),
            _ => drop(setup.gateway),
        }
        for answer in calls {
            assert_eq!(answer.await?.code().await?, Code::Unavailable, "{way}");
        }
        assert_eq!(chat.await?.code().await?, Code::Unavailable, "{way}");
        until(|| monitor.load().calls_in_flight == 0 && setup.client.is_closed()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_server_cancels_and_refuses_typed_calls_on_its_channel() -> TestResult {
    let setup = start().await?;
    let client = ShopClient::new(setup.server.channel());
    let waiting = tokio::spawn(client.echo("wait".into()));
    setup.shop.until_logged("wait").await?;
    setup.server.shutdown_now().await;
    for (result, kind) in
        [(waiting.await?, ErrorKind::Connection), (client.echo("a".into()).await, ErrorKind::Draining)]
    {
        assert_eq!(result.expect_err("stopped").rpc_error().map(|error| error.kind()), Some(kind));
    }
    Ok(())
}
