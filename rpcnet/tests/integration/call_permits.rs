//! With a limit of one concurrent call, the next call can start as soon as the caller has its response.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
};

use bytes::Bytes;
use futures::future::try_join_all;
use rpcnet::{prelude::*, stream};

use crate::common::{development, raw_client};

const CALLS: usize = 300;

/// The size in bytes of a message that is too large for a stream shared by several calls.
const LARGE: usize = 100_000;

async fn server() -> (Server, Client) {
    let server = Server::builder(development().with_max_unary_calls_per_connection(1).build().expect("valid"))
        .register("produce", |_| async move { Ok(vec![7_u8; LARGE]) })
        .register("count", |bytes| async move {
            tokio::task::yield_now().await;
            Ok(bytes.len().to_string())
        })
        .register_streaming("echo", |requests| async move { Ok(requests) })
        .start()
        .await
        .expect("a free port");
    let client = raw_client(&server).await;
    (server, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn call_succeeds_right_after_a_large_response() {
    let (_server, client) = server().await;
    for call in 0..CALLS {
        let answer = client.call("produce", "").await;
        assert_eq!(answer.unwrap_or_else(|error| panic!("call {call}: {error}")).len(), LARGE);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn call_succeeds_right_after_the_response_to_a_large_request() {
    let (_server, client) = server().await;
    for call in 0..CALLS {
        let answer = client.call("count", Bytes::from_static(&[5; LARGE])).await;
        assert_eq!(answer.unwrap_or_else(|error| panic!("call {call}: {error}")), LARGE.to_string());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn call_succeeds_right_after_the_end_of_a_stream() {
    let (_server, client) = server().await;
    for call in 0..CALLS {
        let echo = client.call_streaming("echo", stream::iter([Bytes::from("a")])).await;
        let items = echo.unwrap_or_else(|error| panic!("call {call}: {error}")).collect::<Vec<_>>().await;
        assert!(matches!(items[..], [Ok(_)]), "call {call}: {items:?}");
    }
}

#[tokio::test]
async fn waiting_calls_of_all_methods_start_in_order_of_arrival() {
    let config = development().with_max_unary_calls_per_connection(1).build().expect("valid");
    let started = Arc::new(AtomicU8::new(0));
    let count = move |_| ready(Ok(vec![started.fetch_add(1, Ordering::SeqCst)]));
    let server = Server::builder(config).register("set", count.clone()).register("get", count);
    let server = server.start().await.expect("a free port");
    let client = raw_client(&server).await;
    let positions = try_join_all(["set", "set", "set", "get", "set"].map(|method| client.call(method, ""))).await;
    assert_eq!(positions.expect("all are served").concat(), [0, 1, 2, 3, 4]);
}
