//! Streams whose items are ready at the same time.

use futures::{Stream, StreamExt, stream};
use prost::Message;
use rpcnet::InProcess;
use rpcnet_grpc::{GrpcGateway, Proto};
use tonic::Code;

use crate::{TestResult, client::*, shop::*};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_and_large_items_keep_their_order() -> TestResult {
    let setup = start().await?;
    let word = |index: usize| index.to_string().repeat(if index % 1000 == 999 { 10_000 } else { 1 });
    let words: Vec<_> = (0..5000).map(word).collect();
    let mut answer = setup.client.call("Split", &words.join(" ")).await?;
    for word in words {
        assert_eq!(answer.next().await?.ok_or("too few items")?, note(&word).encode_to_vec());
    }
    assert_eq!(answer.next().await?, None);
    assert_eq!(answer.trailers["grpc-status"], "0");
    Ok(())
}

#[rpcnet::service(name = "Numbers")]
trait Described {
    async fn count(&self) -> impl Stream<Item = u32>;
}

#[rpcnet::service]
trait Numbers {
    async fn count(&self) -> impl Stream<Item = i64>;
}

/// Counts down from this number to -9.
struct Countdown(u32);

impl Numbers for Countdown {
    async fn count(&self) -> impl Stream<Item = i64> {
        stream::iter((-9..=i64::from(self.0)).rev())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_items_before_an_invalid_one_arrive() -> TestResult {
    let proto = "syntax = 'proto3'; message Empty {} message Number { uint32 value = 1; }
        service Numbers { rpc Count(Empty) returns (stream Number); }";
    for first in [0, 3, 5000] {
        let channel = InProcess::new(NumbersServer::new(Countdown(first)));
        let gateway = GrpcGateway::builder(channel, Proto::parse(proto)?).with_service(DescribedServer::forward);
        let gateway = gateway.start(ANY_PORT).await?;
        let client = Http2::connect(gateway.local_addr()).await?;
        let mut answer = client.call("Numbers/Count", "").await?;
        for number in (0..=first).rev() {
            assert_eq!(answer.next().await?.ok_or("too few items")?, number.encode_to_vec());
        }
        assert_eq!(answer.next().await?, None);
        assert_eq!(answer.trailers["grpc-status"], (Code::Internal as i32).to_string());
    }
    Ok(())
}

#[rpcnet::service]
trait Texts {
    async fn read(&self) -> impl Stream<Item = String>;
}

/// Has a text of each of these lengths.
struct Lengths(Vec<usize>);

impl Texts for Lengths {
    async fn read(&self) -> impl Stream<Item = String> {
        stream::iter(self.0.clone()).map(|length| "a".repeat(length))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_items_need_no_memory_and_precede_the_refusal_of_a_large_one() -> TestResult {
    let proto = "syntax = 'proto3'; message Empty {} message Text { string value = 1; }
        service Texts { rpc Read(Empty) returns (stream Text); }";
    let small = [4100; 10];
    let channel = InProcess::new(TextsServer::new(Lengths([&small[..], &[20_000]].concat())));
    let gateway = GrpcGateway::builder(channel, Proto::parse(proto)?).with_service(TextsServer::forward);
    // An address gets half of this, and the request itself 16 KiB.
    let gateway = gateway.with_max_memory_for_messages(48 * 1024).start(ANY_PORT).await?;
    let client = Http2::connect(gateway.local_addr()).await?;
    let mut answer = client.call("Texts/Read", "").await?;
    for length in small {
        assert_eq!(answer.next().await?.ok_or("too few items")?, "a".repeat(length).encode_to_vec());
    }
    assert_eq!(answer.next().await?, None);
    assert_eq!(answer.trailers["grpc-status"], (Code::ResourceExhausted as i32).to_string());
    Ok(())
}
