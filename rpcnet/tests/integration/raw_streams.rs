//! Streaming calls of raw handlers.

use bytes::Bytes;
use rpcnet::{prelude::*, stream};

use crate::common::{development, raw_client};

async fn server() -> (Server, Client) {
    let server = Server::builder(development().build().expect("valid"))
        .register_streaming("echo", |requests| async move { Ok(requests) })
        .register_streaming("count", |mut requests: Streaming<Bytes>| async move {
            let mut bytes = 0_u64;
            while let Some(request) = requests.next().await {
                bytes += request?.len() as u64;
            }
            Ok(stream::iter([Ok(Bytes::from(bytes.to_string()))]))
        })
        .register_streaming("numbers", |mut requests: Streaming<Bytes>| async move {
            let first = requests.next().await.expect("one request")?;
            let below: u32 = std::str::from_utf8(&first).expect("text").parse().expect("a number");
            Ok(stream::iter((0..below).map(|number| Ok(Bytes::from(number.to_string())))))
        })
        .register_streaming("refuse", |_| async move {
            Err::<stream::Empty<Result<Bytes, RpcError>>, _>(RpcError::application("no"))
        })
        .register_streaming("half", |_| async move {
            Ok(stream::iter([Ok("one".into()), Err(RpcError::application("two failed"))]))
        })
        .start()
        .await
        .expect("a free port");
    let client = raw_client(&server).await;
    (server, client)
}

fn messages(count: usize, length: usize) -> Vec<Bytes> {
    (0..count).map(|at| Bytes::from(vec![at as u8; length])).collect()
}

async fn collect(answer: rpcnet::streaming::RawResponseStream) -> Vec<Bytes> {
    answer.map(|item| item.expect("an item")).collect().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echoes_messages_of_any_size_in_order() {
    let (_server, client) = server().await;
    for (count, length) in [(0, 0), (1, 0), (3, 0), (10_000, 10), (100, 5_000), (20, 200_000), (2, 3_000_000)] {
        let sent = messages(count, length);
        let answer = client.call_streaming("echo", stream::iter(sent.clone())).await.expect("a stream");
        assert_eq!(collect(answer).await, sent, "{count} of {length} bytes");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streaming_handlers_support_calls_with_a_single_request_or_response() {
    let (_server, client) = server().await;
    let counted = client.call_client_streaming("count", stream::iter(messages(100, 1000))).await.expect("counted");
    assert_eq!(counted, "100000");
    let numbers = collect(client.call_server_streaming("numbers", "100000").await.expect("a stream")).await;
    assert_eq!((numbers.len(), &numbers[99_999]), (100_000, &Bytes::from("99999")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_can_fail_before_and_within_the_stream() {
    let (_server, client) = server().await;
    let error = client.call_server_streaming("refuse", "").await.expect_err("refused");
    assert_eq!((error.kind(), &error.body()[..]), (ErrorKind::Application, &b"no"[..]));
    let mut answer = client.call_server_streaming("half", "").await.expect("a stream");
    assert_eq!(answer.next().await.expect("an item").expect("the first"), "one");
    let error = answer.next().await.expect("an error item").expect_err("the second failed");
    assert_eq!(error.body(), "two failed");
    assert!(answer.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unary_call_of_a_streaming_method_fails() {
    let (_server, client) = server().await;
    let error = client.call("echo", "").await.expect_err("it streams");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Serialization, Executed::No));
    let error = client.call_server_streaming("nothing", "").await.expect_err("there is no such method");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::UnknownMethod, Executed::No));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_request_stream_cancels_the_call_with_its_error() {
    let (_server, client) = server().await;
    let requests = || {
        let items = vec![Ok(Bytes::from("one")), Err("the disk failed")];
        rpcnet::fallible_requests(stream::iter(items).chain(stream::pending()))
    };
    let error = client.call_client_streaming("count", requests()).await.expect_err("the stream of requests fails");
    assert!(error.kind() == ErrorKind::Cancelled && error.to_string().contains("the disk failed"), "{error}");
    let answer = client.call_streaming("echo", requests()).await;
    let error = match answer {
        Ok(answer) => answer.filter_map(|item| std::future::ready(item.err())).next().await.expect("an error"),
        Err(error) => error,
    };
    assert!(error.kind() == ErrorKind::Cancelled && error.to_string().contains("the disk failed"), "{error}");
}
