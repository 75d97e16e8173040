//! Tests code that blocks an IO thread of the server, and calls that wait there.
//!
//! A handler runs on that thread only after many polls of a few microseconds, which a busy machine never allows. So the
//! tests run their own tasks there.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use futures::future::join_all;
use rpcnet::{Client, ClientConfig, Server, ServerConfigBuilder};
use tokio::sync::{Semaphore, oneshot};

use crate::common::{self, TEST_TIMEOUT, development};

/// The time for which the thread is blocked. It is longer than clients need to detect a dead path: 0.4 s, or
/// 1.1 s if a client sends only pings.
const BLOCKED: Duration = Duration::from_millis(1500);

/// A server with one IO thread.
struct BlockableServer {
    server: Server,
    /// Each permit lets one call of `wait` return. The response is a copy of the request.
    may_end: Arc<Semaphore>,
}

impl BlockableServer {
    async fn start() -> Self {
        Self::start_with(development()).await
    }

    async fn start_with(config: ServerConfigBuilder) -> Self {
        let may_end = Arc::new(Semaphore::new(0));
        let ends = Arc::clone(&may_end);
        let server = Server::builder(config.with_io_threads(1).build().expect("valid"))
            .register("discard", |_| async { Ok("") })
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
        Self { server, may_end }
    }

    /// Blocks the IO thread until the returned sender is dropped.
    async fn block(&self) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        let (blocked, is_blocked) = oneshot::channel();
        self.server.monitor().spawn_on_io_thread(async move {
            blocked.send(thread::current()).expect("the test waits");
            let _ = released.recv();
        });
        let thread = is_blocked.await.expect("the task runs");
        assert!(thread.name().is_some_and(|name| name.starts_with("rpcnet-io")), "{thread:?}");
        release
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocking_handler_does_not_disconnect_other_clients() {
    let blockable = BlockableServer::start().await;
    let config = ClientConfig::development().build().expect("valid");
    let [caller, bystander] = [0, 1].map(|_| Client::connect(blockable.server.local_addr(), config.clone()));
    let (caller, bystander) = (caller.await.expect("connected"), bystander.await.expect("connected"));
    let waiting = tokio::spawn(async move { bystander.call_with_timeout("wait", "done", TEST_TIMEOUT).await });
    common::until("the call arrives", || blockable.server.calls_in_flight() == 1).await;
    let blocked = blockable.block().await;
    let late = tokio::spawn(async move { caller.call("discard", "").await });
    tokio::time::sleep(BLOCKED).await;
    drop(blocked);
    blockable.may_end.add_permits(1);
    late.await.expect("no panic").expect("late, but answered");
    assert_eq!(waiting.await.expect("no panic").expect("its connection is open"), "done");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_count_towards_the_memory_limit_before_they_are_sent() {
    const CALLS: usize = 4;
    const BYTES: usize = 1 << 20;
    let blockable = BlockableServer::start().await;
    let (server, client) = (&blockable.server, common::raw_client(&blockable.server).await);
    let waiting = tokio::spawn(async move { join_all((0..CALLS).map(|_| client.call("wait", vec![7; BYTES]))).await });
    common::until("the requests arrive", || server.monitor().total_request_bytes() == (CALLS * BYTES) as u64).await;
    let blocked = blockable.block().await;
    blockable.may_end.add_permits(CALLS);
    common::until("the handlers end", || server.calls_in_flight() == 0).await;
    let counted = server.monitor().load().memory_for_messages;
    drop(blocked);
    assert!(counted >= CALLS * BYTES, "{counted}");
    for response in waiting.await.expect("no panic") {
        assert_eq!(response.expect("a response").len(), BYTES);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_that_arrives_while_the_thread_is_blocked_counts_only_once() {
    const LARGE: usize = 80_000;
    // There is memory for one request of this size at a time, but not for two.
    let config = development().with_max_message_size(100_000).with_memory_budget(300_000);
    let blockable = BlockableServer::start_with(config).await;
    let client = common::raw_client(&blockable.server).await;
    // Afterwards, the congestion window is large enough for a whole request.
    for _ in 0..20 {
        client.call("discard", vec![7; LARGE]).await.expect("a response");
    }
    let blocked = blockable.block().await;
    let late = tokio::spawn(async move { client.call("discard", vec![7; LARGE]).await });
    // Within this time, the whole request reaches the server's socket.
    tokio::time::sleep(Duration::from_millis(200)).await;
    drop(blocked);
    late.await.expect("no panic").expect("there is enough memory");
}

#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_calls_do_not_wake_the_io_thread() {
    use std::{fs, future::pending};

    use rpcnet::RpcError;
    use tokio::task::JoinSet;

    const LARGE: usize = 80_000;
    /// The requests that fit into the client's share, and into the turn.
    const RUNNING: usize = 3;
    let config = development().with_io_threads(1).with_max_message_size(100_000).with_memory_budget(300_000);
    let server = Server::builder(config.build().expect("valid"))
        .register("wait", |_| pending::<Result<&str, RpcError>>())
        .start()
        .await
        .expect("a free port");
    let client = common::raw_client(&server).await;
    let (sender, thread) = oneshot::channel();
    server.monitor().spawn_on_io_thread(async { drop(sender.send(fs::read_link("/proc/thread-self"))) });
    let status = format!("/proc/{}/status", thread.await.expect("the task runs").expect("a link").display());
    let sleeps = || {
        let status = fs::read_to_string(&status).expect("the thread runs");
        let sleeps = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        sleeps.and_then(|sleeps| sleeps.trim().parse::<u32>().ok()).expect("a number")
    };
    let mut calls = JoinSet::new();
    for count in 1..=RUNNING + 1 {
        let client = client.clone();
        calls.spawn(async move { client.call("wait", vec![7; LARGE]).await });
        let has_arrived = || server.monitor().total_request_bytes() == (count.min(RUNNING) * LARGE) as u64;
        common::until("the call arrives", || has_arrived() && server.calls_in_flight() == count).await;
    }
    let before = sleeps();
    tokio::time::sleep(Duration::from_millis(500)).await;
    let after = sleeps();
    assert!(after - before < 50, "the thread woke up {} times", after - before);
    assert_eq!(server.calls_in_flight(), RUNNING + 1);
    assert_eq!(server.monitor().total_request_bytes(), (RUNNING * LARGE) as u64, "the last call waits for memory");
}
