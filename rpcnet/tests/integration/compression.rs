//! Compression of large messages: only if both peers support it, and with protection against hostile clients.

use std::future::pending;

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, Identity, RpcError, Server, ServerConfig};
use s2n_quic::provider::limits::Limits;

use crate::common::{
    until,
    wire::{CALL_STREAM, LANE, LARGE_CALL, RawClient, message, quic_client_with_limits, request, request_with_flags},
};

/// The largest message that the server accepts.
const BYTES_MAX: usize = 1 << 20;

/// The optional field of a hello that announces the support of compression.
const SUPPORTED: [u8; 4] = [4, 0, 0, 0];

/// Starts a server with raw methods.
async fn serve(compress: bool) -> (Server, Identity) {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let config = config.with_max_message_size(BYTES_MAX).with_mutual_compression(compress).build();
    let server = Server::builder(config.expect("a valid configuration"))
        .register("echo", |message| async { Ok(message) })
        .register("text", |_| async { Ok(text()) })
        .register("zeros", |_| async { Ok(vec![0; 100_000]) })
        .register("hold", |_| pending::<Result<Bytes, RpcError>>())
        .start();
    (server.await.expect("a free port"), identity)
}

async fn connect(server: &Server, identity: &Identity, compress: bool) -> Client {
    let config =
        ClientConfig::trusting(identity).with_server_name("localhost").with_mutual_compression(compress).build();
    Client::connect(server.local_addr(), config.expect("a valid configuration")).await.expect("the server is there")
}

/// Returns text that is easy to compress.
fn text() -> Bytes {
    (0..10_000).map(|id| format!(r#"{{"id":{id},"name":"customer {id}","active":true}},"#)).collect::<String>().into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_messages_are_compressed_if_both_peers_support_it() {
    let length = text().len() as u64;
    for (server_supports, client_supports) in [(false, false), (false, true), (true, false), (true, true)] {
        let (server, identity) = serve(server_supports).await;
        let client = connect(&server, &identity, client_supports).await;
        // The first response shares a stream with its request, and the second one has its own.
        assert_eq!(client.call("echo", text()).await.expect("a response"), text());
        assert_eq!(client.call("text", "").await.expect("a response"), text());
        let (received, sent) = (server.monitor().total_request_bytes(), server.monitor().total_response_bytes());
        if server_supports && client_supports {
            assert!(received < length / 2 && sent < length, "{received} and {sent} of {length}");
        } else {
            assert_eq!((received, sent), (length, 2 * length));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decompressed_requests_count_towards_the_servers_memory_limit() {
    let (server, identity) = serve(true).await;
    let client = connect(&server, &identity, true).await;
    let call = tokio::spawn(async move { client.call("hold", text()).await });
    until("the request is counted", || server.monitor().load().memory_for_messages >= text().len()).await;
    call.abort();
    until("it is released", || server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_memory_is_counted_even_for_tiny_compressed_responses() {
    let (server, identity) = serve(true).await;
    let window = Limits::new().with_unidirectional_data_window(10).expect("valid limits");
    let client = quic_client_with_limits(&identity, window);
    let mut client = RawClient::greet(client, server.local_addr(), &SUPPORTED).await;
    let _lane = client.open(LANE, &request("zeros", 0, &[])).await;
    // The compressed response has less than 1 KiB, but its stream counts as 8 KiB.
    until("its stream is counted", || server.monitor().load().memory_for_messages == 8 * 1024).await;
}

/// Encodes the head of a request whose message is compressed.
fn compressed_request() -> Vec<u8> {
    request_with_flags("echo", 0, 1, &[4, 0, 0x84, 1, 0, 1])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_compressed_requests_fail_only_their_call() {
    let (server, identity) = serve(true).await;
    let mut client = RawClient::connect_with_flags(server.local_addr(), &identity, &SUPPORTED).await;
    let bomb = |declared: usize, length: usize| {
        let mut message = lz4_flex::block::compress_prepend_size(&vec![0; length]);
        message[..4].copy_from_slice(&(declared as u32).to_le_bytes());
        message
    };
    for (sent, status) in [
        (bomb(BYTES_MAX + 1, BYTES_MAX + 1), 0x13),
        (bomb(u32::MAX as usize, BYTES_MAX), 0x13),
        (bomb(BYTES_MAX, BYTES_MAX + 1), 0x14),
        (bomb(BYTES_MAX, BYTES_MAX - 1), 0x14),
        (vec![9; 1000], 0x13),
        ([&[9, 0, 0, 0][..], &[9; 1000]].concat(), 0x14),
        (vec![1, 0], 0x14),
        (bomb(BYTES_MAX, BYTES_MAX), 0x00),
    ] {
        let mut call = client.open(LARGE_CALL, &[compressed_request(), message(&sent)].concat()).await;
        assert_eq!(call.read().await[8], status, "{:?}", &sent[..sent.len().min(8)]);
    }
    drop(client);
    until("no memory is held", || server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compressed_requests_are_refused_where_they_are_not_supported() {
    for (server_supports, client_supports, stream) in
        [(false, true, LARGE_CALL), (true, false, LARGE_CALL), (true, true, LANE), (true, true, CALL_STREAM)]
    {
        let (server, identity) = serve(server_supports).await;
        let features = if client_supports { SUPPORTED } else { [0; 4] };
        let mut client = RawClient::connect_with_flags(server.local_addr(), &identity, &features).await;
        let mut call = client.open(stream, &compressed_request()).await;
        assert_eq!(call.read().await[8], 0x16, "stream of kind {stream}");
    }
}
