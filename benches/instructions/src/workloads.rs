//! The measured workloads: calls over a simulated network, and load-balancing decisions.
//!
//! Client and server run on one thread and in virtual time. Timers, batches and packets therefore do not depend on the
//! speed or the load of the machine.

use std::{error::Error, hint::black_box, net::SocketAddr, time::Duration};

use bytes::Bytes;
use rpcnet::{AnyChannel, Channel, Client, ClientConfig, Identity, Server, ServerConfig, prelude::*, stream};
use rpcnet_cluster::{
    __internal::{CallOutcome, CandidateOptions, WorkerTracker, membership::Time},
    ClusterClient, LoadBalancingStrategy, StaticWorkers, WorkerInfo,
    balance::{Candidates, PickRequest},
};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

/// A measured workload.
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    /// The number of calls, items or picks in the measured part.
    pub(crate) operations: u64,
}

/// The workloads in the order in which [`run`] executes them.
pub(crate) const WORKLOADS: [Workload; 7] = [
    Workload { name: "unary call", operations: 6_400 },
    Workload { name: "unary call, one at a time", operations: 500 },
    Workload { name: "100 orders", operations: 200 },
    Workload { name: "stream item", operations: 50_000 },
    Workload { name: "cluster call", operations: 6_400 },
    Workload { name: "erased call", operations: 6_400 },
    Workload { name: "pick", operations: 20_000 },
];

/// Executes all workloads. Calls [`boundary`] before and after the measured part of each.
pub(crate) fn run() -> Result<(), Box<dyn Error>> {
    let mut simulation = turmoil::Builder::new()
        .rng_seed(0)
        .simulation_duration(Duration::from_secs(100))
        .tick_duration(LATENCY)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(65_536)
        .build();
    let identity = Identity::self_signed([SERVER])?;
    let trusting = ClientConfig::trusting(&identity);
    simulation.host(SERVER, move || serve(identity.clone()));
    simulation.client("client", async move {
        let config = trusting.with_simulated_network().with_server_name(SERVER).build()?;
        let client = Client::connect((SERVER, PORT), config.clone()).await?;
        let [calls, single_calls, lists, items, cluster_calls, erased_calls, _] =
            WORKLOADS.map(|workload| workload.operations);
        measure(calls, async |count| make_calls(&client, IN_FLIGHT, count).await).await;
        measure(single_calls, async |count| make_calls(&client, 1, count).await).await;
        measure(lists, async |count| echo_orders(&client, count).await).await;
        measure(items, async |count| receive_items(&client, count).await).await;

        let workers: StaticWorkers = [SocketAddr::from((turmoil::lookup(SERVER), PORT))].into_iter().collect();
        let cluster = ClusterClient::new(workers, config).channel("");
        cluster.ready().await?;
        measure(cluster_calls, async |count| make_calls(&cluster, IN_FLIGHT, count).await).await;

        let erased = AnyChannel::new(client);
        measure(erased_calls, async |count| make_calls(&erased, IN_FLIGHT, count).await).await;
        Ok(())
    });
    simulation.run()?;
    make_picks();
    Ok(())
}

/// Marks the boundary between two parts of a run. Callgrind writes its counts and resets them to zero whenever this
/// function is called.
#[inline(never)]
pub(crate) fn boundary() {
    black_box(());
}

/// The message used by unary calls and streams.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Message {
    id: u64,
    payload: Bytes,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Order {
    order_id: u64,
    customer_id: u64,
    product_id: u32,
    quantity: u32,
    created_at_ms: i64,
    unit_price: f64,
    discount: f64,
    is_paid: bool,
    sku: String,
    note: Option<String>,
}

#[rpcnet::service]
trait Echo {
    async fn echo(&self, message: Message) -> Result<Message, String>;
    async fn orders(&self, orders: Vec<Order>) -> Result<Vec<Order>, String>;
    async fn items(&self, count: u64) -> Result<impl Stream<Item = Result<Message, String>>, String>;
}

struct MyEcho;

impl Echo for MyEcho {
    async fn echo(&self, message: Message) -> Result<Message, String> {
        Ok(message)
    }

    async fn orders(&self, orders: Vec<Order>) -> Result<Vec<Order>, String> {
        Ok(orders)
    }

    async fn items(&self, count: u64) -> Result<impl Stream<Item = Result<Message, String>>, String> {
        Ok(stream::iter((0..count).map(|id| Ok(message(id)))))
    }
}

fn message(id: u64) -> Message {
    Message { id, payload: Bytes::from_static(&[7; 64]) }
}

async fn serve(identity: Identity) -> Result<(), Box<dyn Error>> {
    let config = ServerConfig::builder()
        .with_simulated_network()
        .with_bind_addr(([0, 0, 0, 0], PORT))
        .with_identity(identity)
        .build()?;
    let _server = Server::builder(config).service(EchoServer::new(MyEcho)).start().await?;
    std::future::pending().await
}

/// Executes a quarter of the operations as a warm-up, and then all of them for the measurement.
async fn measure(operations: u64, work: impl AsyncFn(u64)) {
    work(operations / 4).await;
    boundary();
    work(operations).await;
    boundary();
}

async fn make_calls<C: Channel + Clone>(channel: &C, in_flight: u64, calls: u64) {
    let mut callers = JoinSet::new();
    for _ in 0..in_flight {
        let client = EchoClient::new(channel.clone());
        callers.spawn(async move {
            for id in 0..calls / in_flight {
                let response = client.echo(message(id)).await;
                assert!(response.is_ok_and(|message| message.id == id));
            }
        });
    }
    callers.join_all().await;
}

async fn echo_orders(client: &Client, calls: u64) {
    const IN_FLIGHT: u64 = 8;
    let order = |index: u32| Order {
        order_id: 7_000_000 + u64::from(index),
        customer_id: 1_999 * u64::from(index),
        product_id: 47 * index,
        quantity: 1 + index % 20,
        created_at_ms: 1_790_000_000_000 + i64::from(index),
        unit_price: f64::from(index) + 0.99,
        discount: 0.05,
        is_paid: !index.is_multiple_of(3),
        sku: format!("SKU-{index:06}"),
        note: index.is_multiple_of(4).then(|| "leave at the door".to_owned()),
    };
    let mut callers = JoinSet::new();
    for _ in 0..IN_FLIGHT {
        let (client, mut orders) = (EchoClient::new(client.clone()), (0..100).map(order).collect::<Vec<_>>());
        callers.spawn(async move {
            for _ in 0..calls / IN_FLIGHT {
                orders = client.orders(orders).await.expect("the server returns the orders");
            }
            assert_eq!(orders.len(), 100);
        });
    }
    callers.join_all().await;
}

async fn receive_items(client: &Client, count: u64) {
    let items = EchoClient::new(client.clone()).items(count).await;
    let received = items.expect("the server returns a stream").filter(|item| std::future::ready(item.is_ok()));
    assert_eq!(received.count().await as u64, count);
}

/// Picks among 8 workers with the default strategy, which compares all of them.
fn make_picks() {
    let info = |index| WorkerInfo::at(SocketAddr::from(([10, 0, 0, index], PORT)));
    let workers = WorkerTracker::new(1).set_workers(Time::ZERO, (0..8).map(info));
    for (index, worker) in workers.iter().enumerate() {
        let took = Duration::from_micros(1_000 + index as u64);
        worker.begin_timed_call(Time::ZERO).end(Time::ZERO + took, CallOutcome::Success);
    }
    let candidates = Candidates::new(workers.iter().cloned(), &CandidateOptions::default());
    let strategy = LoadBalancingStrategy::default();
    let [.., picks] = WORKLOADS;
    boundary();
    for pick in 0..picks.operations {
        let request = PickRequest::new(Time::from_micros(10_000 + pick / 10));
        assert!(black_box(candidates.pick_or_fallback(&strategy, &request)).is_some());
    }
    boundary();
}

const SERVER: &str = "server";
const PORT: u16 = 7443;
const IN_FLIGHT: u64 = 64;
const LATENCY: Duration = Duration::from_millis(1);
