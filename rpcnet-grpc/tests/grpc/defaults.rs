//! The defaults serve what a tonic server serves.

use std::time::Duration;

use bytes::Bytes;
use connectrpc::CompressionRegistry;
use rpcnet::{Client, ClientConfig, ErrorKind, Metadata, ServerConfig, ServerConfigBuilder};
use tonic::Code;

use crate::{TestResult, client::*, shop::*, until};

fn on_small_machine() -> ServerConfigBuilder {
    ServerConfig::development().with_memory_budget(128 << 20)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_gateway_limits_the_size_and_it_counts_the_bytes_of_the_client() -> TestResult {
    let leaves = envelope(0, b"\x0a\0".repeat(400_000));
    assert_eq!(start().await?.client.send("Plant", &[], leaves).await?.text().await?, "400000");
    let setup = start_with(ServerConfig::development(), |gateway| gateway.with_max_request_size(8 << 20)).await?;
    for method in ["Echo", "Split", "Chat", "Join"] {
        assert_eq!(setup.client.call(method, &"a".repeat(5_000_000)).await?.text().await?.len(), 5_000_000);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_beyond_the_memory_of_the_server_is_served() -> TestResult {
    const CALLS: usize = 64;
    let setup = start_with(on_small_machine(), |gateway| gateway).await?;
    let text = format!("hold{}", "a".repeat(2_400_000));
    let answers: Vec<_> = (0..CALLS).map(|_| setup.client.call("Echo", &text)).collect();
    let codes = futures::future::try_join_all(answers.into_iter().map(async |answer| answer.await?.code().await));
    let release = async {
        until(|| setup.server.calls_in_flight() == CALLS).await?;
        setup.shop.release();
        Ok(())
    };
    assert_eq!(tokio::try_join!(codes, release)?.0, [Code::Ok; CALLS]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_request_beyond_the_memory_of_the_server_is_served() -> TestResult {
    const BYTES: usize = 70 << 20;
    let setup = start_with(on_small_machine(), |gateway| gateway.with_max_request_size(2 * BYTES)).await?;
    setup.shop.release();
    let text = format!("hold{}", "a".repeat(BYTES));
    assert_eq!(setup.client.call("Echo", &text).await?.text().await?, text.len().to_string());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_token_reaches_a_local_server_and_never_the_wire() -> TestResult {
    let setup = start().await?;
    let token = "a".repeat(15_000);
    let headers = [("authorization", &*token), ("traceparent", "00")];
    assert_eq!(setup.client.send("Echo", &headers, message("trace")).await?.text().await?, "true");

    let mut metadata = Metadata::new();
    metadata.insert_header("authorization".into(), token.into(), Metadata::LOCAL_BYTES_MAX)?;
    let remote =
        ShopClient::new(Client::connect(setup.server.local_addr(), ClientConfig::development().build()?).await?);
    let error = remote.with_metadata(metadata).echo("a".into()).await.err().ok_or("it was sent")?;
    assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::Configuration));
    assert_eq!(remote.echo("a".into()).await?.text, "a");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn details_of_any_form_arrive_unchanged() -> TestResult {
    let setup = start().await?;
    for (method, text) in [("Echo", "opaque"), ("Split", "opaque"), ("Split", "a opaque")] {
        let mut answer = setup.client.call(method, text).await?;
        assert_eq!(answer.code().await?, Code::Aborted);
        assert!(answer.trailers.get_all("grpc-status-details-bin").iter().eq(["e30"]), "{:?}", answer.trailers);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_connection_without_tls_is_replaced() -> TestResult {
    let config = ServerConfig::development().with_max_connection_age(Duration::from_secs(1));
    let setup = start_with(config, |gateway| gateway).await?;
    assert!(setup.client.is_serving("").await?);
    until(|| setup.client.is_closed()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_of_gzip_are_read() -> TestResult {
    let member = CompressionRegistry::default().compress("gzip", b"\x0a\0")?;
    let body = envelope(1, Bytes::from(member.repeat(3)));
    assert_eq!(start().await?.client.send("Plant", &[("grpc-encoding", "gzip")], body).await?.text().await?, "3");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watching_an_unknown_service_says_so_until_the_shutdown() -> TestResult {
    let setup = start().await?;
    let mut watch = setup.client.call("grpc.health.v1.Health/Watch", "other").await?;
    assert_eq!(watch.next().await?.as_deref(), Some(&[8, 3][..]));
    assert!(setup.gateway.shutdown(crate::LONG).await);
    assert_eq!(watch.code().await?, Code::Unavailable);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_passes_300_quiet_streams_of_its_connection() -> TestResult {
    let setup = start().await?;
    // With the first response, the client knows the limit.
    assert!(setup.client.is_serving("").await?);
    let streams = futures::future::try_join_all((0..300).map(|_| setup.client.call("Split", "wait")));
    let _streams = tokio::time::timeout(crate::LONG, streams).await??;
    assert_eq!(setup.client.call("Echo", "a").await?.text().await?, "a");
    Ok(())
}

#[tokio::test]
async fn the_text_of_a_lock_file_may_have_a_byte_order_mark() -> TestResult {
    let (server, _) = serve(ServerConfig::without_port().build()?).await?;
    let lock = serde_json::to_string_pretty(&[rpcnet::reflection::describe::<ShopServer<MyShop>>()])?;
    builder(server.channel())
        .with_schema_lock(&format!("\u{feff}{}", lock.replace('\n', "\r\n")))
        .into_service()
        .await?;
    Ok(())
}
