//! Gives each setter zero and its type's maximum. The value is either refused, or nothing panics or hangs with it.
//!
//! This is a program of its own, because it replaces the panic hook to see the panics of tasks and threads.

use std::{error::Error, panic, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, future::join_all};
use parking_lot::Mutex;
use rpcnet::{
    AnyChannel, Batcher, Channel, ClientConfigBuilder, ErrorKind, Executed, InProcess, ServerBuilder,
    ServerConfigBuilder, User,
    interceptors::{ConcurrencyLimit, InjectFaults, RateLimit},
    prelude::*,
    stream,
};
use rpcnet_cluster::{
    ClusterClient, ClusterClientBuilder, ClusterConfig, ClusterConfigBuilder, DialIn, DialInWorkers, DnsWorkers,
    FailureDetectorConfig, ServerBuilderExt, StaticWorkers, balance::Subset,
};
use rpcnet_grpc::{GrpcGateway, Proto};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// An error is a refusal of the setting, or of a call with it.
type Outcome = Result<(), Box<dyn Error>>;

/// A call may wait for ever under an extreme setting, so this is no failure.
const CALL_TIME: Duration = Duration::from_millis(500);

/// The time for all steps of one setting.
const PATIENCE: Duration = Duration::from_secs(60);

const LARGE_BYTES: usize = 100_000;
const LOOPBACK: ([u8; 4], u16) = ([127, 0, 0, 1], 0);
const PROTO: &str = r#"
syntax = "proto3";
service Echo { rpc Echo(Note) returns (Note); }
message Note { bytes data = 1; }
"#;

#[derive(Serialize, Deserialize)]
struct Note {
    data: Bytes,
}

#[rpcnet::service]
trait Echo {
    #[rpc(idempotent)]
    async fn echo(&self, note: Note) -> Note {
        tokio::task::yield_now().await;
        note
    }

    async fn chat(&self, parts: Streaming<Bytes>) -> impl Stream<Item = Bytes> {
        parts.map(Result::unwrap_or_default)
    }
}

impl Echo for () {}

trait Extreme: Copy + std::fmt::Debug {
    const VALUES: [Self; 2];
}

macro_rules! extremes {
    ($($type:ty: $zero:expr),*) => {$(
        impl Extreme for $type {
            const VALUES: [Self; 2] = [$zero, Self::MAX];
        }
    )*};
}

extremes!(u16: 0, u32: 0, usize: 0, f64: 0.0, Duration: Duration::ZERO);

/// Makes small, large and streaming calls.
async fn call(channel: impl Channel) -> Outcome {
    let client = EchoClient::new(AnyChannel::new(channel));
    let data = |bytes| Bytes::from(vec![7; bytes]);
    let unary = join_all([0, 2000, LARGE_BYTES].map(|bytes| client.echo(Note { data: data(bytes) })));
    let chat = async {
        let Ok(parts) = client.chat(stream::iter([data(LARGE_BYTES), data(1)])).await else { return };
        parts.count().await;
    };
    Ok(timeout(CALL_TIME, async { tokio::join!(unary, chat) }).await.map(drop)?)
}

fn server_config() -> ServerConfigBuilder {
    ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true)
}

fn echo(config: ServerConfigBuilder) -> Result<ServerBuilder, Box<dyn Error>> {
    Ok(Server::builder(config.build()?).service(EchoServer::new(())).reflection())
}

async fn call_over_both_transports(server: &Server, config: ClientConfigBuilder) -> Outcome {
    let config = config.build()?;
    let calls = ["", "tcp://"].map(async |scheme| {
        let connecting = Client::connect(format!("{scheme}{}", server.local_addr()), config.clone());
        call(timeout(CALL_TIME, connecting).await??).await
    });
    join_all(calls).await.into_iter().collect()
}

async fn server(set: impl FnOnce(ServerConfigBuilder) -> ServerConfigBuilder) -> Outcome {
    let server = echo(set(server_config()))?.start().await?;
    let results = tokio::join!(call_over_both_transports(&server, ClientConfig::development()), call(server.channel()));
    server.monitor().load();
    results.0.and(results.1)
}

async fn client(set: impl FnOnce(ClientConfigBuilder) -> ClientConfigBuilder) -> Outcome {
    let server = echo(server_config())?.slots(1, ["Echo.echo"]).start().await?;
    call_over_both_transports(&server, set(ClientConfig::development())).await
}

async fn builder(set: impl FnOnce(ServerBuilder) -> ServerBuilder) -> Outcome {
    call_over_both_transports(&set(echo(server_config())?).start().await?, ClientConfig::development()).await
}

async fn channel<C: Channel>(set: impl FnOnce(InProcess) -> C) -> Outcome {
    call(set(InProcess::new(EchoServer::new(())))).await
}

async fn typed_client(set: impl FnOnce(EchoClient) -> EchoClient) -> Outcome {
    let server = echo(server_config())?.start().await?;
    let client = set(EchoClient::connect(server.local_addr(), ClientConfig::development().build()?).await?);
    client.echo(Note { data: Bytes::new() }).await?;
    Ok(client.chat(stream::empty()).await.map(drop)?)
}

async fn batcher(set: impl FnOnce(Batcher<u8, u8>) -> Batcher<u8, u8>) -> Outcome {
    let batcher = set(Batcher::new(2, async |inputs| Ok(inputs)));
    Ok(timeout(CALL_TIME, join_all([1, 2, 3].map(|input| batcher.call(input)))).await.map(drop)?)
}

type Balanced = ClusterClientBuilder<StaticWorkers>;

async fn balanced(set: impl FnOnce(Balanced) -> Balanced) -> Outcome {
    let servers = [echo(server_config())?.start().await?, echo(server_config())?.start().await?];
    let workers = StaticWorkers::from_iter(servers.iter().map(Server::local_addr));
    let client = ClusterClient::builder(workers, ClientConfig::development().build()?).with_hedging(true);
    call(set(client).start().channel("")).await
}

async fn node(set: impl Fn(ClusterConfigBuilder) -> ClusterConfigBuilder) -> Outcome {
    let start = async |config: ClusterConfigBuilder| -> Result<_, Box<dyn Error>> {
        Ok(echo(server_config())?.enable_cluster(set(config.with_gossip_port(0)).build()?).start().await?)
    };
    let first = start(ClusterConfig::builder()).await?;
    let second = start(ClusterConfig::builder().with_seeds([first.cluster().gossip_addr().to_string()])).await?;
    // The nodes exchange a few rounds of gossip.
    Ok(timeout(CALL_TIME, second.cluster().wait_until(|view| view.member_count() > 2)).await?.map(drop)?)
}

async fn detector(set: impl Fn(FailureDetectorConfig) -> FailureDetectorConfig) -> Outcome {
    node(|config| config.with_failure_detector(set(FailureDetectorConfig::default()))).await
}

async fn dial_in(set: impl FnOnce(DialInWorkers) -> DialInWorkers) -> Outcome {
    let workers = set(DialInWorkers::new(|worker| Ok(worker.tags.clone())));
    let director = echo(server_config())?.service(workers.service()).start().await?;
    let (worker, config) = (echo(server_config())?.start().await?, ClientConfig::development().build()?);
    DialIn::new("worker", config.clone()).with_director(director.local_addr()).start(&worker)?;
    let channel = ClusterClient::new(workers, config).channel("");
    timeout(CALL_TIME, channel.wait_for_workers(1)).await??;
    call(channel).await
}

async fn dns(set: impl FnOnce(DnsWorkers) -> DnsWorkers) -> Outcome {
    let server = echo(server_config())?.start().await?;
    let workers = set(DnsWorkers::new(&format!("localhost:{}", server.local_addr().port()))?);
    call(ClusterClient::new(workers, ClientConfig::development().build()?).channel("")).await
}

async fn post(gateway: std::net::SocketAddr, path: &str, body: &str) -> Outcome {
    let mut socket = TcpStream::connect(gateway).await?;
    let headers = format!("host: localhost\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    socket
        .write_all(format!("POST {path} HTTP/1.1\r\n{headers}\r\nconnection: close\r\n\r\n{body}").as_bytes())
        .await?;
    Ok(timeout(CALL_TIME, socket.read_to_end(&mut Vec::new())).await?.map(drop)?)
}

type Http = rpcnet_http::GatewayBuilder<rpcnet::channels::ServerChannel>;

async fn http(set: impl FnOnce(Http) -> Http) -> Outcome {
    let server = echo(server_config())?.start().await?;
    let gateway = set(rpcnet_http::Gateway::builder(server.channel()).with_bind_addr(LOOPBACK)).start().await?;
    post(gateway.local_addr(), "/Echo.echo", r#"{"note": {"data": [1]}}"#).await
}

type Grpc = rpcnet_grpc::GrpcGatewayBuilder<rpcnet::channels::ServerChannel>;

async fn grpc(set: impl FnOnce(Grpc) -> Grpc) -> Outcome {
    let server = echo(server_config())?.start().await?;
    let gateway = set(GrpcGateway::builder(server.channel(), Proto::parse(PROTO)?)).start("127.0.0.1:0").await?;
    post(gateway.local_addr(), "/Echo/Echo", r#"{"data": "AQ=="}"#).await
}

static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Runs `attempt` with both values, and returns a line for each panic or hang.
async fn check<T: Extreme>(name: &str, attempt: impl AsyncFn(T) -> Outcome) -> Vec<String> {
    let mut faults = Vec::new();
    for value in T::VALUES {
        let ended = timeout(PATIENCE, panic::AssertUnwindSafe(Box::pin(attempt(value))).catch_unwind()).await;
        let own = std::mem::take(&mut *PANICS.lock()).into_iter().chain(ended.err().map(|_| "hangs".to_owned()));
        faults.extend(own.map(|fault| format!("{name} with {value:?}: {fault}")));
    }
    faults
}

/// Checks the setters of each subject. A setter has the type of its value, or else an expression that applies `value`.
macro_rules! table {
    ($($subject:ident { $($setter:ident: $type:ty $(=> |$it:ident, $value:ident| $applied:expr)?,)* })*) => {{
        let mut faults = Vec::new();
        $($(
            let name = concat!(stringify!($subject), ": ", stringify!($setter));
            let attempt = async |value: $type| $subject(table!(@set value $setter $($it $value $applied)?)).await;
            faults.extend(Box::pin(check(name, attempt)).await);
        )*)*
        faults
    }};
    (@set $extreme:ident $setter:ident) => { |it| it.$setter($extreme) };
    (@set $extreme:ident $setter:ident $it:ident $value:ident $applied:expr) => {
        |$it| { let $value = $extreme; $applied }
    };
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_setter_panics_with_zero_or_its_maximum() {
    let usual_hook = panic::take_hook();
    panic::set_hook(Box::new(|panic| PANICS.lock().push(panic.to_string())));
    let faults = table! {
        server {
            with_busy_polling: Duration,
            with_certificate_reload_interval: Duration,
            with_connection_window_size: u32,
            with_handshake_timeout: Duration,
            with_idle_timeout: Duration,
            with_io_threads: usize,
            with_keep_alive_interval: Duration,
            with_max_concurrent_calls: usize,
            with_max_concurrent_handshakes: usize,
            with_max_connection_age: Duration,
            with_max_connections: usize,
            with_max_depth: u16,
            with_max_message_size: usize,
            with_max_mtu: u16,
            with_max_streaming_calls_per_connection: u32,
            with_max_unary_calls_per_connection: u32,
            with_max_unary_timeout: Duration,
            with_memory_budget: usize,
            with_silence_timeout: Duration,
            with_stream_window_size: u32,
            with_stuck_after: Duration,
            with_unix_socket_mode: u32,
        }
        client {
            with_busy_polling: Duration,
            with_certificate_reload_interval: Duration,
            with_connect_timeout: Duration,
            with_connection_window_size: u32,
            with_idle_timeout: Duration,
            with_in_flight_probe_interval: Duration,
            with_keep_alive_interval: Duration,
            with_max_connection_age: Duration,
            with_max_depth: u16,
            with_max_message_size: usize,
            with_max_mtu: u16,
            with_max_queued_bytes: usize,
            with_max_queued_calls: usize,
            with_max_streaming_calls_per_connection: u32,
            with_reconnect_backoff: Duration => |it, delay| it.with_reconnect_backoff(delay, delay),
            with_silence_timeout: Duration,
            with_stream_window_size: u32,
            with_timeout: Duration,
            with_unary_stream_count: usize,
        }
        builder {
            slots: usize => |it, slots| it.slots(slots, ["Echo"]),
            expires_in: Duration => |it, time| it.authenticate(move |_| async move { Ok(User::named("a").expires_in(time)) }),
        }
        channel {
            with_timeout: Duration,
            refuse_above: usize => |it, calls| it.with_interceptor(ConcurrencyLimit::refuse_above(calls)),
            per_ip: u32 => |it, calls| it.with_interceptor(RateLimit::per_ip(calls, calls)),
            burst: u32 => |it, calls| it.with_interceptor(RateLimit::per_ip(1, calls)),
            with_delay: Duration => |it, delay| it.with_interceptor(InjectFaults::new().with_delay(1.0, delay)),
            with_error: f64 => |it, share| {
                it.with_interceptor(InjectFaults::new().with_error(share, ErrorKind::Overloaded, Executed::No))
            },
        }
        typed_client {
            with_timeout: Duration,
        }
        batcher {
            new: usize => |_it, size| Batcher::new(size, async |inputs| Ok(inputs)),
            with_delay: Duration,
            with_max_weight: usize => |it, weight| it.with_max_weight(weight, move |_| weight),
        }
        balanced {
            with_connect_timeout: Duration,
            with_max_attempts: u32,
            with_max_hedge_ratio: f64,
            with_retry_budget: f64 => |it, ratio| it.with_retry_budget(ratio, 1),
            extra_retries: u32 => |it, extra| it.with_retry_budget(0.1, extra),
            with_subset: usize => |it, size| it.with_subset(Subset::new("client", size)),
        }
        node {
            with_fanout: usize,
            with_gossip_interval: Duration,
            with_indirect_probes: usize,
            with_max_buffered_events: usize,
            with_max_suspicion_timeout: Duration,
            with_partition_majority_of: usize,
            with_probe_timeout: Duration,
        }
        detector {
            with_heartbeat_interval: Duration,
            with_history_size: usize,
            with_min_std_deviation: Duration,
            with_phi_threshold: f64,
            with_phi_threshold_for_tag: f64 => |it, phi| it.with_phi_threshold_for_tag("zone", "far", phi),
        }
        dial_in {
            with_timeout: Duration,
        }
        dns {
            with_interval: Duration,
        }
        http {
            with_default_timeout: Duration,
            with_idle_timeout: Duration,
            with_max_connections: usize,
            with_max_event_streams: usize,
            with_max_request_size: usize,
            with_stall_timeout: Duration,
        }
        grpc {
            with_default_timeout: Duration,
            with_idle_timeout: Duration,
            with_max_calls_per_connection: u32,
            with_max_connections: usize,
            with_max_depth: u16,
            with_max_memory_for_messages: usize,
            with_max_request_size: usize,
            with_stall_timeout: Duration,
        }
    };
    panic::set_hook(usual_hook);
    assert!(faults.is_empty(), "{}", faults.join("\n"));

    // The same steps succeed with the defaults, so a refusal above is due to its setting.
    let defaults = [
        server(|it| it).await,
        client(|it| it).await,
        builder(|it| it).await,
        typed_client(|it| it).await,
        balanced(|it| it).await,
        dial_in(|it| it).await,
        dns(|it| it).await,
        http(|it| it).await,
        grpc(|it| it).await,
        node(|it| it).await,
    ];
    let errors =
        defaults.into_iter().filter_map(Result::err).filter(|error| !error.is::<tokio::time::error::Elapsed>());
    assert_eq!(Vec::from_iter(errors.map(|error| error.to_string())), [""; 0]);
}
