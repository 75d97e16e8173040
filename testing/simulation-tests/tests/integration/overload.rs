//! An overloaded server keeps succeeding, and recovers at once.
//!
//! The scenario offers 0.8 to 5 times the capacity for 15 timeouts, and then half of it. The bottleneck is a pool or a
//! link, which is called directly, by a cluster client, through a director, a chain or a gateway's channel. In the last
//! third of the overload, 70 to 90% of the capacity must succeed, and failures must end two timeouts after it.
//! Variations add patient calls, none of which may fail, or a dead backend. The client of a link has a limit of calls.
//! `.ci/release capacity` runs all combinations, and prints their figures.

use std::{
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use rpcnet::{
    AnyChannel, ServerBuilder,
    health::HealthClient,
    interceptors::{ConcurrencyLimit, Interceptor, RateLimit},
    prelude::*,
};
use rpcnet_cluster::TestCluster;
use simulation_tests::overload::{Bottleneck, Plan, Route, Variation, run};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

const ROUTES: [Route; 6] = [Route::Direct, Route::Cluster, Route::Director, Route::Chain, Route::Twice, Route::Gateway];
const LOADS: [f64; 4] = [0.8, 1.3, 2.0, 5.0];

/// Failures may last for this many timeouts after an overload.
const RECOVERY_MAX: f64 = 2.0;

/// Returns the smallest share of the capacity, or of a lower load, that must succeed.
fn bar(plan: Plan) -> f64 {
    match (plan.bottleneck, plan.route) {
        (Bottleneck::Uplink | Bottleneck::Downlink, _) | (_, Route::Twice) => 0.7,
        (Bottleneck::LearnedSlots, _) => 0.8,
        // The dead calls use slots too.
        _ if plan.variation == Variation::DeadBackend => 0.85,
        _ => 0.9,
    }
}

/// A gateway's channel has no link. Two calls in a row need fixed slots and a true deadline, as FAILURES.md states.
fn is_covered(plan: &Plan) -> bool {
    match plan.route {
        Route::Gateway => !plan.bottleneck.is_link(),
        Route::Twice => matches!(plan.bottleneck, Bottleneck::Slots | Bottleneck::SlowerQueries),
        _ => true,
    }
}

/// Runs a bottleneck with these routes and loads.
#[expect(clippy::print_stdout, reason = "`--nocapture` shows the figures of each plan")]
fn check(bottleneck: Bottleneck, variation: Variation, runs: impl IntoIterator<Item = (Route, f64)>) {
    let plans = runs.into_iter().map(|(route, load)| Plan { bottleneck, route, load, variation });
    let misses = plans.filter(is_covered).filter(|&plan| {
        let figures = run(plan);
        println!("{plan:?}: {figures:.2?}");
        figures.successes < bar(plan) * plan.load.min(1.0)
            || figures.recovery > RECOVERY_MAX
            || figures.patient_failures > 0
    });
    let misses = Vec::from_iter(misses);
    assert!(misses.is_empty(), "{misses:?}");
}

macro_rules! bottlenecks {
    ($($name:ident: $bottleneck:ident, $variation:ident, $runs:expr;)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn keeps_succeeding() {
                check(Bottleneck::$bottleneck, Variation::$variation, $runs);
            }

            #[test]
            #[ignore = "takes a minute; `.ci/release capacity` runs it"]
            fn keeps_succeeding_on_all_routes_at_all_loads() {
                let runs = ROUTES.into_iter().flat_map(|route| LOADS.map(|load| (route, load)));
                check(Bottleneck::$bottleneck, Variation::$variation, runs);
            }
        }
    )*};
}

bottlenecks! {
    pool_with_slots: Slots, None, [(Route::Gateway, 2.0), (Route::Twice, 2.0)];
    pool_with_slower_queries: SlowerQueries, None, [(Route::Director, 5.0)];
    pool_with_impatient_callers: ImpatientCallers, None, [(Route::Cluster, 1.3)];
    pool_with_learned_slots: LearnedSlots, None, [(Route::Direct, 2.0)];
    pool_with_mixed_timeouts: Slots, MixedTimeouts, [(Route::Direct, 1.3), (Route::Gateway, 2.0)];
    pool_with_mixed_patience: ImpatientCallers, MixedTimeouts, [(Route::Direct, 2.0)];
    pool_with_a_dead_backend: Slots, DeadBackend, [(Route::Cluster, 0.8)];
    uplink: Uplink, None, [(Route::Direct, 2.0)];
    downlink: Downlink, None, [(Route::Cluster, 2.0)];
}

#[rpcnet::service]
trait Shop {
    /// Needs a connection of the pool for 100 ms.
    async fn query(&self);
    async fn poll(&self);
    async fn version(&self) -> u32;
    async fn watch(&self) -> impl Stream<Item = u32>;
}

struct Database(Arc<Semaphore>);

impl Shop for Database {
    async fn query(&self) {
        let connection = Arc::clone(&self.0).acquire_owned().await;
        let query = tokio::spawn(async move {
            sleep(ms(100)).await;
            drop(connection);
        });
        query.await.expect("no panic");
    }

    async fn poll(&self) {
        std::future::pending().await
    }

    async fn version(&self) -> u32 {
        1
    }

    async fn watch(&self) -> impl Stream<Item = u32> {
        rpcnet::stream::iter([1])
    }
}

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Runs `test` with a server of a pool of ten connections, and a client with 1,000 permits.
fn with_shop<I: Interceptor>(
    prepare: fn(ServerBuilder) -> ServerBuilder<I>,
    test: impl AsyncFnOnce(&Server, Client) -> Result<(), Box<dyn Error>> + 'static,
) {
    TestCluster::builder().with_seed(1).run(async move |cluster| {
        let node = cluster.node();
        let config = node.server_config().with_max_unary_calls_per_connection(1000).build()?;
        let server = prepare(Server::builder(config)).health("1");
        let server = server.service(ShopServer::new(Database(Semaphore::new(10).into()))).start().await?;
        test(&server, Client::connect(node.addr_of(node.name()), node.client_config().build()?).await?).await
    });
}

#[rpcnet::service]
trait Device {
    /// Takes this long, and returns the number of commands that have started before it.
    async fn apply(&self, duration: Duration) -> usize;
}

impl Device for AtomicUsize {
    async fn apply(&self, duration: Duration) -> usize {
        let position = self.fetch_add(1, Ordering::Relaxed);
        sleep(duration).await;
        position
    }
}

#[test]
fn calls_keep_their_order_after_a_slow_one_in_every_queue_that_loses_none() {
    let device = |server: ServerBuilder| server.service(DeviceServer::new(AtomicUsize::new(0))).slots(1, ["Device"]);
    TestCluster::builder().with_seed(1).with_workers(1, device).run(async move |cluster| {
        let (node, workers) = (cluster.node(), cluster.channel("role=worker"));
        let builder = || node.server_config().with_bind_addr("0.0.0.0:0").build().map(Server::builder);
        let local = device(builder()?).start().await?;
        let director = builder()?.service(DeviceServer::forward(workers.clone())).start().await?;
        let direct = Client::connect(node.addr_of("worker-1"), node.client_config().build()?).await?;
        let [at_server, at_director] = [&local, &director].map(|server| AnyChannel::new(server.channel()));
        for channel in [at_server, AnyChannel::new(direct), AnyChannel::new(workers), at_director] {
            let (client, mut calls) = (DeviceClient::new(channel).with_timeout(ms(5000)), Vec::new());
            for duration in [30, 3000].into_iter().chain([10; 20]) {
                calls.push(tokio::spawn(client.apply(ms(duration))));
                sleep(ms(20)).await;
            }
            let order = try_join_all(calls).await?.into_iter().collect::<Result<Vec<_>, _>>()?;
            assert!(order.is_sorted(), "{order:?}");
        }
        Ok(())
    });
}

#[test]
fn backlog_of_one_method_delays_no_other_method_of_its_client() {
    with_shop(std::convert::identity, async |_, client| {
        let (shop, health) = (ShopClient::new(client.clone()), HealthClient::new(client));
        let backlog = tokio::spawn(join_all((0..2000).map(|_| shop.query())));
        sleep(ms(500)).await;
        let start = Instant::now();
        health.server_info().await?;
        for version in join_all((0..20).map(|_| shop.version())).await {
            version?;
        }
        assert!(start.elapsed() < ms(1000), "{:?}", start.elapsed());
        Ok(backlog.await?.into_iter().collect::<Result<(), _>>()?)
    });
}

#[test]
fn probes_pass_the_limits_of_a_server() {
    let limited = |server: ServerBuilder| {
        server.interceptor(ConcurrencyLimit::refuse_above(1)).interceptor(RateLimit::per_ip(1, 1))
    };
    with_shop(limited, async |_, client| {
        let (shop, health) = (ShopClient::new(client.clone()), HealthClient::new(client));
        tokio::spawn(shop.poll());
        sleep(ms(100)).await;
        shop.version().await.expect_err("both limits are reached");
        health.server_info().await?;
        Ok(health.ready().await.map(drop)?)
    });
}

#[test]
fn server_advises_slots_for_a_pool_and_not_for_long_polls() {
    with_shop(std::convert::identity, async |server, _| {
        let shop = ShopClient::new(server.channel()).with_timeout(ms(1000));
        for _ in 0..800 {
            tokio::spawn(shop.query());
            tokio::spawn(shop.poll());
            sleep(ms(5)).await;
        }
        let advised = || server.monitor().methods().into_iter().filter(|it| it.needs_slots).map(|it| it.name);
        assert_eq!(Vec::from_iter(advised()), ["Shop.query"]);
        Ok(())
    });
}

#[test]
fn learned_slots_hold_back_neither_long_polls_nor_a_batch() {
    with_shop(
        |server| server.learned_slots(["Shop"]),
        async |server, _| {
            let shop = ShopClient::new(server.channel());
            for _ in 0..3 {
                join_all((0..50).map(|_| shop.with_timeout(ms(1000)).poll())).await;
            }
            let start = Instant::now();
            join_all((0..100).map(|_| shop.query())).await.into_iter().collect::<Result<(), _>>()?;
            assert!(start.elapsed() < ms(1100), "{:?}", start.elapsed());
            Ok(())
        },
    );
}

#[test]
fn learned_slots_need_unary_methods_without_other_slots() {
    TestCluster::builder().run(async |cluster| {
        for (name, problem) in [("Shop.watch", "only unary calls"), ("Shop.query", "two pools"), ("Shp", "has no")] {
            let server = Server::builder(cluster.node().server_config().build()?);
            let server = server.service(ShopServer::new(Database(Semaphore::new(1).into())));
            let error = server.slots(1, ["Shop.query"]).learned_slots([name]).start().await.expect_err("invalid");
            assert!(error.to_string().contains(problem), "{error}");
        }
        Ok(())
    });
}
