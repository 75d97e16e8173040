//! The queue obeys the strategy. `--nocapture` prints the figures for sessions.

use futures::future::{join_all, try_join_all};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{Batcher, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, TestCluster,
    balance::{Balancer, Candidates, PickRequest, Worker},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{ModelClient, STUCK_AFTER, caller, ideal_queue::show, millis, source, workers};

const WORKERS: usize = 4;
const SESSIONS: usize = 200;
const MEAN_MS: f64 = 280.0;

#[rpcnet::service]
trait Batched {
    async fn work(&self, ms: u64) -> Result<u64, String>;
}

impl Batched for Batcher<u64, u64> {
    async fn work(&self, ms: u64) -> Result<u64, String> {
        self.call(ms).await
    }
}

async fn callers(cluster: &TestCluster, count: usize) -> Vec<ClusterChannel> {
    join_all((0..count).map(|_| caller(cluster, WORKERS, cluster.node().client_config()))).await
}

fn session(channel: &ClusterChannel, number: usize) -> ModelClient<ClusterChannel> {
    ModelClient::new(channel.with_affinity(number.to_string()))
}

/// Returns the worker of each session.
async fn homes(channel: &ClusterChannel, sessions: usize) -> Vec<String> {
    let mut homes = Vec::new();
    for number in 0..sessions {
        homes.push(session(channel, number).work(0, 0).await.expect("an idle worker"));
    }
    homes
}

/// One call in ten takes five times as long as the others.
fn duration(random: &mut StdRng) -> u64 {
    if random.random_bool(0.1) { 1000 } else { random.random_range(100..300) }
}

#[test]
fn stuck_batch_keeps_new_calls_at_their_caller() {
    let builder = TestCluster::builder().with_node("w0", async |node| {
        let batcher = Batcher::<u64, u64>::new(4, async |durations: Vec<u64>| {
            sleep(millis(durations[0])).await;
            Ok(durations)
        });
        let config = node.server_config().with_stuck_after(STUCK_AFTER).build()?;
        let server = Server::builder(config).service(BatchedServer::new(batcher));
        node.serve(&server.slots(4, ["Batched"]).start().await?).await
    });
    builder.run(async |cluster| {
        let client = BatchedClient::new(caller(&cluster, 1, cluster.node().client_config()).await);
        let hasty = client.clone().with_timeout(millis(1000));
        hasty.work(20_000).await.expect_err("too slow");
        sleep(millis(7000)).await;
        assert!(matches!(hasty.work(0).await, Err(CallError::Rpc(error)) if error.executed() == rpcnet::Executed::No));
        assert_eq!(client.work(0).await?, 0);
        Ok(())
    });
}

#[test]
fn session_leaves_a_stuck_worker_at_once_and_returns_when_it_recovers() {
    workers(WORKERS, 1).0.run(async |cluster| {
        let client = session(&callers(&cluster, 1).await[0], 0);
        let home = client.work(0, 2000).await?;
        client.clone().with_timeout(millis(5000)).detached(0, 20_000).await.expect_err("too slow");
        sleep(millis(7000)).await;
        let start = Instant::now();
        assert_ne!(client.work(0, 0).await?, home);
        assert!(start.elapsed() < millis(100), "{:?}", start.elapsed());
        sleep(millis(9000)).await;
        assert_eq!(client.work(0, 0).await?, home);
        Ok(())
    });
}

#[test]
fn most_calls_reach_their_session_at_70_percent_load() {
    const CALLS: usize = 400;
    for (slots, caller_count) in [(1, 1), (4, 3)] {
        workers(WORKERS, slots).0.run(async move |cluster| {
            let channels = callers(&cluster, caller_count).await;
            let homes = homes(&channels[0], SESSIONS).await;
            let mut random = StdRng::seed_from_u64(1);
            let mut arrival = Instant::now();
            let mean_gap = millis(MEAN_MS as u64).div_f64(0.7 * (WORKERS * slots) as f64);
            let calls = (0..CALLS).map(|index| {
                arrival += mean_gap.mul_f64(-(1.0 - random.random::<f64>()).ln());
                let number = random.random_range(0..SESSIONS);
                let call = session(&channels[index % caller_count], number).work(0, duration(&mut random));
                let home = &homes[number];
                async move {
                    sleep_until(arrival).await;
                    call.await.map(|worker| worker == *home)
                }
            });
            let hits = try_join_all(calls).await?.into_iter().filter(|is_home| *is_home).count();
            let share = hits as f64 / CALLS as f64;
            show(&format!("70% load, {slots} slots, {caller_count} callers: {share:.3} reach their worker"));
            assert!(share >= 0.85, "{share}");
            Ok(())
        });
    }
}

#[test]
fn sessions_keep_the_throughput_at_full_load() {
    const SLOTS: usize = 2;
    workers(WORKERS, SLOTS).0.run(async |cluster| {
        let channel = callers(&cluster, 1).await.remove(0);
        // Each slot has two callers, which make one call after the other.
        let completed = async |client_of: &dyn Fn(usize) -> ModelClient<ClusterChannel>| {
            let mut random = StdRng::seed_from_u64(1);
            let call = || client_of(random.random_range(0..SESSIONS)).work(0, duration(&mut random));
            let results = futures::stream::repeat_with(call).buffer_unordered(2 * WORKERS * SLOTS);
            results.take_until(sleep(millis(15_000))).map(|result| result.expect("a slot")).count().await
        };
        let without_sessions = completed(&|_| ModelClient::new(channel.clone())).await;
        let ratio = completed(&|number| session(&channel, number)).await as f64 / without_sessions as f64;
        show(&format!("full load: {ratio:.3} of the throughput without sessions"));
        assert!(ratio >= 0.9, "{ratio}");
        Ok(())
    });
}

#[test]
fn session_waits_for_an_idle_slot_of_another_caller() {
    workers(WORKERS, 1).0.run(async |cluster| {
        let channels = callers(&cluster, 2).await;
        let homes = homes(&channels[0], 7).await;
        for call in 0..28 {
            let number = call % homes.len();
            assert_eq!(session(&channels[call % 2], number).work(0, 0).await?, homes[number]);
        }
        Ok(())
    });
}

#[test]
fn session_leaves_a_worker_that_stays_busy() {
    workers(WORKERS, 1).0.run(async |cluster| {
        let client = session(&callers(&cluster, 1).await[0], 0);
        let home = client.work(0, 100).await?;
        let _endless = client.tokens(0, 60_000).await?;
        let start = Instant::now();
        assert_ne!(client.work(0, 100).await?, home);
        assert!(start.elapsed() < millis(1000));
        // A short timeout shortens the wait.
        assert_ne!(client.with_timeout(millis(200)).work(0, 100).await?, home);
        Ok(())
    });
}

/// Permits only the workers with these addresses.
#[derive(Debug)]
struct Only(Vec<std::net::SocketAddr>);

impl Balancer for Only {
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Worker> {
        candidates.eligible(request).find(|worker| self.0.contains(&worker.addr()))
    }
}

#[test]
fn waiting_calls_use_exactly_the_workers_that_their_balancer_permits() {
    let (builder, log) = workers(WORKERS, 1);
    builder.run(async move |cluster| {
        let known = watch::Sender::new(2);
        let config = cluster.node().client_config().build()?;
        let channel = ClusterClient::new(source(&cluster, WORKERS, &known), config).channel("");
        channel.wait_for_workers(2).await?;
        let permitted = ["w0", "w3"];
        let client =
            ModelClient::new(channel.with_strategy(Only(permitted.map(|it| cluster.node().addr_of(it)).into())));
        let calls = try_join_all((0..18).map(async |id| match id % 3 {
            0 => client.work(id, 100).await,
            1 => client.upload(id, stream::iter([100])).await,
            _ => client.tokens(id, 100).await?.next().await.expect("an item"),
        }));
        let join_later = async {
            sleep(millis(250)).await;
            known.send_replace(WORKERS);
        };
        tokio::join!(calls, join_later).0?;
        let used: std::collections::BTreeSet<_> = log.0.lock().iter().map(|(_, worker)| worker.clone()).collect();
        assert!(used.iter().eq(permitted), "{used:?}");
        Ok(())
    });
}
