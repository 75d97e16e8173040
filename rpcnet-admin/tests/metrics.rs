//! Compares `book/src/metrics.md` with the metrics that a running cluster exports.

use std::{collections::BTreeSet, error::Error, fmt::Write, fs, path::Path};

use rpcnet::{
    Channel, ClassifiedError, Client, ClientConfig, ErrorClass, Identity, Server, ServerConfig,
    metrics::{CallMetrics, MetricDefinition},
    prelude::{Stream, StreamExt},
    stream,
};
use rpcnet_admin::{Admin, Metrics};
use rpcnet_cluster::{
    ClusterClient, ClusterConfig, ClusterKey, ClusterMembership, ServerBuilderExt, metrics::MetricsObserver,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

#[rpcnet::service]
trait Greeting {
    #[rpc(idempotent)]
    async fn greet(&self, name: String) -> Result<String, NoName>;
    async fn watch(&self) -> Result<impl Stream<Item = Result<u8, NoName>>, NoName>;
    #[rpc(allow = "admin")]
    async fn erase(&self) -> Result<(), NoName>;
}

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct NoName;

impl ClassifiedError for NoName {
    fn class(&self) -> ErrorClass {
        ErrorClass::Invalid
    }
}

struct MyGreeting;

impl Greeting for MyGreeting {
    async fn greet(&self, name: String) -> Result<String, NoName> {
        if name.is_empty() { Err(NoName) } else { Ok(format!("Hello, {name}!")) }
    }

    async fn watch(&self) -> Result<impl Stream<Item = Result<u8, NoName>>, NoName> {
        Ok(stream::iter([Ok(1)]).chain(stream::pending()))
    }

    async fn erase(&self) -> Result<(), NoName> {
        Ok(())
    }
}

fn all() -> impl Iterator<Item = &'static MetricDefinition> {
    rpcnet::metrics::METRICS.iter().chain(rpcnet_cluster::metrics::METRICS)
}

fn table() -> String {
    let mut table = "| metric | in Prometheus | type | labels | meaning |\n|---|---|---|---|---|\n".to_owned();
    for metric in all() {
        let labels: Vec<_> = metric.labels().iter().map(|label| format!("`{label}`")).collect();
        let (name, exported) = (metric.name(), metric.prometheus_name());
        let (kind, labels, meaning) = (metric.kind(), labels.join(", "), metric.description());
        // Writing to a string cannot fail.
        let _ = writeln!(table, "| `{name}` | `{exported}` | {kind} | {labels} | {meaning} |");
    }
    table
}

#[test]
fn documentation_lists_all_metrics() -> Result<(), Box<dyn Error>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/metrics.md");
    let document = fs::read_to_string(&path)?;
    let start = document.find("| metric |").ok_or("no table")?;
    let end = document[start..].find("\n\n").map_or(document.len(), |end| start + end + 1);
    if std::env::var_os("BLESS").is_some() {
        fs::write(&path, [&document[..start], &table(), &document[end..]].concat())?;
        return Ok(());
    }
    assert_eq!(document[start..end], table(), "update book/src/metrics.md with BLESS=1");
    Ok(())
}

async fn get(admin: &Admin, path: &str) -> Result<String, Box<dyn Error>> {
    let mut stream = TcpStream::connect(admin.local_addr()).await?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_exports_the_documented_metrics() -> Result<(), Box<dyn Error>> {
    let metrics = Metrics::install()?;
    let key = ClusterKey::generate()?;
    let member = || ClusterConfig::builder().with_key(key.clone());
    let node = ClusterMembership::new(member().build()?).await?;
    let config = member().with_tag("role", "worker").with_gossip_port(0).build()?;
    let (own, client) = (Identity::self_signed(["127.0.0.1"])?, Identity::self_signed(["client"])?);
    let server_config =
        ServerConfig::builder().with_identity(own.clone()).with_client_ca_cert(client.certificate_pem());
    let server = Server::builder(server_config.build()?)
        .interceptor(CallMetrics::server())
        .service(GreetingServer::new(MyGreeting))
        .slots(1, ["Greeting.watch"])
        .reflection()
        .enable_cluster(config)
        .start()
        .await?;
    server.cluster().join([node.to_seed()]).await?;
    let client_config = ClientConfig::trusting(&own).with_identity(client).build()?;
    let cluster = ClusterClient::builder(node.clone(), client_config.clone()).with_observer(MetricsObserver::default());
    let cluster = cluster.start();
    let channel = cluster.channel("role=worker");
    channel.ready().await?;
    let admin = Admin::builder()
        .with_metrics(metrics)
        .with_server(server.monitor())
        .with_cluster(node.clone())
        .with_bind_addr(([127, 0, 0, 1], 0))
        .start()
        .await?;

    for name in ["Ada", "Grace", ""] {
        let _ = GreetingClient::new(channel.clone().with_interceptor(CallMetrics::client())).greet(name.into()).await;
    }
    let connection = Client::connect(server.local_addr(), client_config).await?;
    let client = GreetingClient::new(connection.clone().with_interceptor(CallMetrics::client()));
    client.erase().await.expect_err("not allowed");
    let mut endless = client.watch().await?;
    endless.next().await.ok_or("no item")??;
    let impatient = client.with_timeout(std::time::Duration::from_secs(1));
    assert!(impatient.watch().await.is_err(), "the only slot is in use");
    let attempts = connection.with_attempt_interceptor(CallMetrics::attempts());
    GreetingClient::new(attempts).greet("Ada".into()).await?;

    let text = get(&admin, "/metrics").await?;
    let exported: BTreeSet<_> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    let documented: Vec<_> = all().map(MetricDefinition::prometheus_name).collect();
    let documented: BTreeSet<_> = documented.iter().map(String::as_str).collect();
    let unused: Vec<_> = documented.difference(&exported).collect();
    assert!(unused.is_empty(), "{unused:?} are not exported: cause their events in this test");
    assert_eq!(exported, documented, "{text}");
    let served = |status: &str| {
        let labels = [r#"rpc_method="Greeting.greet""#, &format!(r#"rpc_status_code="{status}""#)];
        let counts = text.lines().filter(|line| line.starts_with("rpc_server_call_duration_seconds_count{"));
        let count = counts.into_iter().find(|line| labels.iter().all(|label| line.contains(label)));
        count.and_then(|line| line.rsplit(' ').next()?.parse::<u32>().ok())
    };
    assert_eq!([served("OK"), served("APPLICATION"), served("INTERNAL")], [Some(3), Some(1), None], "{text}");
    for parts in [
        ["rpc_server_call_duration_seconds_count", r#"rpc_status_code="APPLICATION""#, r#"error_class="INVALID""#],
        ["rpc_client_call_duration_seconds_count", r#""Greeting.greet""#, r#"error_class="INVALID""#],
        ["rpc_client_call_duration_seconds_count", r#""Greeting.erase""#, r#"server_address="127.0.0.1""#],
        ["rpcnet_client_queue_duration_seconds_count", r#""Greeting.watch""#, "} "],
        ["rpcnet_client_queued_calls", r#""Greeting.watch""#, "} 0"],
        ["rpcnet_server_used_slots", "server_port", "} 1"],
        ["rpcnet_server_method_refusals_total", r#""Greeting.erase""#, "} 1"],
        ["rpcnet_server_first_item_duration_seconds_count", r#""Greeting.watch""#, "} 1"],
        ["rpcnet_client_first_item_duration_seconds_count", r#""Greeting.watch""#, "} 1"],
    ] {
        assert!(text.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?}: {text}");
    }
    let mut counted = text.lines().filter(|line| line.starts_with("rpcnet_server_schema_calls_total{"));
    let is_current = |line: &str| line.contains(r#""Greeting.greet""#) && line.contains(r#""matches""#);
    assert!(counted.any(|line| is_current(line) && line.ends_with("} 4")), "{text}");

    assert!(get(&admin, "/readyz").await?.starts_with("HTTP/1.0 200"));
    let status = get(&admin, "/status").await?;
    assert!(status.contains(r#""name":"Greeting.greet""#) && status.contains(r#""state":"alive""#), "{status}");
    assert!(status.contains(r#""name":"client""#), "{status}");
    assert_eq!(status.matches(r#""used_slots":1"#).count(), 2, "of the server and of the clients: {status}");
    let tool = ClusterMembership::new(member().with_node_id("tool").build()?).await?;
    tool.join([node.to_seed()]).await?;
    node.wait_until(|view| view.member_count() == 3).await?;
    tool.leave().await?;
    node.wait_until(|view| view.member_count() == 2).await?;
    assert!(!get(&admin, "/status").await?.contains(r#""tool""#));
    server.start_draining();
    let unready = get(&admin, "/readyz").await?;
    assert!(unready.starts_with("HTTP/1.0 503") && unready.contains("server: shutting down"), "{unready}");
    Ok(())
}
