//! Clients for programs without a runtime.

use std::{iter, time::Duration};

use rpcnet::{InProcess, fallible_requests, prelude::*, stream};
use tokio::runtime::Runtime;

use crate::common::{development, network, silence_panics, until};

#[rpcnet::service(blocking)]
trait Numbers {
    async fn add(&self, a: u32, b: u32) -> Result<u32, String>;
    async fn wait(&self) -> Result<(), String>;
    #[rpc(resume = from)]
    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, String>;
    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct MyNumbers;

impl Numbers for MyNumbers {
    async fn add(&self, a: u32, b: u32) -> Result<u32, String> {
        a.checked_add(b).ok_or_else(|| "overflow".into())
    }

    async fn wait(&self) -> Result<(), String> {
        std::future::pending().await
    }

    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(stream::iter((from..).map(Ok)))
    }

    async fn sum(&self, mut numbers: Streaming<u32>) -> Result<u32, String> {
        let mut sum = 0;
        while let Some(number) = numbers.next().await {
            sum += number.map_err(|error| error.to_string())?;
        }
        Ok(sum)
    }

    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(numbers.map(|number| number.map(|number| 2 * number).map_err(|error| error.to_string())))
    }
}

fn start() -> (NumbersBlockingClient, Server, Runtime) {
    let runtime = Runtime::new().expect("threads");
    let server = Server::builder(development().build().expect("valid")).service(NumbersServer::new(MyNumbers));
    let server = runtime.block_on(server.start()).expect("a free port");
    let client = NumbersBlockingClient::connect(server.local_addr(), network::client().build().expect("valid"));
    (client.expect("a server"), server, runtime)
}

#[test]
fn makes_all_four_kinds_of_calls() {
    let (client, _server, _runtime) = start();
    assert_eq!(client.add(1, 2).expect("a sum"), 3);
    assert_eq!(client.add(u32::MAX, 1).expect_err("too large").into_application().as_deref(), Some("overflow"));
    let numbers: Result<Vec<_>, _> = client.count(5).expect("a stream").take(3).collect();
    assert_eq!(numbers.expect("items"), [5, 6, 7]);
    assert_eq!(client.sum(1..=1000).expect("a sum"), 500_500);
    let doubled: Result<Vec<_>, _> = client.double(vec![1, 2]).expect("a stream").collect();
    assert_eq!(doubled.expect("items"), [2, 4]);
    let late = client.with_timeout(Duration::from_millis(20)).wait().expect_err("it never returns");
    assert_eq!(late.rpc_error().map(RpcError::kind), Some(ErrorKind::DeadlineExceeded));
}

#[test]
fn iterator_of_requests_may_wait_for_responses() {
    let (client, _server, _runtime) = start();
    let (sender, receiver) = std::sync::mpsc::channel();
    let mut doubled = client.double(receiver).expect("a stream");
    for number in 1..4 {
        sender.send(number).expect("the call is open");
        assert_eq!(doubled.next().expect("an item").expect("a number"), 2 * number);
    }
    drop(sender);
    assert!(doubled.next().is_none());
}

#[test]
fn failed_iterator_cancels_the_call_instead_of_ending_its_requests() {
    silence_panics();
    let (client, _server, _runtime) = start();
    let failed = client.sum(fallible_requests([Ok(1), Err("the disk failed")])).expect_err("incomplete");
    assert!(failed.to_string().contains("the disk failed"), "{failed}");
    let panics = iter::once(1).chain(iter::from_fn(|| panic!("the handler was told to panic")));
    let failed = client.sum(panics).expect_err("incomplete");
    assert!(failed.to_string().contains("has panicked"), "{failed}");
}

#[test]
fn responses_outlive_the_client_and_their_drop_closes_the_connection() {
    let (client, server, runtime) = start();
    let mut numbers = client.count(0).expect("a stream");
    drop(client);
    assert_eq!(numbers.nth(100_000).expect("an item").expect("a number"), 100_000);
    drop(numbers);
    let monitor = server.monitor();
    let closed = until("the server knows", || monitor.connections().is_empty() && server.calls_in_flight() == 0);
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(20), closed).await }).expect("no idle timeout");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn works_in_spawn_blocking_and_can_be_dropped_in_async_code() {
    let client = tokio::task::spawn_blocking(|| {
        let client = NumbersBlockingClient::new(async { Ok(InProcess::new(NumbersServer::new(MyNumbers))) });
        client.inspect(|client| assert_eq!(client.add(1, 2).expect("a sum"), 3))
    });
    drop(client.await.expect("no panic").expect("a runtime"));
}
