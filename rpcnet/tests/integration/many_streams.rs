//! Each call releases its stream, however it ends. The number of open streams per connection is limited, so leaked
//! streams would eventually block all further calls.

use std::{fmt::Debug, future::pending, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::poll;
use rpcnet::{prelude::*, stream};
use tokio::sync::Semaphore;

use crate::common::{development, network};

/// The maximum number of concurrent streaming calls. Client and server allow 49 more streams for other purposes.
const STREAMS_MAX: u32 = 79;

/// The number of calls that `check_streams_after` makes. It is more than twice the limit of open streams, so a test
/// fails even if only every second call leaks its stream.
const MANY: usize = 300;

/// The size in bytes of a message that is too large for a stream shared by several calls.
const LARGE: usize = 100_000;

/// The server's only client, and a semaphore that signals started handlers.
struct Peer {
    client: Client,
    /// The server adds a permit when it starts a handler of `wait`, `produce` or `listen`, so that a test can cancel
    /// the running call.
    ran: Arc<Semaphore>,
}

async fn server() -> (Server, Peer) {
    let ran = Arc::new(Semaphore::new(0));
    let [waited, produced, listened] = [0; 3].map(|_| Arc::clone(&ran));
    let config = development().with_max_streaming_calls_per_connection(STREAMS_MAX);
    let server = Server::builder(config.build().expect("valid"))
        .register("count", |bytes| async move { Ok(bytes.len().to_string()) })
        .register("produce", move |_| {
            produced.add_permits(1);
            async move { Ok(vec![7_u8; LARGE]) }
        })
        .register("refuse", |_| async move { Err::<Bytes, _>(RpcError::application("no")) })
        .register("wait", move |_| {
            waited.add_permits(1);
            pending::<Result<Bytes, RpcError>>()
        })
        .register("who", |_| async move { Ok(caller()) })
        .register_streaming("echo", |requests| async move { Ok(requests) })
        .register_streaming("listen", move |_| {
            listened.add_permits(1);
            pending::<Result<stream::Empty<Result<Bytes, RpcError>>, RpcError>>()
        })
        .register_streaming("endless", |_| async move {
            Ok(stream::repeat(()).map(|()| Ok(Bytes::from_static(&[7; 1000]))))
        })
        .register_streaming("refuse to stream", |_| async move {
            Err::<stream::Empty<Result<Bytes, RpcError>>, _>(RpcError::application("no"))
        })
        .start()
        .await
        .expect("a free port");
    let config = network::client().with_max_streaming_calls_per_connection(STREAMS_MAX).build().expect("valid");
    let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
    (server, Peer { client, ran })
}

fn large() -> Bytes {
    Bytes::from_static(&[5; LARGE])
}

/// Returns the caller's address, which identifies the connection.
fn caller() -> String {
    format!("{:?}", Context::current().and_then(|context| context.peer_addr()))
}

/// Makes and ends many calls with `end`, and then checks that the connection can still open streams.
async fn check_streams_after(end: impl AsyncFn(&Peer)) {
    let (_server, peer) = server().await;
    let client = &peer.client;
    let connection = client.call("who", "").await.expect("a response");
    for call in 0..MANY {
        soon(call, end(&peer)).await;
    }
    assert_eq!(peer.client.call("who", "").await.expect("a response"), connection, "it is the same connection");
    assert_eq!(soon(MANY, client.call("count", large())).await.expect("a response"), "100000");
    assert_eq!(soon(MANY, client.call("produce", "")).await.expect("a response").len(), LARGE);
    let echo = soon(MANY, client.call_streaming("echo", stream::iter([large()]))).await.expect("a stream");
    assert_eq!(soon(MANY, echo.map(|item| item.expect("an item").len()).collect::<Vec<_>>()).await, [LARGE]);
}

async fn soon<T>(call: usize, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), future).await.unwrap_or_else(|_| panic!("call {call} hangs"))
}

impl Peer {
    /// Polls `call` until its handler has started, and then up to `turns` more times before dropping it.
    async fn cancel_when_running(&self, call: impl Future<Output: Debug>, turns: usize) {
        let mut call = pin!(call);
        tokio::select! {
            biased;
            ran = self.ran.acquire() => ran.expect("open").forget(),
            ended = &mut call => {
                // Other threads can run the handler and deliver its response between the polls of the two branches.
                let ran = self.ran.try_acquire();
                ran.unwrap_or_else(|_| panic!("the call ended before its handler ran: {ended:?}")).forget();
                return;
            }
        }
        for _ in 0..turns {
            tokio::task::yield_now().await;
            if poll!(&mut call).is_ready() {
                return;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_release_their_streams() {
    check_streams_after(async |peer| {
        assert_eq!(peer.client.call("count", large()).await.expect("a response"), "100000");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_responses_release_their_streams() {
    check_streams_after(async |peer| {
        assert_eq!(peer.client.call("produce", "").await.expect("a response").len(), LARGE);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_large_requests_release_their_streams() {
    check_streams_after(async |peer| {
        assert_eq!(peer.client.call("refuse", large()).await.expect_err("refused").body(), "no");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_for_unknown_methods_release_their_streams() {
    check_streams_after(async |peer| {
        let error = peer.client.call("nobody's", large()).await.expect_err("there is no such method");
        assert_eq!(error.kind(), ErrorKind::UnknownMethod);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_large_requests_release_their_streams() {
    check_streams_after(async |peer| {
        // This method never responds. Other threads could deliver a response during the first poll.
        let mut sent = pin!(peer.client.call("wait", large()));
        assert!(poll!(&mut sent).is_pending());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_cancelled_while_their_handler_runs_release_their_streams() {
    check_streams_after(async |peer| peer.cancel_when_running(peer.client.call("wait", large()), 0).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_large_responses_release_their_streams() {
    check_streams_after(async |peer| {
        for turns in 0..6 {
            peer.cancel_when_running(peer.client.call("produce", ""), turns).await;
            peer.cancel_when_running(peer.client.call("produce", large()), turns).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn completed_calls_release_their_streams() {
    check_streams_after(async |peer| {
        let echo = peer.client.call_streaming("echo", stream::iter(["a".into(), "b".into()])).await.expect("a stream");
        assert_eq!(echo.count().await, 2);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_calls_release_their_streams() {
    check_streams_after(async |peer| {
        let error = peer.client.call_server_streaming("refuse to stream", "").await.expect_err("refused");
        assert_eq!(error.body(), "no");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_response_streams_are_released() {
    check_streams_after(async |peer| {
        let mut endless = peer.client.call_server_streaming("endless", "").await.expect("a stream");
        endless.next().await.expect("endless").expect("an item");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_uploads_release_their_streams() {
    check_streams_after(async |peer| {
        let requests = stream::iter([Bytes::from("a")]).chain(stream::pending());
        peer.cancel_when_running(peer.client.call_client_streaming("listen", requests), 0).await;
    })
    .await;
}

/// A client stops reading after the last byte of a response, possibly before the server has finished the stream.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn response_is_complete_before_its_stream_ends() {
    let (_server, peer) = server().await;
    let callers = (0..64).map(|_| {
        let client = peer.client.clone();
        tokio::spawn(async move {
            for call in 0..200 {
                let answer = soon(call, client.call("produce", "")).await;
                assert_eq!(answer.expect("a response").len(), LARGE);
            }
        })
    });
    futures::future::try_join_all(callers).await.expect("no caller fails");
}

/// QUIC permits new streams only after a tenth of the limit has ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_requests_are_possible_while_all_streaming_calls_are_in_use() {
    let server = Server::builder(development().build().expect("valid"))
        .register("count", |bytes| async move { Ok(bytes.len().to_string()) })
        .register_streaming("echo", |requests| async move { Ok(requests) });
    let server = server.start().await.expect("a free port");
    let config = network::client().with_timeout(Duration::from_secs(10)).build().expect("valid");
    let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
    let mut open = Vec::new();
    for _ in 0..1024 {
        open.push(client.call_streaming("echo", stream::pending::<Bytes>()).await.expect("a stream"));
    }
    for call in 0..200 {
        let response = client.call("count", large()).await;
        assert_eq!(response.unwrap_or_else(|error| panic!("call {call}: {error}")), "100000");
    }
}
