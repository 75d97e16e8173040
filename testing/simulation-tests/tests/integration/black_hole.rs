//! Tests how soon a client detects a path on which all packets are lost: within three probe timeouts plus 300 ms.

use std::{cell::Cell, error::Error, future::pending, rc::Rc, time::Duration};

use rpcnet::{
    CallError, Client, ClientConfig, ErrorKind, Executed, Identity, RpcError, Server, ServerConfig, prelude::*,
};
use simulation_tests::{BuildSeeded, first_seed};
use tokio::time::{Instant, sleep};
use turmoil::Builder;

#[rpcnet::service]
trait Patience {
    async fn greet(&self) -> Result<(), ()>;
    async fn wait(&self) -> Result<(), ()>;
    async fn watch(&self) -> Result<impl Stream<Item = Result<u32, ()>>, ()>;
    async fn upload(&self, chunks: Streaming<u32>) -> Result<(), ()>;
    async fn chat(&self, lines: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, ()>>, ()>;
}

/// A handler whose methods never respond, except `greet`.
struct Silent;

impl Patience for Silent {
    async fn greet(&self) -> Result<(), ()> {
        Ok(())
    }

    async fn wait(&self) -> Result<(), ()> {
        pending().await
    }

    async fn watch(&self) -> Result<impl Stream<Item = Result<u32, ()>>, ()> {
        Ok(rpcnet::stream::pending())
    }

    async fn upload(&self, _chunks: Streaming<u32>) -> Result<(), ()> {
        pending().await
    }

    async fn chat(&self, _lines: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, ()>>, ()> {
        Ok(rpcnet::stream::pending())
    }
}

#[test]
fn a_black_hole_is_detected_in_time_during_a_unary_call() {
    check(async |client| rpc(client.wait().await));
}

#[test]
fn a_black_hole_is_detected_in_time_during_a_stream_of_responses() {
    check(async |client| next(client.watch().await).await);
}

#[test]
fn a_black_hole_is_detected_in_time_during_a_stream_of_requests() {
    check(async |client| rpc(client.upload(rpcnet::stream::pending()).await));
}

#[test]
fn a_black_hole_is_detected_in_time_during_a_bidirectional_stream() {
    check(async |client| next(client.chat(rpcnet::stream::pending()).await).await);
}

/// Partitions the network while the call `wait` is in flight, at twenty different points in time between two probes.
fn check(wait: impl AsyncFn(PatienceClient) -> RpcError + Copy + 'static) {
    let slowest = (0..20).map(|step| notice(QUIET + step * (PROBE_INTERVAL / 20), wait)).max().unwrap_or_default();
    assert!(slowest <= NOTICED_MAX, "{slowest:?}, and {NOTICED_MAX:?} are allowed");
}

/// Returns the time until the client detects a partition, which begins when the call has lasted for `after`.
fn notice(after: Duration, wait: impl AsyncFn(PatienceClient) -> RpcError + 'static) -> Duration {
    simulate(after, wait).expect("a simulation that runs")
}

fn simulate(
    after: Duration,
    wait: impl AsyncFn(PatienceClient) -> RpcError + 'static,
) -> Result<Duration, Box<dyn Error>> {
    let mut sim = Builder::new()
        .simulation_duration(Duration::from_secs(60))
        .tick_duration(TICK)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(1024)
        .build_seeded(first_seed());
    let identity = Identity::self_signed([SERVER])?;
    let trusted = identity.clone();
    sim.host(SERVER, move || {
        let identity = identity.clone();
        async move {
            let config = ServerConfig::builder()
                .with_simulated_network()
                .with_bind_addr(("0.0.0.0".parse::<std::net::Ipv4Addr>()?, PORT))
                .with_identity(identity)
                .build()?;
            let server = Server::builder(config).service(PatienceServer::new(Silent)).start().await?;
            server.stopped().await;
            Ok(())
        }
    });
    let noticed = Rc::new(Cell::new(None));
    let measured = Rc::clone(&noticed);
    sim.client("client", async move {
        let config = ClientConfig::trusting(&trusted)
            .with_simulated_network()
            .with_timeout(Duration::from_secs(50))
            .with_in_flight_probe_interval(Duration::from_millis(100))
            .build()?;
        let client = Client::connect((SERVER, PORT), config).await?;
        let client = PatienceClient::new(client);
        for _ in 0..ROUND_TRIPS {
            client.greet().await.map_err(|error| format!("{error:?}"))?;
        }
        let cut = async {
            sleep(after).await;
            turmoil::partition("client", SERVER);
            Instant::now()
        };
        let (error, since) = tokio::join!(async { (wait(client.clone()).await, Instant::now()) }, cut);
        let (error, failed) = error;
        assert_eq!(error.kind(), ErrorKind::Connection, "{error}");
        assert!(error.to_string().contains("acknowledged no packet"), "{error}");
        assert_ne!(error.executed(), Executed::No, "{error}");
        measured.set(Some(failed.checked_duration_since(since).expect("not before the cut")));
        Ok(())
    });
    sim.run()?;
    noticed.get().ok_or_else(|| "nothing was measured".into())
}

/// Returns the error that ends a stream of responses.
async fn next(begun: Result<impl Stream<Item = Result<u32, CallError<()>>> + Unpin, CallError<()>>) -> RpcError {
    match begun {
        Ok(mut items) => rpc(items.next().await.expect("a stream that ends with an error")),
        Err(error) => rpc(Err::<(), _>(error)),
    }
}

fn rpc<T>(result: Result<T, CallError<()>>) -> RpcError {
    match result {
        Err(CallError::Rpc(error)) => error,
        Err(CallError::Application(())) | Ok(_) => panic!("expected a connection error"),
    }
}

const SERVER: &str = "server";
const PORT: u16 = 4433;
const TICK: Duration = Duration::from_millis(1);
const LATENCY: Duration = Duration::from_millis(5);
/// The number of calls that the client makes before the partition to learn the round-trip time.
const ROUND_TRIPS: usize = 100;
/// The time after which all packets are acknowledged, so that only probes can detect the partition.
const QUIET: Duration = Duration::from_millis(500);
/// The default interval of the client's probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// The probe timeout is the smoothed round-trip time, plus four times its variation, plus the maximum acknowledgement
/// delay of 25 ms (RFC 9002, section 6.2.1). The round-trip time is 12 ms: twice the latency plus a tick at each end.
/// Another 12 ms are added, because the server delays the acknowledgement of a single packet, and the client's estimate
/// includes a part of this delay.
const PROBE_TIMEOUT: Duration = Duration::from_millis((12 + 12) + 4 * 12 + 25);

/// The maximum time until a client detects a partition: three probe timeouts, each of which is twice as long as the one
/// before, plus 300 ms.
const NOTICED_MAX: Duration = Duration::from_millis((1 + 2 + 4) * PROBE_TIMEOUT.as_millis() as u64 + 300);
