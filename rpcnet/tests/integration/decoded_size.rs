//! Requests that take far more memory once they are decoded: the decoded size counts towards the memory limit of their
//! client.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use futures::future::join_all;
use rpcnet::{CallError, ErrorKind, Executed, prelude::*, stream};
use tokio::sync::Semaphore;

use crate::common::{development, raw_client, until};

#[rpcnet::service]
trait Lists {
    /// Holds the lists until the test releases the handler.
    async fn hold(&self, lists: Vec<Vec<u8>>) -> Result<(), String>;
    /// Holds the last item until the test releases the handler.
    async fn hold_item(&self, items: Streaming<Vec<Vec<u8>>>) -> Result<(), String>;
    async fn count(&self, lists: Vec<Vec<u8>>) -> Result<u64, String>;
}

#[derive(Clone)]
struct MyLists {
    /// The size of the lists that handlers hold.
    held_bytes: Arc<AtomicUsize>,
    release: Arc<Semaphore>,
}

impl Lists for MyLists {
    async fn hold(&self, lists: Vec<Vec<u8>>) -> Result<(), String> {
        let bytes = size_of_val(&*lists);
        let held = self.held_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        assert!(held < LIMIT_BYTES, "handlers hold {held} bytes");
        let _permit = self.release.acquire().await.expect("never closed");
        self.held_bytes.fetch_sub(bytes, Ordering::Relaxed);
        Ok(())
    }

    async fn hold_item(&self, mut items: Streaming<Vec<Vec<u8>>>) -> Result<(), String> {
        match items.next().await {
            Some(Ok(item)) => self.hold(item).await,
            other => panic!("expected an item, got {other:?}"),
        }
    }

    async fn count(&self, lists: Vec<Vec<u8>>) -> Result<u64, String> {
        Ok(lists.len() as u64)
    }
}

const LIMIT_BYTES: usize = 16 << 20;
const CALLS: usize = 16;

/// Returns empty lists, which take 200 kB in a message and 4.8 MB in memory.
fn lists() -> Vec<Vec<u8>> {
    vec![Vec::new(); 200_000]
}

/// Makes calls that together need many times the budget. Calls that do not fit must wait, and then succeed. Meanwhile, a
/// call of another client must succeed.
async fn check<T, E: std::fmt::Debug>(call: impl AsyncFn(rpcnet::Client) -> Result<T, CallError<E>>) {
    let config = development().with_max_message_size(1 << 20).with_memory_budget(LIMIT_BYTES);
    let service = MyLists { held_bytes: Arc::default(), release: Arc::new(Semaphore::new(0)) };
    let server = Server::builder(config.build().expect("a valid configuration"));
    let server = server.service(ListsServer::new(service.clone())).start().await.expect("a free port");
    let greedy = raw_client(&server).await;
    let calls = join_all((0..CALLS).map(async |_| drop(call(greedy.clone()).await.expect("it waits"))));
    let observe = async {
        let held = || service.held_bytes.load(Ordering::Relaxed);
        let have_arrived = || server.monitor().total_request_bytes() >= (CALLS * lists().len()) as u64;
        until("the calls have arrived, and some run", || held() > 0 && have_arrived()).await;
        let (held, counted) = (held(), server.monitor().load().memory_for_messages);
        assert!((held..=LIMIT_BYTES * 3 / 2).contains(&counted), "{counted} bytes count for {held}");
        let other = ListsClient::new(raw_client(&server).await);
        assert_eq!(other.count(vec![Vec::new(); 10_000]).await.expect("it uses little"), 10_000);
        service.release.add_permits(CALLS);
    };
    tokio::join!(calls, observe);
    until("nothing counts", || server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decoded_arguments_count_towards_the_memory_of_their_client() {
    check(async |client| ListsClient::new(client).hold(lists()).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decoded_stream_items_count_towards_the_memory_of_their_client() {
    let call = async |client| ListsClient::new(client).hold_item(stream::iter([lists()])).await;
    check(call).await;
}

#[cfg(feature = "json")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decoded_json_counts_towards_the_memory_of_its_client() {
    let arguments = format!("{{\"lists\": [{}[]]}}", "[],".repeat(199_999));
    let call = async |client| rpcnet::JsonClient::new(client).unary("Lists.hold", arguments.clone()).await;
    check(call).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_can_never_fit_is_too_large_instead_of_overloaded() {
    let config = development().with_max_message_size(1 << 20).with_memory_budget(LIMIT_BYTES);
    let service = MyLists { held_bytes: Arc::default(), release: Arc::new(Semaphore::new(0)) };
    let server = Server::builder(config.build().expect("a valid configuration")).service(ListsServer::new(service));
    let server = server.start().await.expect("a free port");
    let client = ListsClient::new(raw_client(&server).await);
    let error = client.count(vec![Vec::new(); 1_000_000]).await.expect_err("24 MB in memory");
    let error = error.rpc_error().expect("a refusal");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::No));
    assert!(error.to_string().contains("with_memory_budget"), "{error}");
    let refusals: Vec<_> = server.monitor().refusals().filter(|(_, count)| *count > 0).collect();
    assert_eq!(refusals, [("request_too_large", 1)]);
    assert_eq!(client.count(lists()).await.expect("it fits"), 200_000);
}
