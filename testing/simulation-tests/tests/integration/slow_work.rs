//! Slots keep their capacity for calls and streams that need up to 80% of their timeout.
//!
//! Beyond that, often no waiting call can still finish. One of them starts anyway, because an estimate must not fail it.
//!
//! The calls wait in the queue of a client, a server or a cluster client, and 70% of the capacity must succeed. A seed
//! draws work of 60 to 80% of the timeout, and a load of 1.05 to 2. `.ci/release capacity` also runs a fixed grid with
//! more values of both.

use std::time::Duration;

use futures::future::join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{AnyChannel, ServerBuilder, prelude::*, stream};
use rpcnet_cluster::TestCluster;
use simulation_tests::seeds_or;
use tokio::time::sleep;

#[rpcnet::service]
trait Model {
    async fn answer(&self, work: Duration) {
        sleep(work).await;
    }

    async fn tokens(&self, work: Duration) -> impl Stream<Item = ()> {
        stream::iter(0..TOKENS).then(move |_| sleep(work / TOKENS))
    }

    async fn watch(&self) -> impl Stream<Item = ()> {
        stream::iter([()]).chain(stream::pending())
    }
}

impl Model for () {}

const TOKENS: u32 = 5;
const SLOTS: u32 = 4;
const TIMEOUT: Duration = Duration::from_secs(1);
const DURATION: Duration = Duration::from_secs(15);

/// The smallest share of the capacity, or of a lower load, that must succeed.
const SHARE_MIN: f64 = 0.7;

const QUEUES: [Queue; 3] = [Queue::Client, Queue::Server, Queue::Cluster];
const SHAPES: [Shape; 2] = [Shape::Unary, Shape::Stream];

/// The place in which the calls wait.
#[derive(Clone, Copy, Debug)]
enum Queue {
    Client,
    Server,
    Cluster,
}

#[derive(Clone, Copy, Debug)]
enum Shape {
    Unary,
    Stream,
    /// A stream that only its timeout ends. It succeeds with its first item.
    Watch,
}

/// Offers a multiple of the capacity. Returns the successes, as a part of the calls that fit.
async fn offer(client: &ModelClient<AnyChannel>, shape: Shape, work: Duration, load: f64) -> f64 {
    let capacity = f64::from(SLOTS) * DURATION.div_duration_f64(work);
    let offered = (capacity * load) as u32;
    let calls = (0..offered).map(|index| {
        let client = client.clone();
        tokio::spawn(async move {
            sleep(DURATION * index / offered).await;
            match shape {
                Shape::Unary => client.answer(work).await.is_ok(),
                Shape::Stream => match client.tokens(work).await {
                    Ok(tokens) => tokens.all(async |token| token.is_ok()).await,
                    Err(_) => false,
                },
                Shape::Watch => match client.watch().await {
                    Ok(items) => items.count().await > 1,
                    Err(_) => false,
                },
            }
        })
    });
    let successes = join_all(calls).await.into_iter().flatten().filter(|is_ok| *is_ok).count();
    successes as f64 / (capacity * load.min(1.0))
}

fn share_of_capacity(seed: u64, queue: Queue, shape: Shape, work: Duration, load: f64) -> f64 {
    let model = |server: ServerBuilder| server.service(ModelServer::new(())).slots(SLOTS as usize, ["Model"]);
    let (result, received) = std::sync::mpsc::channel();
    TestCluster::builder().with_seed(seed).with_workers(1, model).run(async move |cluster| {
        let node = cluster.node();
        let local = model(Server::builder(node.server_config().with_bind_addr("0.0.0.0:0").build()?)).start().await?;
        let channel = match queue {
            Queue::Client => {
                AnyChannel::new(Client::connect(node.addr_of("worker-1"), node.client_config().build()?).await?)
            }
            Queue::Server => AnyChannel::new(local.channel()),
            Queue::Cluster => AnyChannel::new(cluster.channel("role=worker")),
        };
        Ok(result.send(offer(&ModelClient::new(channel).with_timeout(TIMEOUT), shape, work, load).await)?)
    });
    received.recv().expect("a result")
}

/// Runs each queue and shape with these parts of the timeout, and these loads.
#[expect(clippy::print_stdout, reason = "`--nocapture` shows the figure of each cell")]
fn check(works: &[f64], loads: &[f64]) {
    let mut misses = Vec::new();
    for queue in QUEUES {
        for shape in SHAPES {
            for (&work, &load) in works.iter().flat_map(|work| loads.iter().map(move |load| (work, load))) {
                let share = share_of_capacity(1, queue, shape, TIMEOUT.mul_f64(work), load);
                let cell = format!("{queue:?}, {shape:?}, work {work}, load {load}: {share:.2}");
                println!("{cell}");
                misses.extend((share < SHARE_MIN).then_some(cell));
            }
        }
    }
    assert!(misses.is_empty(), "{misses:#?}");
}

#[test]
fn slots_keep_their_capacity_for_slow_calls_and_streams() {
    check(&[0.8], &[1.2]);
}

#[test]
fn streams_that_end_by_their_timeout_all_get_a_turn() {
    for queue in QUEUES {
        assert_eq!(share_of_capacity(1, queue, Shape::Watch, TIMEOUT, 1.5), 1.5, "{queue:?}");
    }
}

#[test]
fn slots_keep_their_capacity_for_random_slow_work() {
    for seed in seeds_or(0..4) {
        let random = &mut StdRng::seed_from_u64(seed);
        // Six consecutive seeds cover all pairs.
        let (queue, shape) = (QUEUES[(seed % 3) as usize], SHAPES[(seed % 2) as usize]);
        let (work, load): (f64, f64) = (random.random_range(0.6..0.8), random.random_range(1.05..2.0));
        let share = share_of_capacity(seed, queue, shape, TIMEOUT.mul_f64(work), load);
        assert!(
            share >= SHARE_MIN,
            "SIMULATION_SEED={seed}: {queue:?}, {shape:?}, work {work:.2}, load {load:.2}: {share:.2}"
        );
    }
}

#[test]
#[ignore = "takes a minute; `.ci/release capacity` runs it"]
fn slots_keep_their_capacity_on_all_routes_at_all_loads() {
    check(&[0.1, 0.3, 0.6, 0.8], &[0.9, 1.05, 1.3, 3.0]);
}
