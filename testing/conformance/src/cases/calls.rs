//! The four kinds of call, their errors and their metadata.

use std::{collections::BTreeMap, net::SocketAddr};

use bytes::Bytes;
use futures::{TryStreamExt, future::try_join_all};
use rpcnet::{CapturedMetadata, Metadata, prelude::*, stream};
use tokio::sync::mpsc;

use super::{connect, connection, error_of_kind, fails_with, next};
use crate::{
    Outcome,
    case::{Case, cases, equal},
    service::{Failure, Person},
};

pub(super) const CASES: &[Case<SocketAddr>] = cases![
    unary,
    server_streaming,
    client_streaming,
    bidirectional,
    concurrent_calls,
    application_error,
    error_before_stream,
    error_in_response_stream,
    error_in_request_stream,
    unknown_method,
    undecodable_arguments,
    unary_metadata,
    streaming_metadata,
];

async fn unary(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    equal(client.add(2, -300).await?, -298)?;
    equal(client.greet(Person { name: "Ada".into(), title: Some("Dr.".into()) }).await?, "Hello, Dr. Ada!")
}

async fn server_streaming(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    for to in [0, 1000] {
        let numbers: Vec<u32> = client.count(to, None).await?.try_collect().await?;
        equal(numbers, Vec::from_iter(1..=to))?;
    }
    Ok(())
}

async fn client_streaming(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    equal(client.sum(7, stream::empty::<i64>()).await?, 7)?;
    equal(client.sum(7, stream::iter(1..=1000_i64)).await?, 500_507)
}

async fn bidirectional(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let (requests, mut queue) = mpsc::unbounded_channel::<Bytes>();
    let mut responses = client.echo(stream::poll_fn(move |cx| queue.poll_recv(cx))).await?;
    for text in ["one", "", "three"] {
        requests.send(Bytes::from(text))?;
        equal(next(&mut responses).await?, Some(Bytes::from(text)))?;
    }
    drop(requests);
    equal(next(&mut responses).await?, None)
}

async fn concurrent_calls(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let gate = client.new_gate().await?;
    let sent: Vec<Bytes> = (0..500).map(|number: u32| number.to_string().into()).collect();
    let calls = try_join_all(sent.iter().map(|data| client.pass(gate, data.clone())));
    let open = async {
        client.arrived(gate, 500).await?;
        client.open(gate).await
    };
    let (received, ()) = tokio::try_join!(calls, open)?;
    equal(received, sent)
}

fn requested() -> Failure {
    Failure::Requested { code: 42, reason: "on request".into() }
}

async fn application_error(server: SocketAddr) -> Outcome {
    fails_with(connect(server).await?.fail(requested()).await, requested())
}

async fn error_before_stream(server: SocketAddr) -> Outcome {
    fails_with(connect(server).await?.count(0, Some(requested())).await, requested())
}

async fn error_in_response_stream(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let mut numbers = client.count(2, Some(requested())).await?;
    equal([next(&mut numbers).await?, next(&mut numbers).await?], [Some(1), Some(2)])?;
    fails_with(next(&mut numbers).await, requested())?;
    equal(next(&mut numbers).await?, None)
}

async fn error_in_request_stream(server: SocketAddr) -> Outcome {
    let numbers = stream::iter([1_i64, -2]).chain(stream::pending());
    fails_with(connect(server).await?.sum(0, numbers).await, Failure::Negative(-2))
}

async fn unknown_method(server: SocketAddr) -> Outcome {
    is_refused(server, "Conformance.missing", b"\x80", ErrorKind::UnknownMethod).await
}

async fn undecodable_arguments(server: SocketAddr) -> Outcome {
    // {"a": "x", "b": 3}
    is_refused(server, "Conformance.add", b"\x82\xa1a\xa1x\xa1b\x03", ErrorKind::Serialization).await
}

/// Fails unless the server refuses a raw call, and then serves a valid one.
async fn is_refused(server: SocketAddr, method: &str, arguments: &'static [u8], kind: ErrorKind) -> Outcome {
    let client = connection(server).await?;
    let result = client.call(method, arguments).await.map_err(CallError::<Failure>::Rpc);
    equal(error_of_kind(result, kind)?.executed(), Executed::No)?;
    // {"a": 2, "b": 3}
    equal(client.call("Conformance.add", &b"\x82\xa1a\x02\xa1b\x03"[..]).await?, &b"\x05"[..])
}

async fn unary_metadata(server: SocketAddr) -> Outcome {
    let returned = CapturedMetadata::new();
    let client = connect(server).await?.with_metadata(metadata("")?).with_response_metadata(&returned);
    equal(client.metadata().await?, entries(&metadata("")?))?;
    equal(entries(&returned.get()), entries(&metadata("re-")?))
}

async fn streaming_metadata(server: SocketAddr) -> Outcome {
    let returned = CapturedMetadata::new();
    let client = connect(server).await?.with_metadata(metadata("")?).with_response_metadata(&returned);
    let _numbers = client.count(1, None).await?;
    equal(entries(&returned.get()), entries(&metadata("re-")?))
}

fn metadata(prefix: &str) -> Outcome<Metadata> {
    let mut metadata = Metadata::new();
    for (name, value) in [("text", &b"hello"[..]), ("binary", b"\x00\xff"), ("empty", b"")] {
        metadata.insert(format!("{prefix}{name}"), value)?;
    }
    Ok(metadata)
}

fn entries(metadata: &Metadata) -> BTreeMap<String, Bytes> {
    metadata.iter().map(|(name, value)| (name.to_owned(), value.clone())).collect()
}
