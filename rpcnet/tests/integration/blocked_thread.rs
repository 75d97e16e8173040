//! Tests handlers that run on an IO thread of the server, and block it or wait.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use rpcnet::{Client, ClientConfig, RpcError, Server, ServerConfigBuilder};
use tokio::{sync::Semaphore, task::JoinHandle};

use crate::common::{self, TEST_TIMEOUT, development};

/// The time for which the handler blocks its thread. It is longer than clients need to detect a dead path: 0.4 s, or
/// 1.1 s if a client sends only pings.
const BLOCKED: Duration = Duration::from_millis(1500);

/// A server with one IO thread, which the method `look_up` blocks when it first runs there.
struct BlockableServer {
    server: Server,
    is_blocked: Arc<AtomicBool>,
    /// Unblocks the thread.
    release: mpsc::Sender<()>,
    /// Each permit lets one call of `wait` return. The response is a copy of the request.
    may_end: Arc<Semaphore>,
}

impl BlockableServer {
    async fn start() -> Self {
        Self::start_with(development()).await
    }

    async fn start_with(config: ServerConfigBuilder) -> Self {
        let (release, blocked_until) = mpsc::channel::<()>();
        let blocked_until = Mutex::new(blocked_until);
        let (is_blocked, may_end) = (Arc::new(AtomicBool::new(false)), Arc::new(Semaphore::new(0)));
        let (told, ends) = (Arc::clone(&is_blocked), Arc::clone(&may_end));
        let server = Server::builder(config.with_io_threads(1).build().expect("valid"))
            .register("discard", |_| async { Ok("") })
            .register("look_up", move |_| {
                let is_on_io_thread = thread::current().name().is_some_and(|name| name.starts_with("rpcnet-io"));
                if is_on_io_thread && !told.swap(true, Ordering::SeqCst) {
                    let _ = blocked_until.lock().recv_timeout(TEST_TIMEOUT);
                }
                async { Ok("found") }
            })
            .register("wait", move |request| {
                let ends = Arc::clone(&ends);
                async move {
                    ends.acquire().await.expect("never closed").forget();
                    Ok(request)
                }
            })
            .start()
            .await
            .expect("a free port");
        Self { server, is_blocked, release, may_end }
    }

    /// Calls `look_up` until it blocks the IO thread. Returns a task that makes another call.
    async fn block(&self, caller: Client) -> JoinHandle<Result<Bytes, RpcError>> {
        // After some fast calls, the server runs the handler on the IO thread.
        let is_blocked = Arc::clone(&self.is_blocked);
        let calls = tokio::spawn(async move {
            while !is_blocked.load(Ordering::SeqCst) {
                caller.call("look_up", "").await?;
            }
            caller.call("look_up", "").await
        });
        common::until("a call runs on the IO thread", || self.is_blocked.load(Ordering::SeqCst)).await;
        calls
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_handler_does_not_disconnect_other_clients() {
    let blockable = BlockableServer::start().await;
    let config = ClientConfig::development().build().expect("valid");
    let [caller, bystander] = [0, 1].map(|_| Client::connect(blockable.server.local_addr(), config.clone()));
    let (caller, bystander) = (caller.await.expect("connected"), bystander.await.expect("connected"));
    // On a busy machine, the server needs many calls to find a handler fast.
    let waiting = tokio::spawn(async move { bystander.call_with_timeout("wait", "done", 2 * TEST_TIMEOUT).await });
    let calls = blockable.block(caller).await;
    tokio::time::sleep(BLOCKED).await;
    blockable.release.send(()).expect("the handler waits");
    blockable.may_end.add_permits(1);
    assert_eq!(calls.await.expect("no panic").expect("late, but answered"), "found");
    assert_eq!(waiting.await.expect("no panic").expect("its connection is open"), "done");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_count_towards_the_memory_limit_before_they_are_sent() {
    const CALLS: usize = 4;
    const BYTES: usize = 1 << 20;
    let blockable = BlockableServer::start().await;
    let (server, client) = (&blockable.server, common::raw_client(&blockable.server).await);
    let caller = client.clone();
    let waiting = tokio::spawn(async move { join_all((0..CALLS).map(|_| caller.call("wait", vec![7; BYTES]))).await });
    common::until("the requests arrive", || server.monitor().total_request_bytes() == (CALLS * BYTES) as u64).await;
    let _calls = blockable.block(client).await;
    blockable.may_end.add_permits(CALLS);
    common::until("the handlers end", || server.calls_in_flight() == 0).await;
    let counted = server.monitor().load().memory_for_messages;
    blockable.release.send(()).expect("the handler waits");
    assert!(counted >= CALLS * BYTES, "{counted}");
    for response in waiting.await.expect("no panic") {
        assert_eq!(response.expect("a response").len(), BYTES);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_that_arrives_while_the_thread_is_blocked_counts_only_once() {
    const LARGE: usize = 80_000;
    // There is memory for one request of this size at a time, but not for two.
    let config = development().with_max_message_size(100_000).with_max_memory_for_messages(300_000);
    let blockable = BlockableServer::start_with(config).await;
    let client = common::raw_client(&blockable.server).await;
    // Afterwards, the congestion window is large enough for a whole request.
    for _ in 0..20 {
        client.call("discard", vec![7; LARGE]).await.expect("a response");
    }
    let _calls = blockable.block(client.clone()).await;
    let late = tokio::spawn(async move { client.call("discard", vec![7; LARGE]).await });
    // Within this time, the whole request reaches the server's socket.
    tokio::time::sleep(Duration::from_millis(200)).await;
    blockable.release.send(()).expect("the handler waits");
    late.await.expect("no panic").expect("there is enough memory");
}

#[cfg(linux)]
#[tokio::test]
async fn waiting_calls_do_not_wake_the_io_thread() {
    use std::{fs, future::pending};

    use tokio::task::JoinSet;

    // There is memory for three messages of this size.
    const LARGE: usize = 80_000;
    let config = development().with_io_threads(1).with_max_message_size(100_000).with_max_memory_for_messages(300_000);
    let server = Server::builder(config.build().expect("valid"))
        .register("thread", |_| async {
            // This must be fast, since the server runs only fast handlers on an IO thread.
            let is_on_io_thread = thread::current().name().is_some_and(|name| name.starts_with("rpcnet-io"));
            let path = || fs::read_link("/proc/thread-self").expect("a link").display().to_string();
            Ok(if is_on_io_thread { path() } else { String::new() })
        })
        .register("wait", |_| pending::<Result<&str, RpcError>>())
        .register("fetch", |_| async { Ok(vec![7_u8; LARGE]) })
        .start()
        .await
        .expect("a free port");
    let client = common::raw_client(&server).await;
    // After some fast calls, the server runs the handler on the IO thread.
    let status = loop {
        let thread = client.call("thread", "").await.expect("a response");
        if !thread.is_empty() {
            break format!("/proc/{}/status", String::from_utf8_lossy(&thread));
        }
    };
    let sleeps = || {
        let status = fs::read_to_string(&status).expect("the thread runs");
        let sleeps = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        sleeps.and_then(|sleeps| sleeps.trim().parse::<u32>().ok()).expect("a number")
    };
    // From now on, the server expects large responses.
    client.call("fetch", "").await.expect("a response");
    common::until("its memory is released", || server.monitor().load().memory_for_messages == 0).await;
    // A client may use half of the memory, so the last call waits until the first one releases its memory.
    let mut calls = JoinSet::new();
    for (method, request) in [("wait", LARGE), ("wait", 0), ("fetch", 0)] {
        let client = client.clone();
        calls.spawn(async move { client.call(method, vec![7; request]).await });
        let has_arrived = || server.monitor().total_request_bytes() == LARGE as u64;
        common::until("the call arrives", || has_arrived() && server.calls_in_flight() == calls.len()).await;
    }
    let before = sleeps();
    tokio::time::sleep(Duration::from_millis(500)).await;
    let after = sleeps();
    assert!(after - before < 50, "the thread woke up {} times", after - before);
    assert_eq!(server.calls_in_flight(), 3);
}
