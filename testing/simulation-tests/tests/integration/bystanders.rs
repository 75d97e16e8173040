//! A burst, or the calls of one caller, leave no trace in the calls of others.

use std::{error::Error, time::Duration};

use futures::future::join_all;
use rpcnet::{Batcher, ErrorClass, HandlerError, interceptors::ConcurrencyLimit, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, TestCluster};
use tokio::{sync::Mutex, time::sleep};

#[rpcnet::service]
trait Shop {
    /// Needs the worker's only core for 100 ms.
    async fn render(&self);
    async fn wait(&self, duration: Duration);
    async fn import_bad_file(&self) -> Result<(), HandlerError>;
}

#[derive(Default)]
struct Worker {
    core: Mutex<()>,
}

impl Shop for Worker {
    async fn render(&self) {
        let _core = self.core.lock().await;
        sleep(ms(100)).await;
    }

    async fn wait(&self, duration: Duration) {
        sleep(duration).await;
    }

    async fn import_bad_file(&self) -> Result<(), HandlerError> {
        Err(HandlerError::new(ErrorClass::Internal, "invalid digit"))
    }
}

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Checks that four workers at 70% of their capacity answer all calls within a second, whatever `user` does.
fn check_others_succeed(user: impl AsyncFnOnce(ClusterChannel) + 'static) {
    let workers = TestCluster::builder().with_workers(4, |server| server.service(ShopServer::new(Worker::default())));
    workers.with_seed(1).run(async move |cluster| {
        let channel = cluster.channel("role=worker");
        let others = ShopClient::new(channel.clone()).with_timeout(ms(1000));
        let render = async |turn| {
            sleep(turn * ms(36)).await;
            others.render().await
        };
        let user = async {
            sleep(ms(1000)).await;
            user(channel).await;
        };
        let (results, ()) = tokio::join!(join_all((0..300).map(render)), user);
        assert_eq!(results.iter().filter(|result| result.is_err()).count(), 0);
        Ok(())
    });
}

#[test]
fn bad_data_of_one_session_fails_no_other_call() {
    check_others_succeed(async |channel| {
        let user = ShopClient::new(channel.with_affinity("ann"));
        for _ in 0..10 {
            user.import_bad_file().await.expect_err("a bad file");
        }
    });
}

#[test]
fn lasting_bad_data_of_one_session_fails_no_other_call() {
    check_others_succeed(async |channel| {
        let user = ShopClient::new(channel.with_affinity("ann"));
        for _ in 0..100 {
            user.import_bad_file().await.expect_err("a bad file");
            sleep(ms(50)).await;
        }
    });
}

#[test]
fn short_timeouts_of_one_session_fail_no_other_call() {
    check_others_succeed(async |channel| {
        let user = ShopClient::new(channel.with_affinity("ann")).with_timeout(ms(20));
        for _ in 0..10 {
            user.wait(ms(100)).await.expect_err("too little time");
        }
    });
}

#[test]
fn long_poll_leaves_no_worker_idle() {
    let workers = TestCluster::builder().with_workers(2, |server| server.service(ShopServer::new(Worker::default())));
    workers.with_seed(1).run(async |cluster| {
        let client = ShopClient::new(cluster.channel("role=worker"));
        client.render().await?;
        tokio::spawn(client.with_timeout(ms(100_000)).wait(ms(90_000)));
        sleep(ms(30_000)).await;
        // One worker would need 1.2 s for these calls.
        let results = join_all((0..12).map(|_| client.with_timeout(ms(1000)).render())).await;
        Ok(results.into_iter().collect::<Result<(), _>>()?)
    });
}

#[test]
fn idle_workers_get_all_calls_a_second_after_a_burst() {
    let workers = || {
        TestCluster::builder().with_workers(2, |server| {
            server.interceptor(ConcurrencyLimit::refuse_above(50)).service(ShopServer::new(Worker::default()))
        })
    };
    for sheds in [false, true] {
        workers().run(async move |cluster| {
            let client = ClusterClient::builder(cluster.membership().clone(), cluster.node().client_config().build()?);
            let channel = if sheds { client.with_load_shedding(true) } else { client }.start().channel("role=worker");
            channel.wait_for_workers(2).await?;
            let client = ShopClient::new(channel);
            let burst = join_all((0..1000).map(|_| client.wait(ms(20)))).await;
            assert!(burst.iter().any(Result::is_err));
            sleep(ms(1000)).await;
            for _ in 0..50 {
                client.wait(ms(20)).await?;
            }
            Ok(())
        });
    }
}

#[rpcnet::service]
trait Painter {
    async fn paint(&self) -> Result<(), String>;
}

impl Painter for Batcher<(), ()> {
    async fn paint(&self) -> Result<(), String> {
        self.call(()).await
    }
}

/// Returns whether a server stays ready during a batch of `duration`, whose callers have these `timeouts`.
fn stays_ready(duration: Duration, timeouts: &'static [u64]) -> bool {
    let (report, reported) = std::sync::mpsc::channel();
    TestCluster::builder().run(async move |cluster| -> Result<(), Box<dyn Error>> {
        let batcher = Batcher::new(timeouts.len(), move |inputs| async move {
            sleep(duration).await;
            Ok(inputs)
        });
        let config = cluster.node().server_config().with_bind_addr(([0, 0, 0, 0], 9000)).build()?;
        let painter = PainterServer::new(batcher.with_delay(ms(500)));
        let server = Server::builder(config).service(painter).slots(8, ["Painter"]).start().await?;
        for &seconds in timeouts {
            tokio::spawn(PainterClient::new(server.channel()).with_timeout(Duration::from_secs(seconds)).paint());
        }
        sleep(duration - ms(1)).await;
        Ok(report.send(server.readiness().is_ok())?)
    });
    reported.recv().expect("a result")
}

#[test]
fn timeout_of_a_caller_does_not_make_a_server_unready() {
    assert!(stays_ready(ms(25_000), &[1]), "the batch is shorter than the server's limit");
    assert!(stays_ready(ms(40_000), &[1, 60]), "a caller waits for the batch");
    assert!(!stays_ready(ms(40_000), &[1, 2]));
}
