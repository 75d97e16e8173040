//! Code that works under `tokio::spawn` works in a handler.

use std::{
    collections::HashSet,
    sync::{
        Arc, Barrier,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use futures::future::{BoxFuture, try_join_all};
use rpcnet::{ServerConfigBuilder, prelude::*};
use tokio::{
    runtime::Handle,
    sync::{Mutex, Notify, Semaphore, SetOnce, watch},
    task::{self, LocalSet, block_in_place, yield_now},
};

use crate::common::{self, application::Application, development};

const WORKERS: usize = 2;

#[rpcnet::service]
trait Job {
    async fn run(&self) -> Result<String, ()>;
}

/// A handler that runs a function, and responds with the id of the task in which it has started.
struct Handler(Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>);

impl Job for Handler {
    async fn run(&self) -> Result<String, ()> {
        let task = task::id();
        self.0().await;
        Ok(task.to_string())
    }
}

struct Served {
    server: Server,
    client: JobClient,
    _application: Application,
}

async fn serve<S, F>(config: ServerConfigBuilder, state: S, run: impl Fn(Arc<S>) -> F + Send + Sync + 'static) -> Served
where
    S: Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let state = Arc::new(state);
    let handler = Handler(Box::new(move || Box::pin(run(Arc::clone(&state)))));
    let application = Application::with_workers(WORKERS);
    let server = Server::builder(config.build().expect("valid")).service(JobServer::new(handler));
    let server = application.start(server).await;
    let client = JobClient::new(common::raw_client(&server).await);
    Served { server, client, _application: application }
}

impl Served {
    /// Makes concurrent calls over a connection, and then on the server's channel.
    async fn call_at_once(&self, calls: usize) {
        try_join_all((0..calls).map(|_| self.client.run())).await.expect("all remote calls complete");
        let local = JobClient::new(self.server.channel());
        try_join_all((0..calls).map(|_| local.run())).await.expect("all local calls complete");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_handlers_block_at_once_than_there_are_workers() {
    const CALLS: usize = 100;
    let meet = async |all: Arc<Barrier>| {
        block_in_place(|| all.wait());
    };
    serve(development(), Barrier::new(CALLS), meet).await.call_at_once(CALLS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_block_at_once_after_they_have_waited() {
    const CALLS: usize = 100;
    let meet = async |all: Arc<Barrier>| {
        yield_now().await;
        block_in_place(|| all.wait());
    };
    serve(development(), Barrier::new(CALLS), meet).await.call_at_once(CALLS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_answers_while_more_handlers_block_than_the_runtime_has_threads() {
    const CALLS: u32 = 600;
    const MOST_CALLS: u32 = 400;
    /// In this time, the other handlers would take the remaining threads.
    const GROWTH_TIME: Duration = Duration::from_millis(300);
    struct Steps {
        arrived: Semaphore,
        may_block: SetOnce<()>,
        may_end: std::sync::OnceLock<()>,
    }
    let block = async |steps: Arc<Arc<Steps>>| {
        // This keeps the polls of the method long.
        thread::sleep(Duration::from_millis(5));
        steps.arrived.add_permits(1);
        steps.may_block.wait().await;
        steps.arrived.add_permits(1);
        steps.may_end.wait();
    };
    let steps = Arc::new(Steps { arrived: Semaphore::new(0), may_block: SetOnce::new(), may_end: Default::default() });
    let served = serve(development(), Arc::clone(&steps), block).await;
    let bystander = common::raw_client(&served.server).await;
    let calls = tokio::spawn(try_join_all((0..CALLS).map(|_| served.client.run())));
    steps.arrived.acquire_many(CALLS).await.expect("never closed").forget();
    steps.may_block.set(()).expect("set once");
    steps.arrived.acquire_many(MOST_CALLS).await.expect("never closed").forget();
    tokio::time::sleep(GROWTH_TIME).await;
    let answer = bystander.call("unknown", "").await.expect_err("no such method");
    assert_eq!(answer.kind(), ErrorKind::UnknownMethod);
    steps.may_end.set(()).expect("set once");
    calls.await.expect("no panic").expect("all calls complete");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn method_with_a_stalled_database_leaves_threads_for_another_one() {
    const STALLED_CALLS: u32 = 500;
    const HEALTHY_CALLS: usize = 20;
    #[derive(Default)]
    struct Database {
        started: watch::Sender<u32>,
        blocked: watch::Sender<u32>,
        is_back: std::sync::OnceLock<()>,
    }
    // A handler blocks in its first poll, or in a later one.
    for (waits_first, blocked_min) in [(false, 224), (true, 404)] {
        let database = Arc::<Database>::default();
        let stalled = Arc::clone(&database);
        let report = move |_| {
            let database = Arc::clone(&stalled);
            async move {
                // This keeps the polls of the method long.
                thread::sleep(Duration::from_millis(5));
                database.started.send_modify(|started| *started += 1);
                if waits_first {
                    database.started.subscribe().wait_for(|started| *started == STALLED_CALLS).await.expect("open");
                    yield_now().await;
                }
                database.blocked.send_modify(|blocked| *blocked += 1);
                block_in_place(|| database.is_back.wait());
                Ok("")
            }
        };
        let all = Arc::new(Barrier::new(HEALTHY_CALLS));
        let checkout = move |_| {
            let all = Arc::clone(&all);
            async move { Ok(block_in_place(|| all.wait().is_leader().to_string())) }
        };
        let application = Application::with_workers(WORKERS);
        let server = Server::builder(development().build().expect("valid"));
        let server = application.start(server.register("report", report).register("checkout", checkout)).await;
        let client = common::raw_client(&server).await;
        let reports = try_join_all((0..STALLED_CALLS).map(|_| client.call("report", "")));
        let checkouts = async {
            database.blocked.subscribe().wait_for(|blocked| *blocked >= blocked_min).await.expect("open");
            let checkouts = try_join_all((0..HEALTHY_CALLS).map(|_| client.call("checkout", ""))).await;
            database.is_back.set(()).expect("set once");
            checkouts
        };
        let (reports, checkouts) = tokio::join!(reports, checkouts);
        checkouts.expect("all checkouts run at once");
        reports.expect("all reports complete");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_wait_while_they_hold_a_connection_of_a_synchronous_pool() {
    const QUERY: Duration = Duration::from_millis(5);
    let query = async |pool: Arc<Semaphore>| {
        let _connection = block_in_place(|| {
            thread::sleep(QUERY);
            Handle::current().block_on(pool.acquire())
        });
        tokio::time::sleep(QUERY).await;
    };
    serve(development(), Semaphore::new(2), query).await.call_at_once(50).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inline_handler_gets_a_lock_that_an_earlier_call_of_its_connection_holds() {
    #[derive(Default)]
    struct Shared {
        lock: Mutex<()>,
        is_wanted: Notify,
    }
    let lock = async |shared: Arc<Shared>| match shared.lock.try_lock() {
        Ok(_guard) => shared.is_wanted.notified().await,
        Err(_) => block_in_place(|| {
            shared.is_wanted.notify_one();
            drop(shared.lock.blocking_lock());
        }),
    };
    serve(development().__with_forced_inline_handlers(), Shared::default(), lock).await.call_at_once(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn switch_gives_every_handler_a_task() {
    const CALLS: usize = 500;
    let served = serve(development().with_inline_handlers(false), (), async |_| ()).await;
    let tasks = try_join_all((0..CALLS).map(|_| served.client.run())).await.expect("responses");
    assert_eq!(tasks.iter().collect::<HashSet<_>>().len(), CALLS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_can_block_although_its_local_caller_cannot() {
    let handler = Handler(Box::new(|| Box::pin(async { block_in_place(|| ()) })));
    let config = development().__with_forced_inline_handlers().build().expect("valid");
    let server = Server::builder(config).service(JobServer::new(handler)).start().await.expect("a free port");
    let call = JobClient::new(server.channel()).run();
    LocalSet::new().run_until(call).await.expect("no panic");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn burst_of_handlers_that_wait_and_then_compute_completes() {
    const COMPUTATION: Duration = Duration::from_millis(3);
    let compute = async |_| {
        yield_now().await;
        let start = std::time::Instant::now();
        while start.elapsed() < COMPUTATION {}
    };
    serve(development().__with_forced_inline_handlers(), (), compute).await.call_at_once(100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(linux), ignore = "needs idle cores without /proc; testing/portable runs it alone")]
async fn handlers_that_compute_do_not_count_as_blocked() {
    const CALLS: usize = 60;
    const COMPUTATION: Duration = Duration::from_millis(20);
    let counts = Arc::<[AtomicUsize; 2]>::default();
    let compute = async |counts: Arc<Arc<[AtomicUsize; 2]>>| {
        let [running, peak] = &**counts;
        peak.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        let start = cpu_time::ThreadTime::now();
        while start.elapsed() < COMPUTATION {}
        running.fetch_sub(1, Ordering::SeqCst);
    };
    serve(development(), Arc::clone(&counts), compute).await.call_at_once(CALLS).await;
    let peak = counts[1].load(Ordering::SeqCst);
    assert!(peak < CALLS / 2, "{peak} handlers have shared {WORKERS} workers");
}
