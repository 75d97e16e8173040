//! Plants a marker in each secret of an application, and fails its calls in each way, through each entrance.
//!
//! No marker of the server may reach a caller, and no marker of a caller may reach a log, a span or a metric.
#![cfg(unix)]

use std::{collections::BTreeMap, io, net::SocketAddr, panic::resume_unwind, time::Duration};

use futures::{StreamExt, future::join_all};
use metrics_exporter_prometheus::PrometheusBuilder;
use parking_lot::Mutex;
use rpcnet::{
    AnyChannel, Channel, HandlerError, JsonClient, Target,
    health::HealthClient,
    interceptors::{Call, Interceptor, Next, RequestLog, RequireBearerToken, SendBearerToken, Success, TraceCalls},
    metrics::CallMetrics,
    prelude::*,
    stream,
};
use rpcnet_cluster::{ClusterClient, NodeId, StaticWorkers, WorkerInfo};
use rpcnet_grpc::{GrpcGateway, Proto};
use serde::{Deserialize, Serialize, Serializer, ser::Error as _};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tracing_subscriber::fmt::format::FmtSpan;

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// The markers of the server's texts, and of the caller's secrets. Their case does not matter.
const INSIDE: &str = "inside";
const PRIVATE: &str = "private";
const TOKEN: &str = "private-token";

#[rpcnet::service]
trait Bank {
    #[rpc(timeout = "2s")]
    async fn pay(&self, order: Order) -> Result<Receipt, HandlerError>;
    async fn watch(&self, order: Order) -> impl Stream<Item = Result<Receipt, HandlerError>>;
    async fn upload(&self, orders: Streaming<Order>) -> Result<Receipt, HandlerError>;
    async fn guarded(&self, order: Order) -> Result<Receipt, HandlerError>;
}

const PROTO: &str = r#"
syntax = "proto3";
service Bank {
  rpc Pay(Request) returns (Receipt);
  rpc Watch(Request) returns (stream Receipt);
  rpc Upload(stream Order) returns (Receipt);
  rpc Guarded(Request) returns (Receipt);
}
message Request { Order order = 1; }
message Order { string how = 1; string note = 2; uint32 card = 3; optional string iban = 4; map<string, uint32> limits = 5; }
message Receipt { string text = 1; }
message HandlerError { ErrorClass class = 1; string message = 2; }
enum ErrorClass { UNSPECIFIED = 0; INVALID = 1; NOT_FOUND = 2; CONFLICT = 3; DENIED = 4; UNAVAILABLE = 5; INTERNAL = 6; }
"#;

#[derive(Serialize, Deserialize)]
struct Order {
    how: String,
    note: String,
    card: u32,
    iban: Option<Iban>,
    limits: BTreeMap<String, u8>,
}

#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Iban(String);

impl TryFrom<String> for Iban {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.contains(PRIVATE) { Err(format!("{text} is no IBAN")) } else { Ok(Self(text)) }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Receipt {
    #[serde(serialize_with = "signed")]
    text: String,
}

fn signed<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    if text == "unsigned" { Err(S::Error::custom("cannot read /inside/key.pem")) } else { text.serialize(serializer) }
}

/// The back end.
#[rpcnet::service]
trait InsideLedger {
    async fn hang(&self);
    async fn post(&self, iban: Iban);
}

struct Ledger;

impl InsideLedger for Ledger {
    async fn hang(&self) {
        std::future::pending().await
    }

    async fn post(&self, _: Iban) {}
}

#[derive(Clone)]
struct Front {
    ledger: InsideLedgerClient,
    gone: InsideLedgerClient,
}

impl Bank for Front {
    async fn pay(&self, order: Order) -> Result<Receipt, HandlerError> {
        match order.how.as_str() {
            "error" => Err(io::Error::other("no connection to inside-database"))?,
            // Unlike `panic!`, this prints nothing.
            "panic" => resume_unwind(Box::new("inside-panic")),
            "hang" => self.ledger.hang().await?,
            "gone" => self.gone.hang().await?,
            "pass on" => self.ledger.post(Iban(order.note)).await?,
            _ => {}
        }
        Ok(Receipt { text: order.how })
    }

    async fn watch(&self, order: Order) -> impl Stream<Item = Result<Receipt, HandlerError>> {
        let front = self.clone();
        stream::once(async move { front.pay(order).await })
    }

    async fn upload(&self, mut orders: Streaming<Order>) -> Result<Receipt, HandlerError> {
        self.pay(orders.next().await.ok_or("no order")??).await
    }

    async fn guarded(&self, order: Order) -> Result<Receipt, HandlerError> {
        self.pay(order).await
    }
}

/// Asks a back end that is gone whether `Bank.guarded` may be called.
struct Guard(Client);

impl Interceptor for Guard {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        if call.method().full_name() == "Bank.guarded" {
            self.0.call("inside-check", "").await?;
        }
        next.run(call).await
    }
}

/// Returns the methods and orders of calls that fail.
fn failing_calls() -> Vec<(&'static str, Value)> {
    let order = |how: &str| json!({"how": how, "note": "private-note", "card": 1, "limits": {"private-key": 1}});
    let mut orders = Vec::from(["error", "panic", "gone", "pass on", "unsigned"].map(order));
    for (field, value) in
        [("card", json!("private-card")), ("iban", json!("private-iban")), ("limits", json!({"private-key": 300}))]
    {
        let mut invalid = order("succeed");
        invalid[field] = value;
        orders.push(invalid);
    }
    let calls =
        ["pay", "watch", "upload"].into_iter().flat_map(|method| orders.iter().map(move |o| (method, o.clone())));
    calls.chain([("pay", order("hang")), ("guarded", order("succeed"))]).collect()
}

/// Returns the texts of all errors that a caller on `channel` gets.
async fn errors_of(channel: AnyChannel) -> Outcome<Vec<String>> {
    let with_token =
        |token| Ok::<_, RpcError>(channel.clone().with_interceptor((observers(), SendBearerToken::new(token)?)));
    let (channel, intruder) = (with_token(TOKEN)?, with_token("private-guess")?);
    let (json, typed) = (JsonClient::new(channel.clone()), BankClient::new(channel.clone()));
    let mut errors = Vec::new();
    for (method, order) in failing_calls() {
        let (name, arguments) = (format!("Bank.{method}"), json!({ "order": order }).to_string());
        let result = match method {
            "watch" => match json.server_streaming(&name, &arguments).await {
                Ok(mut items) => items.next().await.ok_or("no item")?,
                Err(error) => Err(error),
            },
            "upload" => json.client_streaming(&name, "{}", stream::iter([order.to_string()])).await,
            _ if order["how"] == "hang" => json.with_timeout(Duration::from_secs(1)).unary(&name, &arguments).await,
            _ => json.unary(&name, &arguments).await,
        };
        errors.push(format!("{:?}", result.expect_err(&arguments)));
        if let ("pay", Ok(order)) = (method, serde_json::from_value(order)) {
            errors.push(format!("{:?}", typed.pay(order).await.expect_err(&arguments)));
        }
    }
    errors.push(format!("{:?}", HealthClient::new(channel).ready().await.expect_err("a check fails")));
    errors.push(format!("{:?}", JsonClient::new(intruder).unary("Bank.pay", "{}").await.expect_err("a wrong token")));
    Ok(errors)
}

/// Returns the whole responses of a gateway. gRPC's is called with Connect's protocol.
async fn responses_of(gateway: SocketAddr, paths: &[(&str, &str)]) -> Outcome<Vec<String>> {
    let mut responses = Vec::new();
    for (method, order) in failing_calls() {
        let Some((_, path)) = paths.iter().find(|(name, _)| *name == method) else { continue };
        let body = json!({ "order": order }).to_string();
        let request = format!(
            "POST {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nauthorization: Bearer {TOKEN}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let (mut stream, mut response) = (TcpStream::connect(gateway).await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await?;
        assert!(["200", "400", "500", "504"].contains(&&response[9..12]), "{path} {body}: {response}");
        assert!(method == "watch" || &response[9..12] != "200", "{path} {body}: {response}");
        responses.push(response);
    }
    Ok(responses)
}

fn observers() -> impl Interceptor {
    (RequestLog::default(), TraceCalls::default())
}

fn builder(config: rpcnet::ServerConfigBuilder) -> Outcome<rpcnet::ServerBuilder<impl Interceptor>> {
    Ok(Server::builder(config.build()?).interceptor((observers(), CallMetrics::server())))
}

async fn connect(target: impl Into<Target>) -> Outcome<Client> {
    Ok(Client::connect(target.into(), ClientConfig::development().build()?).await?)
}

static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_marker_crosses_the_boundary_of_a_server() -> Outcome {
    let log = tracing_subscriber::fmt().with_env_filter("rpcnet=trace").with_span_events(FmtSpan::CLOSE);
    log.with_ansi(false).with_writer(|| LogWriter).init();
    let metrics = PrometheusBuilder::new().install_recorder()?;

    let ledger = builder(ServerConfig::development())?.service(InsideLedgerServer::new(Ledger)).start().await?;
    // Nothing listens on this socket.
    let folder = tempfile::tempdir()?;
    let impatient = ClientConfig::development().with_fail_fast(true).build()?;
    let gone = Client::connect_lazy(Target::unix(folder.path().join("inside.sock")), impatient)?;
    let ledger_client = InsideLedgerClient::new(connect(ledger.local_addr()).await?);
    let front = Front { ledger: ledger_client, gone: InsideLedgerClient::new(gone.clone()) };

    let socket = folder.path().join("bank.sock");
    let bank = builder(ServerConfig::development().with_tcp_fallback(true).with_unix_socket(&socket))?
        .interceptor((RequireBearerToken::one_of([TOKEN, "inside-token"]), Guard(gone.clone())))
        .service(BankServer::new(front))
        .health("1.0")
        .reflection()
        .start()
        .await?;
    bank.add_readiness_check("inside-check", || Err("no connection to inside-cache".to_owned()));
    let addr = bank.local_addr();

    let workers = StaticWorkers::new([WorkerInfo::new(NodeId::new("inside-worker")?, addr)]);
    let workers = ClusterClient::new(workers, ClientConfig::development().build()?).channel("");
    let workers = workers.with_interceptor(SendBearerToken::new("inside-token")?);
    let director = builder(ServerConfig::development())?.service(BankServer::forward(workers.clone()));
    let director = director.start().await?;
    let orphan = builder(ServerConfig::development())?.service(BankServer::forward(gone.clone()));
    let proxy = move |bytes| {
        let gone = gone.clone();
        async move { gone.call("inside-method", bytes).await }
    };
    let orphan = orphan.register("proxy", proxy).start().await?;

    let mut channels = vec![AnyChannel::new(bank.channel())];
    let [tcp, wss] = [format!("tcp://{addr}"), format!("wss://{addr}/rpc")].map(Target::from);
    for target in [addr.into(), tcp, wss, Target::unix(&socket), director.local_addr().into()] {
        channels.push(AnyChannel::new(connect(target).await?));
    }
    let http = rpcnet_http::Gateway::builder(bank.channel()).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let remote_http =
        rpcnet_http::Gateway::builder(workers.clone()).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let grpc = GrpcGateway::builder(bank.channel(), Proto::parse(PROTO)?).start("127.0.0.1:0").await?;
    let remote_grpc = GrpcGateway::builder(workers, Proto::parse(PROTO)?).with_service(BankServer::forward);
    let remote_grpc = remote_grpc.start("127.0.0.1:0").await?;

    let http_paths = [("pay", "/Bank.pay"), ("watch", "/Bank.watch"), ("guarded", "/Bank.guarded")];
    let grpc_paths = [("pay", "/Bank/Pay"), ("guarded", "/Bank/Guarded")];
    let gateways = [
        responses_of(http.local_addr(), &http_paths),
        responses_of(remote_http.local_addr(), &http_paths),
        responses_of(grpc.local_addr(), &grpc_paths),
        responses_of(remote_grpc.local_addr(), &grpc_paths),
    ];
    let (errors, responses) = tokio::join!(join_all(channels.into_iter().map(errors_of)), join_all(gateways));
    let mut received = errors.into_iter().chain(responses).collect::<Outcome<Vec<_>>>()?.concat();

    let raw = connect(orphan.local_addr()).await?.call("proxy", "private-bytes").await;
    received.push(format!("{:?}", raw.expect_err("the back end is gone")));
    let orphaned = JsonClient::new(connect(orphan.local_addr()).await?);
    let arguments = json!({ "order": failing_calls()[0].1 }).to_string();
    received.push(format!("{:?}", orphaned.unary("Bank.pay", &arguments).await.expect_err("the worker is gone")));

    let has = |text: &str, marker: &str| text.to_lowercase().contains(marker);
    let is_leak = |text: &&String| [INSIDE, "markers::", &ledger.local_addr().to_string()].iter().any(|m| has(text, m));
    assert_eq!(Vec::from_iter(received.iter().filter(is_leak)), [""; 0], "callers have received these texts");

    let recorded = String::from_utf8(LOG.lock().clone())? + &metrics.render();
    let has_secret = |line: &&str| has(line, PRIVATE) || has(line, "inside-token");
    assert_eq!(Vec::from_iter(recorded.lines().filter(has_secret)), [""; 0], "these lines were recorded");
    for cause in [
        "inside-database",
        "inside-panic",
        "waiting for InsideLedger.hang",
        "inside.sock",
        "/inside/key.pem",
        "inside-method",
        "inside-cache",
        "`order.card`: invalid type, expected u32",
        "`order.limits.*`: invalid value",
    ] {
        assert!(recorded.contains(cause), "an operator does not find {cause}");
    }
    Ok(())
}
