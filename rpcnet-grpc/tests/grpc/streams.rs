//! Streams whose items are ready at the same time.

use futures::{Stream, stream};
use prost::Message;
use rpcnet::InProcess;
use rpcnet_grpc::{GrpcGateway, Proto};
use tonic::Code;

use crate::{TestResult, client::*, shop::*};

#[tokio::test]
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

#[tokio::test]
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
