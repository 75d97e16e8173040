//! Requests that crash each worker that runs them, and subscriptions that lose workers for other reasons.

use std::{error::Error, future::pending, time::Duration};

use futures::{TryStreamExt, future::join_all};
use rpcnet::{prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ClusterClient, LoadBalancingStrategy, StaticWorkers, TestCluster, TestNode};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::{sleep, timeout},
};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const SECOND: Duration = Duration::from_secs(1);
const WORKERS: [&str; 6] = ["w0", "w1", "w2", "w3", "w4", "w5"];

/// The workers themselves, two directors, and a director in front of those.
const ENTRANCES: [&[&str]; 3] = [&WORKERS, &["a", "b"], &["outer"]];

#[rpcnet::service]
trait Model {
    #[rpc(idempotent)]
    async fn unary(&self, is_poison: bool) -> Result<(), String>;
    async fn once(&self) -> Result<(), String>;
    /// Crashes after `items` in each call, or before the stream starts.
    #[rpc(resume = from)]
    async fn items(&self, items: Option<u32>, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    /// Sends no item. Crashes after `life`, if that is given.
    #[rpc(resume = from)]
    async fn quiet(&self, life: Option<Duration>, from: u32)
    -> Result<impl Stream<Item = Result<u32, String>>, String>;
    /// Sends an item after some seconds, and then crashes.
    #[rpc(resume = from)]
    async fn late_item(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    /// Sends one item in each call. A resumption tells the test its worker, and takes some seconds to start.
    #[rpc(resume = from)]
    async fn watch(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct Worker {
    name: &'static str,
    crashes: UnboundedSender<&'static str>,
}

impl Worker {
    /// Asks the test to end this worker.
    async fn crash<T>(&self) -> T {
        sleep(SECOND / 10).await;
        self.crashes.send(self.name).expect("the test runs");
        pending().await
    }
}

impl Model for Worker {
    async fn unary(&self, is_poison: bool) -> Result<(), String> {
        if is_poison { self.crash().await } else { Ok(()) }
    }

    async fn once(&self) -> Result<(), String> {
        self.crash().await
    }

    async fn items(&self, items: Option<u32>, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        let Some(items) = items else { return Err(self.crash().await) };
        Ok(stream::iter(from..from + items).map(Ok).chain(stream::once(self.crash())))
    }

    async fn quiet(&self, life: Option<Duration>, _: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(stream::once(async move {
            let Some(life) = life else { return pending().await };
            sleep(life).await;
            self.crash().await
        }))
    }

    async fn late_item(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        let item = async move {
            sleep(3 * SECOND).await;
            Ok(from)
        };
        Ok(stream::once(item).chain(stream::once(self.crash())))
    }

    async fn watch(&self, from: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        if from > 0 {
            self.crashes.send(self.name).expect("the test runs");
            sleep(5 * SECOND).await;
        }
        Ok(stream::iter([Ok(from)]).chain(stream::pending()))
    }
}

fn channel(node: &TestNode, hosts: &[&str]) -> Outcome<ClusterChannel> {
    let source = StaticWorkers::from_targets(hosts.iter().map(|host| node.addr_of(host).to_string()));
    let client = ClusterClient::builder(source, node.client_config().with_wait_for_ready(true).build()?);
    let client = client.with_hedging(true).with_max_hedge_ratio(1.0);
    Ok(client.with_strategy(LoadBalancingStrategy::RoundRobin).start().channel(""))
}

struct Fleet {
    cluster: TestCluster,
    crashes: UnboundedReceiver<&'static str>,
}

impl Fleet {
    /// Kills the workers that `call` crashes. Returns their number, and the error of the call.
    async fn losses(&mut self, call: impl Future<Output = Result<(), CallError<String>>>) -> (usize, String) {
        let mut lost = 0;
        let kill = async {
            while let Some(worker) = self.crashes.recv().await {
                lost += 1;
                self.cluster.kill(worker).await;
            }
        };
        let end = async {
            let error = call.await.expect_err("a failure");
            // Further attempts would crash their workers in this time.
            sleep(SECOND).await;
            error.to_string()
        };
        let error = tokio::select! {
            error = end => error,
            () = kill => panic!("all workers have ended"),
        };
        (lost, error)
    }
}

#[expect(clippy::print_stdout, reason = "a failed test shows which variant it has run")]
fn run(entrance: &'static [&str], test: impl AsyncFnOnce(Fleet, ModelClient<ClusterChannel>) -> Outcome + 'static) {
    println!("{entrance:?}");
    let (sender, crashes) = unbounded_channel();
    let mut cluster = TestCluster::builder();
    for name in WORKERS {
        let crashes = sender.clone();
        cluster = cluster.with_node(name, async move |node| {
            // The simulated network reports no closed ports, so only this timeout ends the connections after a crash.
            let config = node.server_config().with_silence_timeout(2 * SECOND).build()?;
            let worker = ModelServer::new(Worker { name, crashes: crashes.clone() });
            node.serve(&Server::builder(config).service(worker).start().await?).await
        });
    }
    for (name, hosts) in [("a", ENTRANCES[0]), ("b", ENTRANCES[0]), ("outer", ENTRANCES[1])] {
        if entrance != WORKERS {
            cluster = cluster.with_node(name, async move |node| {
                let director = ModelServer::forward(channel(&node, hosts)?);
                node.serve(&Server::builder(node.server_config().build()?).service(director).start().await?).await
            });
        }
    }
    cluster.run(async move |cluster| {
        let model = ModelClient::new(channel(cluster.node(), entrance)?);
        sleep(SECOND).await;
        test(Fleet { cluster, crashes }, model).await
    });
}

async fn read(model: &ModelClient<ClusterChannel>, items: Option<u32>) -> Result<(), CallError<String>> {
    model.items(items, 0).await?.try_collect::<Vec<_>>().await.map(drop)
}

fn check_abandoned((lost, error): (usize, String)) {
    assert!((2..=3).contains(&lost), "{lost} workers were lost: {error}");
    assert!(error.contains("keeps losing its server"), "{error}");
}

#[test]
fn hedged_call_costs_at_most_three_workers() {
    for entrance in ENTRANCES {
        run(entrance, async |mut fleet, model| {
            // Hedging needs the usual latency.
            for result in join_all((0..300).map(|_| model.unary(false))).await {
                result?;
            }
            sleep(SECOND).await;
            check_abandoned(fleet.losses(model.unary(true)).await);
            Ok(model.unary(false).await?)
        });
    }
}

#[test]
fn call_that_is_not_idempotent_costs_one_worker() {
    run(&["outer"], async |mut fleet, model| {
        assert_eq!(fleet.losses(model.once()).await.0, 1);
        Ok(())
    });
}

#[test]
fn stream_costs_at_most_three_workers() {
    for entrance in ENTRANCES {
        for items in [None, Some(3)] {
            run(entrance, async move |mut fleet, model| {
                check_abandoned(fleet.losses(read(&model.with_timeout(30 * SECOND), items)).await);
                Ok(())
            });
        }
    }
}

#[test]
fn stream_that_crashes_its_worker_late_costs_at_most_three_workers() {
    for life in [3 * SECOND, 15 * SECOND] {
        run(&WORKERS, async move |mut fleet, model| {
            let read = async { model.quiet(Some(life), 0).await?.try_next().await.map(drop) };
            check_abandoned(fleet.losses(read).await);
            Ok(())
        });
    }
}

#[test]
fn stream_that_crashes_its_worker_after_a_late_item_costs_at_most_three_workers() {
    run(&WORKERS, async |mut fleet, model| {
        let read = async { model.late_item(0).await?.try_collect::<Vec<_>>().await.map(drop) };
        check_abandoned(fleet.losses(read).await);
        Ok(())
    });
}

#[test]
fn quiet_streams_outlast_rolling_kills() {
    const FEW: &[&str] = &["w0", "w1", "w2"];
    for (entrance, interval) in [(FEW, 3 * SECOND), (FEW, 8 * SECOND), (&["a"], 4 * SECOND)] {
        run(entrance, async move |fleet, model| {
            let mut streams = futures::stream::SelectAll::new();
            for _ in 0..60 {
                streams.push(model.quiet(None, 0).await?);
            }
            let workers = if entrance == FEW { FEW } else { &WORKERS };
            let kills = async {
                for worker in workers.repeat(2) {
                    sleep(interval - SECOND).await;
                    fleet.cluster.kill(worker).await;
                    sleep(SECOND).await;
                    fleet.cluster.restart(worker).await;
                }
                sleep(30 * SECOND).await;
            };
            tokio::select! {
                end = streams.next() => panic!("a stream has ended: {end:?}"),
                () = kills => Ok(()),
            }
        });
    }
}

/// Checks that a stream with `items` in each call continues after `fault` has hit three workers in a row.
fn check_survival(items: u32, fault: impl AsyncFn(&TestCluster, &str) + 'static) {
    run(&WORKERS, async move |mut fleet, model| {
        let faults = async {
            for _ in 0..3 {
                fault(&fleet.cluster, fleet.crashes.recv().await.expect("a worker")).await;
            }
            timeout(30 * SECOND, fleet.crashes.recv()).await.map(drop)
        };
        tokio::select! {
            result = read(&model, Some(items)) => panic!("the stream has ended: {result:?}"),
            result = faults => Ok(result?),
        }
    });
}

#[test]
fn stream_with_progress_outlasts_crashes() {
    check_survival(16, async |cluster, worker| cluster.kill(worker).await);
}

#[test]
fn quiet_stream_outlasts_drains() {
    check_survival(0, async |cluster, worker| cluster.drain(worker).await);
}

#[test]
fn quiet_stream_outlasts_outages() {
    check_survival(0, async |cluster, _| {
        cluster.partition(&WORKERS).await;
        sleep(4 * SECOND).await;
        cluster.heal().await;
    });
}

#[test]
fn quiet_stream_outlasts_crashes_that_are_far_apart() {
    check_survival(0, async |cluster, worker| {
        sleep(30 * SECOND).await;
        cluster.kill(worker).await;
    });
}

#[test]
fn stream_outlasts_an_outage_while_it_resumes_at_a_director() {
    run(&["a"], async |mut fleet, model| {
        for worker in &WORKERS[2..] {
            fleet.cluster.drain(worker).await;
        }
        let mut items = model.watch(0).await?;
        assert_eq!(items.try_next().await?, Some(0));
        let faults = async {
            // The new director cannot tell the resumption from a first call.
            fleet.cluster.restart("a").await;
            for _ in 0..2 {
                fleet.cluster.kill(fleet.crashes.recv().await.expect("a worker")).await;
            }
            sleep(10 * SECOND).await;
            fleet.cluster.restart(WORKERS[0]).await;
        };
        let (item, ()) = tokio::join!(items.try_next(), faults);
        assert_eq!(item?, Some(1));
        Ok(())
    });
}
