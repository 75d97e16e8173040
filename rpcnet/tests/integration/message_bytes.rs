//! The sizes of messages that a server reports to its monitor.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use rpcnet::{Client, ClientConfig, Server, stream};

use crate::common::{Event, ProbeClient, development, proxy::Proxy, raw_client, raw_client_over, serve, until};

/// Returns the total size of the received and sent messages.
fn bytes(server: &Server) -> (u64, u64) {
    let monitor = server.monitor();
    (monitor.total_request_bytes(), monitor.total_response_bytes())
}

/// Registers raw methods, whose messages have a known size.
async fn raw_server() -> (Server, Client) {
    let server = Server::builder(development().build().expect("valid"))
        .register("echo", |message| async move { Ok(message) })
        .register("late", |message| async move {
            tokio::task::yield_now().await;
            Ok(message)
        })
        .start()
        .await
        .expect("a free port");
    let client = raw_client(&server).await;
    (server, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_unary_calls_are_counted() {
    let (server, client) = raw_server().await;
    for (method, length) in [("echo", 10), ("late", 100), ("echo", LARGE_BYTES), ("late", LARGE_BYTES)] {
        let before = bytes(&server);
        client.call(method, Bytes::from(vec![1; length])).await.expect("a response");
        let expected = (before.0 + length as u64, before.1 + length as u64);
        until("the call is counted", || bytes(&server) == expected).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_are_counted_while_their_stream_is_open() {
    let (server, mut observer, client) = serve(development()).await;
    let before = bytes(&server);
    // Each number takes one byte. The stream of the client stays open.
    let numbers = stream::iter([1, 2, 3]).chain(stream::pending());
    let mut sums = client.sums(numbers).await.expect("started");
    for sum in [1, 3, 6] {
        assert_eq!(sums.try_next().await.expect("no error"), Some(sum));
    }
    observer.expect(Event::Started).await;
    // The empty list of arguments also takes one byte.
    until("the items are counted", || bytes(&server) == (before.0 + 1 + 3, before.1 + 3)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_of_cancelled_calls_are_not_counted() {
    let (server, _observer, _) = serve(development()).await;
    // The delay leaves enough time to cancel the call before the response is complete.
    let proxy = Proxy::lossy(server.local_addr(), 0.0, Duration::from_millis(20));
    let client = ProbeClient::new(raw_client_over(&proxy, ClientConfig::development()).await);
    let before = server.monitor().total_response_bytes();
    let call = tokio::spawn(client.produce(HUGE_BYTES));
    until("the response is sent", || server.monitor().load().calls_in_flight == 1).await;
    call.abort();
    until("the call has ended", || server.monitor().load().calls_in_flight == 0).await;
    assert_eq!(server.monitor().total_response_bytes(), before);
}

/// The size of a message that has its own QUIC stream.
const LARGE_BYTES: usize = 300_000;

const HUGE_BYTES: u32 = 4_000_000;
