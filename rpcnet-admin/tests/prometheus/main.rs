//! Compares the metrics that Prometheus has scraped from a running cluster with the counts of a load generator.
//!
//! ```text
//! apt-get install prometheus
//! cargo test -p rpcnet-admin --features cluster --test prometheus -- --ignored
//! ```
//!
//! All nodes run in this process, so that Prometheus can still scrape the metrics of a worker after it has been
//! stopped.

mod counts;
mod load;
mod server;
mod shop;

use std::{
    error::Error,
    net::{Ipv4Addr, UdpSocket},
    time::Duration,
};

use counts::{Calls, CountingObserver, Counts};
use load::Load;
use rpcnet::{Channel, Client, ClientConfig, Identity, Server, ServerConfig, metrics::CallMetrics};
use rpcnet_admin::{Admin, Metrics};
use rpcnet_cluster::{
    ClusterClient, ClusterMembership, ClusterServer, StaticWorkers, WorkerInfo, WorkerSource, metrics::MetricsObserver,
};
use server::{Prometheus, Series};
use shop::{MyShop, SLOW, ShopClient};
use tokio::task::{JoinHandle, JoinSet};

/// The running cluster, with the counts that are compared with its metrics.
struct Cluster {
    director: ClusterMembership,
    workers: Vec<ClusterServer>,
    /// A server outside of the cluster.
    single: Server,
    /// A server outside of the cluster that accepts one call at a time.
    busy: Server,
    client_config: ClientConfig,
    calls: Calls,
    attempts: Counts,
    worker_events: Counts,
    /// How often the handler of each method has run.
    handled: Counts,
}

impl Cluster {
    async fn start() -> Result<Self, Box<dyn Error>> {
        let config = shop::member("director").build()?;
        let (director, handled) = (ClusterMembership::new(config).await?, Counts::default());
        let shop = MyShop { handled: handled.clone() };
        let mut workers = Vec::new();
        for number in 0..WORKERS {
            // All orders at the first worker fail.
            let failures = if number == 0 { 1.0 } else { 0.0 };
            workers.push(shop::join(&director, &format!("worker-{number}"), shop.clone(), failures).await?);
        }
        let busy = ServerConfig::development().with_max_concurrent_calls(1);
        Ok(Self {
            director,
            workers,
            single: shop::serve(ServerConfig::development(), shop.clone()).await?,
            busy: shop::serve(busy, shop).await?,
            client_config: ClientConfig::development().with_identity(Identity::self_signed([CLIENT])?).build()?,
            calls: Calls::default(),
            attempts: Counts::default(),
            worker_events: Counts::default(),
            handled,
        })
    }

    async fn start_admin(&self, metrics: Metrics) -> Result<Admin, Box<dyn Error>> {
        let mut admin = Admin::builder().with_metrics(metrics).with_cluster(self.director.clone());
        for worker in &self.workers {
            admin = admin.with_server(worker.monitor());
        }
        let admin = admin.with_server(self.single.monitor()).with_server(self.busy.monitor());
        Ok(admin.with_bind_addr(([127, 0, 0, 1], 0)).start().await?)
    }

    /// Starts a cluster client whose events are counted.
    fn client(&self, source: impl WorkerSource, hedging: bool) -> ClusterClient {
        let observer = CountingObserver {
            metrics: MetricsObserver::default(),
            attempts: self.attempts.clone(),
            workers: self.worker_events.clone(),
        };
        ClusterClient::builder(source, self.client_config.clone()).with_hedging(hedging).with_observer(observer).start()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program `prometheus`"]
async fn metrics_in_prometheus_equal_the_counts_of_the_load_generator() -> Result<(), Box<dyn Error>> {
    let metrics = Metrics::install()?;
    let mut cluster = Cluster::start().await?;
    let admin = cluster.start_admin(metrics).await?;
    let prometheus = Prometheus::start(admin.local_addr())?;

    let workers = cluster.client(cluster.director.clone(), false);
    let channel = workers.channel("role=worker");
    channel.wait_for_workers(WORKERS).await?;
    let client = ShopClient::new(channel.with_interceptor(CallMetrics::client()));
    let load = Load::run(&client, &cluster.calls).await;

    let connection = Client::connect(cluster.single.local_addr(), cluster.client_config.clone()).await?;
    let metered = connection.clone().with_attempt_interceptor(CallMetrics::attempts());
    let single = ShopClient::new(metered.with_interceptor(CallMetrics::client()));
    let single_load = Load::run(&single, &cluster.calls).await;
    assert_eq!(load, single_load);

    // Without faults, each call is one attempt, and both sides have the same counts.
    let calls = cluster.calls.results.all();
    prometheus.expect(&calls_of("rpc_client_call_duration_seconds_count"), STATUS, &calls).await?;
    prometheus.expect(&calls_of("rpc_server_call_duration_seconds_count"), STATUS, &calls).await?;
    check_durations(&prometheus, &cluster.calls).await?;
    let port = cluster.single.local_addr().port();
    for (metric, bytes) in [("received", load.request_bytes), ("sent", load.response_bytes)] {
        let expression = format!("rpcnet_server_{metric}_bytes_total{{server_port=\"{port}\"}}");
        prometheus.expect(&expression, &[], &Series::from([(String::new(), bytes as f64)])).await?;
    }

    let ejecting = cluster.client(cluster.director.clone(), false);
    eject(&cluster, &ejecting).await?;
    let mut refusals = cause_refusals(&cluster, &connection, &single).await?;
    let hedging = cluster.client(cluster.director.clone(), true);
    hedge(&cluster, &hedging).await?;
    let (retrying, occupied) = retry(&cluster).await?;
    cluster.worker_events.wait_for("ejected", 1.0).await;
    let stopped = cluster.workers.pop().ok_or("no workers")?;
    stopped.shutdown(Duration::from_secs(10)).await;
    let clients = [&workers, &ejecting, &hedging];
    cluster.worker_events.wait_for("removed", clients.len() as f64).await;

    let overloaded = cluster.attempts.all().into_iter().filter(|(attempt, _)| attempt.ends_with("OVERLOADED"));
    refusals.insert("too_many_calls".to_owned(), overloaded.map(|(_, count)| count).sum());
    let connected: usize = clients.iter().map(|client| client.channel("role=worker").connected_count()).sum();
    let connected = connected + retrying.channel("").connected_count();
    let only = |value: f64| Series::from([(String::new(), value)]);
    prometheus.expect("rpcnet_cluster_workers", &[], &only(connected as f64)).await?;
    let calls = cluster.calls.results.all();
    prometheus.expect(&calls_of("rpc_client_call_duration_seconds_count"), STATUS, &calls).await?;
    let attempts = "sum by (attempt, rpc_method, rpc_status_code) \
                    (rpcnet_cluster_attempt_duration_seconds_count)";
    let labels = ["attempt", "rpc_method", "rpc_status_code"];
    prometheus.expect(attempts, &labels, &cluster.attempts.all()).await?;
    let mut events = cluster.worker_events.all();
    // The number of these events keeps growing, because the client repeatedly tries to connect to the closed address.
    events.remove("unreachable");
    let reported = r#"rpcnet_cluster_worker_events_total{event!="unreachable"}"#;
    prometheus.expect(reported, &["event"], &events).await?;
    prometheus.expect("rpcnet_server_calls > 0", &[], &only(1.0)).await?;
    occupied.abort();
    // Excludes the orders that fail, because an interceptor rejects them before they reach the handler.
    let served = r#"sum by (rpc_method) (rpc_server_call_duration_seconds_count{error_type!="INTERNAL"})"#;
    prometheus.expect(served, &["rpc_method"], &cluster.handled.all()).await?;
    prometheus.expect("sum by (reason) (rpcnet_server_refusals_total) > 0", &["reason"], &refusals).await?;
    let nodes = Series::from([("alive".to_owned(), WORKERS as f64), ("left".to_owned(), 1.0)]);
    prometheus.expect("rpcnet_cluster_nodes > 0", &["state"], &nodes).await?;
    prometheus.expect("sum(rpcnet_server_connections) - sum(rpcnet_client_connections)", &[], &only(0.0)).await?;
    prometheus.expect("count(rpcnet_client_certificate_expiry_seconds > time())", &[], &only(1.0)).await?;
    // Only a server and a client that verify each other have authorities.
    let identity = Identity::self_signed(["127.0.0.1"])?;
    let config =
        ServerConfig::builder().with_identity(identity.clone()).with_client_ca_cert(identity.certificate_pem());
    let verifying = Server::builder(config.build()?).start().await?;
    let config = ClientConfig::trusting(&identity).with_identity(identity).build()?;
    let _client = Client::connect(verifying.local_addr(), config).await?;
    verifying.monitor().record_metrics();
    for side in ["server", "client"] {
        prometheus.expect(&format!("count(rpcnet_{side}_authority_expiry_seconds > time())"), &[], &only(1.0)).await?;
    }
    check_queue(&prometheus, &cluster.client_config).await?;
    check_existence(&prometheus).await?;
    Ok(())
}

/// Makes five endless calls to a server with two slots, and then cancels them.
async fn check_queue(prometheus: &Prometheus, config: &ClientConfig) -> Result<(), Box<dyn Error>> {
    let endless = |_| std::future::pending::<Result<&'static str, rpcnet::RpcError>>();
    let server = Server::builder(ServerConfig::development().build()?).register("endless", endless);
    let server = server.slots(2, ["endless"]).start().await?;
    let client = Client::connect(server.local_addr(), config.clone()).await?;
    let mut calls = JoinSet::new();
    for client in vec![client; 5] {
        calls.spawn(async move { client.call("endless", "").await });
    }
    let only = |value: f64| Series::from([(String::new(), value)]);
    for (metric, value) in [("slots", 2.0), ("used_slots", 2.0), ("queued_calls", 3.0)] {
        prometheus.expect(&format!("sum(rpcnet_client_{metric})"), &[], &only(value)).await?;
    }
    calls.shutdown().await;
    prometheus.expect(r#"sum(rpcnet_client_queue_duration_seconds_count{rpc_method=""})"#, &[], &only(3.0)).await
}

/// Makes calls that fail only at one worker, so that the client ejects this worker.
async fn eject(cluster: &Cluster, client: &ClusterClient) -> Result<(), Box<dyn Error>> {
    let channel = client.channel("role=worker");
    channel.wait_for_workers(WORKERS).await?;
    let client = ShopClient::new(channel.with_interceptor(CallMetrics::client()));
    let mut orders = JoinSet::new();
    for _ in 0..20 * WORKERS {
        let (order, calls) = (client.order(), cluster.calls.clone());
        orders.spawn(async move { calls.count("Shop.order", order).await.is_err() });
    }
    let failed = orders.join_all().await.into_iter().filter(|failed| *failed).count();
    assert!(failed >= 5, "only {failed} orders have failed");
    Ok(())
}

/// Makes calls that servers refuse, and calls that end early. Returns the number of refusals by reason.
async fn cause_refusals<C: Channel>(
    cluster: &Cluster,
    connection: &Client,
    client: &ShopClient<C>,
) -> Result<Series, Box<dyn Error>> {
    for _ in 0..3 {
        assert!(connection.call("Shop.unknown", "").await.is_err());
    }
    for _ in 0..2 {
        assert!(cluster.calls.count("Shop.delete", client.delete()).await.is_err());
    }
    cluster.calls.cancel("Shop.wait", client.wait()).await;
    let impatient = client.clone().with_timeout(Duration::from_millis(50));
    assert!(cluster.calls.count("Shop.wait", impatient.wait()).await.is_err());
    let refusals = [("unknown_method", 3.0), ("permission_denied", 2.0)];
    Ok(refusals.map(|(reason, count)| (reason.to_owned(), count)).into())
}

/// Makes a call that is slower than all earlier ones, so that it is also sent to a second worker.
async fn hedge(cluster: &Cluster, client: &ClusterClient) -> Result<(), Box<dyn Error>> {
    let channel = client.channel("role=worker");
    channel.wait_for_workers(WORKERS).await?;
    let client = ShopClient::new(channel.with_interceptor(CallMetrics::client()));
    for _ in 0..200 {
        cluster.calls.count("Shop.echo", client.echo("fast".into())).await?;
    }
    cluster.calls.count("Shop.echo", client.echo("slow".into())).await?;
    Ok(())
}

/// Makes calls to three addresses until some of the calls have been retried. The server at the first address refuses
/// all calls because it is busy, the second accepts them, and the third address has no server. Returns the client, and
/// the task that keeps the first server busy.
async fn retry(cluster: &Cluster) -> Result<(ClusterClient, JoinHandle<()>), Box<dyn Error>> {
    let waiting = ShopClient::connect(cluster.busy.local_addr(), cluster.client_config.clone()).await?;
    // After a refusal, the client returns to the busy worker only rarely, so the retries can take a while.
    let waiting = waiting.with_timeout(Duration::from_secs(300));
    let before = cluster.handled.get("Shop.wait");
    let occupied = tokio::spawn(async move {
        // The call ends when this task is aborted.
        let _ = waiting.wait().await;
    });
    cluster.handled.wait_for("Shop.wait", before + 1.0).await;

    let closed = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
    let addrs = [cluster.busy.local_addr(), cluster.single.local_addr(), closed];
    let workers = cluster.client(StaticWorkers::new(addrs.map(WorkerInfo::at)), false);
    let channel = workers.channel("");
    channel.wait_for_workers(2).await?;
    let client = ShopClient::new(channel.with_interceptor(CallMetrics::client()));
    while cluster.attempts.get("retry Shop.echo OK") < 3.0 {
        cluster.calls.count("Shop.echo", client.echo("again".into())).await?;
    }
    cluster.worker_events.wait_for("unreachable", 1.0).await;
    Ok((workers, occupied))
}

/// Compares the histogram of a method with the durations that the load generator has measured.
async fn check_durations(prometheus: &Prometheus, calls: &Calls) -> Result<(), Box<dyn Error>> {
    let durations = calls.durations("Shop.echo");
    let value = async |suffix: &str| -> Result<f64, Box<dyn Error>> {
        let selected = format!("sum(rpc_client_call_duration_seconds_{suffix})");
        Ok(prometheus.query(&selected, &[]).await?.into_values().next().ok_or("no durations")?)
    };
    let fast = value(r#"bucket{rpc_method="Shop.echo",le="0.2"}"#).await?;
    let measured_fast = durations.iter().filter(|duration| duration.as_secs_f64() <= 0.2).count();
    let slow = 2 * load::SLOW_CALLS;
    assert!((measured_fast..=durations.len() - slow).contains(&(fast as usize)), "{fast} calls take up to 200 ms");
    let sum = value(r#"sum{rpc_method="Shop.echo"}"#).await?;
    let measured: f64 = durations.iter().map(Duration::as_secs_f64).sum();
    assert!((slow as f64 * SLOW.as_secs_f64()..=measured).contains(&sum), "{sum} s instead of {measured} s");
    Ok(())
}

/// Checks that Prometheus has every documented metric.
async fn check_existence(prometheus: &Prometheus) -> Result<(), Box<dyn Error>> {
    let names = prometheus.query(r#"count by (__name__) ({job="shop"})"#, &["__name__"]).await?;
    for metric in rpcnet::metrics::METRICS.iter().chain(rpcnet_cluster::metrics::METRICS) {
        let suffix = if metric.kind() == "histogram" { "_count" } else { "" };
        let name = metric.prometheus_name() + suffix;
        assert!(names.contains_key(&name), "{name} is missing: {names:?}");
    }
    Ok(())
}

/// Returns a query for the number of calls by method and result.
fn calls_of(metric: &str) -> String {
    format!("sum by (rpc_method, rpc_status_code) ({metric})")
}

/// The labels of the results of [`calls_of`].
const STATUS: &[&str] = &["rpc_method", "rpc_status_code"];

const WORKERS: usize = 4;

/// The name in the client's certificate.
const CLIENT: &str = "load-generator";
