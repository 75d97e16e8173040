//! The fuzz target for the gateway. It panics if an invariant is violated.
//!
//! The crate in `testing/fuzz/` calls it with the fuzzer's input, and the test below with input from proptest. It is
//! not part of the public API: the feature `fuzzing` only exists for `testing/fuzz/`.

use std::{
    cell::LazyCell,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use rpcnet::{Context, InProcess, Metadata, prelude::*, reflection::describe, stream};
use rpcnet_gateway::{Accepted, Source};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, duplex},
    runtime::Runtime,
    task::yield_now,
};

use crate::{
    catalog::Catalog,
    connection::serve,
    state::{Settings, State},
};

#[rpcnet::service]
trait Fuzz {
    async fn echo(&self, value: Value) -> Result<Value, Value>;
    async fn refuse(&self, value: Value) -> Result<(), Value>;
    async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String>;
}

/// Counts the calls.
#[derive(Clone, Default)]
struct Counter(Arc<AtomicUsize>);

impl Counter {
    fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
        let context = Context::current();
        let names = context.iter().flat_map(|context| context.metadata().iter().map(|(name, _)| name));
        assert!(
            names.into_iter().all(|name| ["authorization", "traceparent", "tracestate", "baggage"].contains(&name))
        );
    }
}

impl Fuzz for Counter {
    async fn echo(&self, value: Value) -> Result<Value, Value> {
        self.add();
        Ok(value)
    }

    async fn refuse(&self, value: Value) -> Result<(), Value> {
        self.add();
        Err(value)
    }

    async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String> {
        self.add();
        Ok(stream::iter((0..to).map(Ok)))
    }
}

/// Sends `data` on a connection to the gateway, and returns the number of calls and everything that the gateway has
/// sent.
///
/// Checks that only POST requests cause calls, that no request causes an internal error, and that only the selected
/// headers become metadata.
pub fn requests(data: &[u8]) -> (usize, String) {
    thread_local! {
        static RUNTIME: LazyCell<Runtime> = LazyCell::new(|| {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
            runtime.expect("the system permits a runtime")
        });
    }
    let (calls, received) = RUNTIME.with(|runtime| runtime.block_on(exchange(data)));
    let received = String::from_utf8(received).expect("the gateway sends text");
    let posts = data.windows(5).filter(|word| word == b"POST ").count();
    assert!(calls <= posts, "{calls} calls by {posts} requests");
    assert!(received.is_empty() || received.starts_with("HTTP/1."), "{received}");
    assert!(!received.starts_with("HTTP/1.1 500"), "{received}");
    (calls, received)
}

async fn exchange(data: &[u8]) -> (usize, Vec<u8>) {
    let counter = Counter::default();
    let descriptions = vec![describe::<FuzzServer<Counter>>()];
    let channel = InProcess::new(FuzzServer::new(counter.clone()));
    let catalog = Catalog::new(Source::new(channel.clone(), Metadata::new(), Vec::new()), descriptions);
    let state = Arc::new(State::new(channel, catalog, Settings::default()));
    let accepted = Accepted::new(rpcnet::RemoteCaller::default(), &state.drain);
    let (mut client, server) = duplex(BUFFER_BYTES);
    let send_and_receive = async {
        // The gateway may stop reading before the end.
        let _ = client.write_all(data).await;
        // Lets the calls complete first, because closing the connection would cancel them.
        for _ in 0..YIELDS {
            yield_now().await;
        }
        let _ = client.shutdown().await;
        let mut received = Vec::new();
        let _ = client.read_to_end(&mut received).await;
        received
    };
    let ((), received) = tokio::join!(serve(server, accepted, &state), send_and_receive);
    (counter.0.load(Ordering::Relaxed), received)
}

/// The size of the buffers between client and gateway, which is enough for the responses to an input of the fuzzer.
const BUFFER_BYTES: usize = 1 << 20;

/// How many times the client yields to the gateway before it closes the connection. This is enough for all calls to
/// complete.
const YIELDS: usize = 64;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_request() -> impl Strategy<Value = String> {
        let line = prop::sample::select(vec![
            "POST /Fuzz.echo HTTP/1.1",
            "POST /Fuzz.refuse HTTP/1.1",
            "POST /Fuzz.count HTTP/1.0",
            "POST /Fuzz.count/events HTTP/1.1",
            "POST /Fuzz.c%6funt/all HTTP/1.1",
            "POST /Fuzz.none%ff HTTP/1.1",
            "HEAD /Fuzz.echo HTTP/1.1",
            "HEAD /readyz HTTP/1.1",
            "GET /openapi.json HTTP/1.1",
            "OPTIONS /Fuzz.echo HTTP/1.1",
        ]);
        let header = prop::sample::select(vec![
            "Host: localhost",
            "Host: [::1]:80",
            "Host: evil.example",
            "Origin: null",
            "Authorization: Bearer \u{e9}",
            "Traceparent: 00",
            "Tracestate: a=1,,",
            "Last-Event-ID: -",
            "Transfer-Encoding: chunked",
            "Connection: close",
            "Expect: 100-continue",
        ]);
        let body =
            prop::sample::select(vec!["", "{}", "{\"value\":[1,null]}", "{\"to\":3}", "[", "2\r\n{}\r\n0\r\n\r\n"]);
        (line, prop::collection::vec(header, 0..4), body).prop_map(|(line, headers, body)| {
            let headers: String = headers.into_iter().map(|header| format!("{header}\r\n")).collect();
            format!("{line}\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
        })
    }

    proptest! {
        #[test]
        fn the_gateway_handles_arbitrary_requests(
            all in prop::collection::vec(any_request(), 0..4),
            rest in prop::collection::vec(any::<u8>(), 0..40),
        ) {
            requests(&[all.concat().as_bytes(), &rest].concat());
        }
    }

    #[test]
    fn valid_requests_reach_the_handler() {
        let post = |method: &str, body: &str| {
            format!("POST /Fuzz.{method} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        };
        let input = [post("echo", r#"{"value":[1]}"#), post("refuse", r#"{"value":2}"#), post("count", r#"{"to":3}"#)];
        let (calls, received) = requests(input.concat().as_bytes());
        assert_eq!(calls, 3);
        for part in ["[1]", "\"details\":2", "data: 2", "event: end"] {
            assert!(received.contains(part), "{received}");
        }
    }
}
