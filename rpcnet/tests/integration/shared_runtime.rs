//! Servers whose connections share a multi-threaded runtime with their handlers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, ErrorKind, Executed, RpcError, Server, ServerBuilder, ServerConfig};
use tokio::{
    sync::Semaphore,
    task::{JoinSet, coop::consume_budget},
};

use crate::common::{
    self, Event, ProbeClient, TEST_TIMEOUT,
    application::Application,
    carriers::{Way, on_each},
    development, network,
    proxy::Proxy,
};

/// A place at which threads stay until the test lets them pass.
#[derive(Clone)]
struct Barrier {
    /// Gets a permit for each thread that arrives.
    arrived: Arc<Semaphore>,
    passes: Arc<AtomicUsize>,
}

impl Barrier {
    fn new() -> Self {
        Self { arrived: Arc::new(Semaphore::new(0)), passes: Arc::default() }
    }

    /// Stays at the barrier without using a core.
    fn block(&self) {
        self.stay(|| thread::sleep(Duration::from_millis(1)));
    }

    /// Stays at the barrier as a thread that needs a core.
    fn compute(&self) {
        self.stay(thread::yield_now);
    }

    fn stay(&self, pause: impl Fn()) {
        let start = Instant::now();
        self.arrived.add_permits(1);
        while self.passes.try_update(SeqCst, SeqCst, |passes| passes.checked_sub(1)).is_err() {
            assert!(start.elapsed() < TEST_TIMEOUT, "the test lets the thread pass");
            pause();
        }
    }

    async fn wait_for(&self, threads: u32) {
        self.arrived.acquire_many(threads).await.expect("never closed").forget();
    }

    fn let_pass(&self, threads: usize) {
        self.passes.fetch_add(threads, SeqCst);
    }
}

/// Returns a server whose method `compute` computes at `barrier`.
fn computing_server(barrier: &Barrier) -> ServerBuilder {
    let barrier = barrier.clone();
    let compute = move |_| {
        barrier.compute();
        async { Ok(thread::current().name().unwrap_or_default().to_owned()) }
    };
    let server = Server::builder(development().build().expect("valid"));
    server.register("compute", compute).register("echo", async |bytes| Ok(bytes))
}

fn call_many(client: &Client, method: &'static str, count: usize, calls: &mut JoinSet<Result<Bytes, RpcError>>) {
    for _ in 0..count {
        let client = client.clone();
        calls.spawn(async move { client.call(method, "").await });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux tells which threads compute")]
async fn server_answers_while_handlers_compute_on_all_workers() {
    const WORKERS: usize = 2;
    // More than an address may have in the queue of the runtime.
    const CALLS: usize = 50;
    let application = Application::with_workers(WORKERS);
    let barrier = Barrier::new();
    let server = application.start(computing_server(&barrier)).await;
    let client = common::raw_client(&server).await;
    let mut calls = JoinSet::new();
    call_many(&client, "compute", WORKERS, &mut calls);
    barrier.wait_for(WORKERS as u32).await;
    call_many(&client, "compute", CALLS - WORKERS, &mut calls);
    common::until("all calls have arrived", || server.calls_in_flight() == CALLS).await;

    let newcomer = common::raw_client(&server).await;
    assert_eq!(newcomer.call("echo", "abc").await.expect("a response"), "abc");
    assert_eq!(barrier.arrived.available_permits(), 0, "only as many handlers compute as there are workers");

    barrier.let_pass(CALLS);
    for thread in calls.join_all().await {
        assert_eq!(thread.expect("a response"), "application");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn started_handler_continues_while_its_method_computes_on_all_workers() {
    let application = Application::with_workers(1);
    let barrier = Barrier::new();
    let may_continue = Arc::new(Semaphore::new(0));
    let state = (barrier.clone(), Arc::clone(&may_continue));
    let run = move |request: Bytes| {
        let (barrier, may_continue) = state.clone();
        async move {
            if request.is_empty() {
                barrier.compute();
            } else {
                barrier.arrived.add_permits(1);
                may_continue.acquire().await.expect("never closed").forget();
                barrier.let_pass(1);
            }
            Ok("")
        }
    };
    let server = application.start(Server::builder(development().build().expect("valid")).register("run", run)).await;
    let client = common::raw_client(&server).await;
    let mut calls = JoinSet::new();
    for request in ["wait, and end the computation", ""] {
        let client = client.clone();
        calls.spawn(async move { client.call("run", request).await });
        barrier.wait_for(1).await;
    }
    may_continue.add_permits(1);
    for response in calls.join_all().await {
        response.expect("a response");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux tells which threads compute")]
async fn scheduling_delay_includes_the_wait_for_computing_handlers() {
    const COMPUTING: Duration = Duration::from_millis(200);
    let application = Application::with_workers(1);
    let barrier = Barrier::new();
    let server = application.start(computing_server(&barrier)).await;
    let client = common::raw_client(&server).await;
    let call = tokio::spawn(async move { client.call("compute", "").await });
    barrier.wait_for(1).await;
    let compute = async {
        tokio::time::sleep(COMPUTING).await;
        barrier.let_pass(1);
    };
    let monitor = server.monitor();
    let (delay, ()) = tokio::join!(biased; monitor.measure_scheduling_delay(), compute);
    assert!(delay >= COMPUTING, "{delay:?}");
    call.await.expect("no panic").expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "only Linux tells which threads compute")]
async fn call_that_expires_while_others_compute_never_runs() {
    let application = Application::with_workers(1);
    let barrier = Barrier::new();
    let server = application.start(computing_server(&barrier)).await;
    let client = common::raw_client(&server).await;
    let caller = client.clone();
    let first = tokio::spawn(async move { caller.call("compute", "").await });
    barrier.wait_for(1).await;

    let error = client.call_with_timeout("compute", "", Duration::from_millis(500)).await.expect_err("too late");
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    assert_ne!(error.executed(), Executed::Yes);
    common::until("the call has ended", || server.calls_in_flight() == 1).await;

    barrier.let_pass(1);
    first.await.expect("no panic").expect("a response");
    assert_eq!(barrier.arrived.available_permits(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn computing_handler_that_cooperates_is_stopped_at_its_deadline() {
    let application = Application::with_workers(1);
    let spin = async |_| -> Result<&str, RpcError> {
        loop {
            consume_budget().await;
        }
    };
    let server = application.start(Server::builder(development().build().expect("valid")).register("spin", spin)).await;
    let client = common::raw_client(&server).await;
    let error = client.call_with_timeout("spin", "", Duration::from_millis(200)).await.expect_err("it never ends");
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    common::until("the handler is dropped", || server.calls_in_flight() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux tells which threads compute")]
async fn calls_that_wait_for_a_thread_do_not_overrun_the_memory_for_responses() {
    const LARGE: usize = 80_000;
    const CALLS: usize = 10;
    let application = Application::with_workers(1);
    let barrier = Barrier::new();
    let computing = barrier.clone();
    let fetch = move |_| {
        computing.compute();
        async { Ok(vec![7_u8; LARGE]) }
    };
    // There is memory for three responses.
    let config = development().with_max_message_size(100_000).with_memory_budget(300_000);
    let server = application.start(Server::builder(config.build().expect("valid")).register("fetch", fetch)).await;
    let proxy = Proxy::to(server.local_addr());
    let client = common::raw_client_over(&proxy, network::client()).await;
    let mut calls = JoinSet::new();
    call_many(&client, "fetch", 1, &mut calls);
    barrier.wait_for(1).await;
    call_many(&client, "fetch", CALLS - 1, &mut calls);
    common::until("all calls have arrived", || server.calls_in_flight() == CALLS).await;

    proxy.swallow(true);
    barrier.let_pass(CALLS);
    common::until("a response waits", || server.monitor().load().memory_for_messages >= LARGE).await;
    // In this time, the other handlers would run if they did not wait for memory.
    tokio::time::sleep(Duration::from_millis(200)).await;
    proxy.swallow(false);
    for response in calls.join_all().await {
        assert_eq!(response.expect("no response is discarded").len(), LARGE);
    }
}

const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Calls a method that returns after another task has blocked the server's only worker for two idle timeouts.
async fn call_while_blocked(client: &Client, barrier: &Barrier) {
    let unblock = async {
        barrier.wait_for(1).await;
        tokio::time::sleep(2 * IDLE_TIMEOUT).await;
        barrier.let_pass(1);
    };
    let (response, ()) = tokio::join!(client.call("block", ""), unblock);
    assert_eq!(response.expect("the connection stays open"), "done");
}

fn blocked_server(config: ServerConfig, barrier: &Barrier) -> ServerBuilder {
    let barrier = barrier.clone();
    Server::builder(config).register("block", move |_| {
        let barrier = barrier.clone();
        async move { Ok(tokio::spawn(async move { barrier.block() }).await.map_or("panicked", |()| "done")) }
    })
}

fn impatient_client() -> ClientConfig {
    ClientConfig::development().with_idle_timeout(IDLE_TIMEOUT).build().expect("valid")
}

#[test]
fn connection_stays_open_while_other_tasks_block_all_workers() {
    on_each(async || {
        let way = Way::new();
        let application = Application::with_workers(1);
        let barrier = Barrier::new();
        let config = way.configure(development()).build().expect("valid");
        let server = Arc::new(application.start(blocked_server(config, &barrier)).await);
        let client = Client::connect(way.target(&server), impatient_client()).await.expect("a server");
        call_while_blocked(&client, &barrier).await;
    });
}

#[test]
fn connection_of_a_serving_client_stays_open_while_its_workers_are_blocked() {
    on_each(async || {
        let way = Way::new();
        let config = way.configure(development()).with_calls_to_clients(true).build().expect("valid");
        let hub = Arc::new(Server::builder(config).start().await.expect("a free port"));
        let application = Application::with_workers(1);
        let barrier = Barrier::new();
        let config = ServerConfig::without_port().build().expect("valid");
        let device = Arc::new(application.start(blocked_server(config, &barrier)).await);
        let (connecting, target) = (Arc::clone(&device), way.target(&hub));
        let connected = application.run(async move { connecting.connect(target, impatient_client()).await }).await;
        let _client = connected.expect("a hub");
        let peer = hub.wait_for_peer(|_| true).await.expect("the device");
        call_while_blocked(&peer.client, &barrier).await;
    });
}

#[test]
fn server_ends_with_its_runtime_and_closes_its_connections() {
    on_each(async || {
        let way = Way::new();
        let application = Application::with_workers(1);
        let (service, mut observer) = common::probe();
        let config = way.configure(development()).build().expect("valid");
        let server = Arc::new(application.start(Server::builder(config).service(service)).await);
        let client = Client::connect(way.target(&server), network::client().build().expect("valid")).await;
        let call = tokio::spawn(ProbeClient::new(client.expect("a server")).wait());
        observer.expect(Event::Started).await;
        drop(application);
        observer.expect(Event::Dropped).await;
        let error = common::rpc(call.await.expect("no panic"));
        assert!(matches!(error.kind(), ErrorKind::Connection | ErrorKind::Internal), "{error}");
        assert_ne!(error.executed(), Executed::No, "{error}");
        server.stopped().await;
    });
}

#[cfg(feature = "tcp")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_server_leaves_no_socket_and_no_task_on_the_runtime() {
    let addr = common::own_addr();
    let config = development().with_bind_addr(addr).with_tcp_fallback(true).with_calls_to_clients(true);
    let (server, _, client) = common::serve(config).await;
    let target = format!("tcp://{}", server.local_addr());
    let over_tcp =
        Client::connect(target, ClientConfig::development().build().expect("valid")).await.expect("a server");
    server.shutdown_now().await;
    std::net::UdpSocket::bind(server.local_addr()).expect("the UDP port is free");
    std::net::TcpStream::connect(server.local_addr()).expect_err("nothing listens");
    drop((server, client, over_tcp));
    let runtime = tokio::runtime::Handle::current().metrics();
    common::until("all tasks have ended", || runtime.num_alive_tasks() == 0).await;
}
