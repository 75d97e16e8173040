//! Malformed requests, and the limits of the gateway and of its server.

use std::time::Duration;

use bytes::Bytes;
use connectrpc::CompressionRegistry;
use prost::Message;
use rpcnet::{Server, ServerConfig};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};
use tonic::Code;

use crate::{LONG, TestResult, client::*, shop::*, until};

const GZIP: Headers<'_> = &[("grpc-encoding", "gzip")];

fn compressed(bytes: usize) -> TestResult<Bytes> {
    Ok(envelope(1, CompressionRegistry::default().compress("gzip", &note("a".repeat(bytes)).encode_to_vec())?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_messages_get_their_status_and_never_complete_a_stream() -> TestResult {
    let config = ServerConfig::development().with_max_message_size(100_000);
    let setup = start_with(config, |gateway| gateway.with_max_request_size(200_000)).await?;
    let cases = [
        (envelope(0, &b"\x0a\x7f"[..]), Code::InvalidArgument),
        (message("abc").slice(..7), Code::InvalidArgument),
        (envelope(2, ""), Code::InvalidArgument),
        (Bytes::from_static(b"\0\xff\xff\xff\xff"), Code::ResourceExhausted),
        (compressed(300_000)?, Code::ResourceExhausted),
        (message(&"a".repeat(150_000)), Code::ResourceExhausted),
    ];
    for (index, (body, code)) in cases.into_iter().enumerate() {
        for method in ["Echo", "Split", "Chat", "Join"] {
            assert_eq!(setup.client.send(method, GZIP, body.clone()).await?.code().await?, code, "{method} {index}");
        }
        setup.shop.until_logged("cut").await?;
        assert_eq!(std::mem::take(&mut *setup.shop.log.lock()), ["cut"]);
    }
    for method in ["Echo", "Chat"] {
        assert_eq!(setup.client.send(method, GZIP, compressed(50_000)?).await?.text().await?.len(), 50_000);
    }
    let nest = |inner: Vec<u8>, _| if inner.is_empty() { vec![0x0a, 0] } else { inner.encode_to_vec() };
    let mut deep = setup.client.send("Plant", &[], envelope(0, (0..5000).fold(Vec::new(), nest))).await?;
    assert_eq!(deep.code().await?, Code::InvalidArgument);
    assert_eq!(deep.trailers["rpcnet-executed"], "no");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_names_of_fields_do_not_count_towards_the_size_of_a_request() -> TestResult {
    let setup = start_with(ServerConfig::development(), |gateway| gateway.with_max_request_size(4000)).await?;
    let leaves = envelope(0, b"\x0a\0".repeat(1000));
    assert_eq!(setup.client.send("Plant", &[], leaves).await?.text().await?, "1000");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chosen_message_size_applies_although_it_equals_the_default() -> TestResult {
    let config = ServerConfig::development().with_max_message_size(4 << 20);
    let setup = start_with(config, |gateway| gateway.with_max_request_size(8 << 20)).await?;
    assert_eq!(setup.client.call("Echo", &"a".repeat(5_000_000)).await?.code().await?, Code::ResourceExhausted);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_upload_is_an_error_for_the_handler() -> TestResult {
    let setup = start().await?;
    let (upload, _answer) = setup.client.open("Join", &[]);
    upload.send(message("a"));
    setup.shop.until_logged("a").await?;
    upload.reset();
    setup.shop.until_logged("cut").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_counts_partial_and_decompressed_requests_until_they_end() -> TestResult {
    let setup =
        start_with(ServerConfig::development(), |gateway| gateway.with_max_memory_for_messages(1 << 20)).await?;
    for method in ["Echo", "Chat"] {
        let (upload, answer) = setup.client.open(method, &[]);
        upload.send(message(&"a".repeat(700_000)).slice(..600_000));
        assert_eq!(answer.await?.code().await?, Code::ResourceExhausted);
        assert_eq!(setup.client.send(method, GZIP, compressed(600_000)?).await?.code().await?, Code::ResourceExhausted);
    }
    assert!(setup.shop.log.lock().is_empty());
    for method in ["Echo", "Chat"].repeat(10) {
        assert_eq!(setup.client.call(method, &"a".repeat(100_000)).await?.code().await?, Code::Ok);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_stream_releases_the_memory_of_its_items() -> TestResult {
    let config = ServerConfig::development().with_max_message_size(200_000).with_memory_budget(8 << 20);
    let setup = start_with(config, |gateway| gateway.with_max_memory_for_messages(8 << 20)).await?;
    let mut flood = setup.client.call("Flood", "").await?;
    for _ in 0..200 {
        flood.text().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_stalled_and_idle_clients_are_disconnected() -> TestResult {
    const SHORT: Duration = Duration::from_secs(1);
    let configure = |gateway: Builder| gateway.with_stall_timeout(SHORT).with_idle_timeout(SHORT);
    let setup = start_with(ServerConfig::development(), configure).await?;
    let (upload, answer) = setup.client.open("Echo", &[]);
    upload.send(message("abc").slice(..7));
    let mut silent = TcpStream::connect(setup.gateway.local_addr()).await?;
    assert_eq!(answer.await?.code().await?, Code::DeadlineExceeded);
    assert_eq!(timeout(LONG, silent.read(&mut [0])).await??, 0);
    until(|| setup.client.is_closed()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_address_gets_half_of_the_connections() -> TestResult {
    let setup = start_with(ServerConfig::development(), |gateway| gateway.with_max_connections(2)).await?;
    assert!(setup.client.is_serving("").await?);
    let second = async { Http2::connect(setup.gateway.local_addr()).await?.is_serving("").await };
    assert!(second.await.is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_count_towards_the_slots_and_the_limit_of_their_connection() -> TestResult {
    let shop = MyShop::default();
    let config = ServerConfig::development().with_max_unary_calls_per_connection(2).build()?;
    let server = Server::builder(config).service(ShopServer::new(shop.clone())).slots(1, ["Shop.echo"]).start().await?;
    let gateway = builder(server.channel()).start(ANY_PORT).await?;
    let client = Http2::connect(gateway.local_addr()).await?;
    let waiting = [client.call("Echo", "wait"), client.call("Echo", "wait")];
    until(|| server.calls_in_flight() == 2).await?;
    shop.until_logged("wait").await?;
    let mut refused = client.call("Find", "").await?;
    assert_eq!(refused.code().await?, Code::Unavailable);
    assert_eq!(refused.headers["rpcnet-executed"], "no");
    assert_eq!(Http2::connect(gateway.local_addr()).await?.call("Find", "").await?.code().await?, Code::NotFound);
    assert_eq!(*shop.log.lock(), ["wait"]);
    shop.release();
    for answer in waiting {
        assert_eq!(answer.await?.code().await?, Code::Ok);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_beyond_the_memory_waits_in_the_client() -> TestResult {
    let configure = |gateway: Builder| gateway.with_max_memory_for_messages(1 << 20).with_max_calls_per_connection(4);
    let setup = start_with(ServerConfig::development(), configure).await?;
    // With the first response, the client knows the limit.
    assert!(setup.client.is_serving("").await?);
    let text = "a".repeat(20_000);
    let calls = (0..100).map(|_| async { setup.client.call("Echo", &text).await?.code().await });
    assert_eq!(futures::future::try_join_all(calls).await?, [Code::Ok; 100]);
    Ok(())
}
