//! A client that ends opens no further connection, although its task may see the end of the last one first.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Wake, Waker},
    time::Duration,
};

use futures::FutureExt as _;
use rpcnet::{Client, ClientConfig, Server, ServerConfig, Target};
use tokio::runtime::{Builder, Runtime};

use crate::common::carriers::streams::pipe;

/// Enough rounds to hit a race between threads.
const ROUNDS: usize = 100;
/// Longer than the first pause before a new attempt.
const PREEMPTION_TIME: Duration = Duration::from_secs(2);

/// Returns a target whose streams lead to `server`, and the number of attempts to connect.
fn counted(server: Server) -> (Target, Arc<AtomicUsize>) {
    let server = Arc::new(server);
    let attempts = Arc::<AtomicUsize>::default();
    let counter = Arc::clone(&attempts);
    let target = Target::from_streams("counted", move || {
        counter.fetch_add(1, Ordering::SeqCst);
        std::future::ready(pipe(&Arc::downgrade(&server)))
    });
    (target, attempts)
}

async fn start() -> Server {
    let config = ServerConfig::without_port().with_calls_to_clients(true).build().expect("valid");
    Server::builder(config).health("1").start().await.expect("started")
}

fn config() -> ClientConfig {
    ClientConfig::without_tls().build().expect("valid")
}

/// A waker that runs the client's tasks, as another thread does if the system suspends the one that wakes it.
struct Preemption {
    runtime: Runtime,
    count: AtomicUsize,
}

impl Wake for Preemption {
    fn wake(self: Arc<Self>) {
        self.runtime.block_on(async {
            tokio::time::pause();
            tokio::time::sleep(PREEMPTION_TIME).await;
        });
        self.count.fetch_add(1, Ordering::SeqCst);
    }
}

#[test]
fn dropped_client_does_not_reconnect() {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (target, attempts) = counted(runtime.block_on(start()));
    let client = runtime.block_on(Client::connect(target, config())).expect("a server");
    let mut connection = client.watch_connection();
    let mut changed = Box::pin(connection.changed());
    let preemption = Arc::new(Preemption { runtime, count: AtomicUsize::new(0) });
    let waker = Waker::from(Arc::clone(&preemption));
    assert!(changed.poll_unpin(&mut Context::from_waker(&waker)).is_pending());

    drop(client);
    assert_eq!(preemption.count.load(Ordering::SeqCst), 1);
    assert_eq!(attempts.load(Ordering::SeqCst), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn closed_client_does_not_reconnect() {
    let (target, attempts) = counted(start().await);
    for _ in 0..ROUNDS {
        Client::connect(target.clone(), config()).await.expect("a server").close().await;
    }
    assert_eq!(attempts.load(Ordering::SeqCst), ROUNDS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_of_a_stopped_server_does_not_reconnect() {
    let (target, attempts) = counted(start().await);
    for _ in 0..ROUNDS {
        let device = start().await;
        let client = device.connect(target.clone(), config()).await.expect("a server");
        let mut connection = client.watch_connection();
        device.shutdown_now().await;
        while connection.changed().await.is_some() {}
    }
    assert_eq!(attempts.load(Ordering::SeqCst), ROUNDS);
}

#[tokio::test]
async fn client_of_a_stopped_server_makes_no_first_attempt() {
    let (target, attempts) = counted(start().await);
    let device = start().await;
    device.shutdown_now().await;
    for _ in 0..ROUNDS {
        let client = device.monitor().start_client(target.clone(), config());
        assert!(!client.watch_connection().wait_until_connected().await);
    }
    assert_eq!(attempts.load(Ordering::SeqCst), 0);
}
