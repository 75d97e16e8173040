//! Tests graceful restarts on a slow network: no call fails, and clients do not delay the restart.

use std::{cell::Cell, error::Error, net::Ipv4Addr, rc::Rc, sync::Arc, time::Duration};

use rpcnet::{ConfigError, Identity, ShutdownOutcome, prelude::*};
use simulation_tests::{BuildSeeded, SeededSim, first_seed};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use turmoil::Builder;

#[rpcnet::service]
trait Sums {
    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, ()>;
    /// Responds after the given time.
    async fn wait(&self, time: Duration) -> Result<(), ()>;
}

struct Adder;

impl Sums for Adder {
    async fn sum(&self, mut numbers: Streaming<u32>) -> Result<u32, ()> {
        let mut sum = 0;
        while let Some(Ok(number)) = numbers.next().await {
            sum += number;
        }
        Ok(sum)
    }

    async fn wait(&self, time: Duration) -> Result<(), ()> {
        sleep(time).await;
        Ok(())
    }
}

#[test]
fn no_stream_of_requests_fails_while_its_server_restarts_gracefully() {
    simulate().expect("a simulation that runs");
}

#[test]
fn a_server_that_shuts_down_waits_for_a_silent_client_with_a_call_in_flight() {
    wait_in_silence().expect("a simulation that runs");
}

#[test]
fn a_server_delivers_the_large_response_of_a_completed_handler_before_it_stops() {
    stop_during_response().expect("a simulation that runs");
}

fn stop_during_response() -> Result<(), Box<dyn Error>> {
    const LENGTH: usize = 3 << 20;
    let mut sim = network();
    let identity = Identity::self_signed([SERVER])?;
    let trusted = identity.clone();
    sim.host(SERVER, move || {
        let config = config(identity.clone());
        async move {
            let completed = Arc::new(Notify::new());
            let complete = Arc::clone(&completed);
            let server = Server::builder(config?).register("download", move |_| {
                let complete = Arc::clone(&complete);
                async move {
                    complete.notify_one();
                    Ok(vec![7; LENGTH])
                }
            });
            let server = server.start().await?;
            completed.notified().await;
            server.shutdown_now().await;
            Ok(())
        }
    });
    sim.client("client", async move {
        let response = connect(&trusted).await?.call("download", "").await?;
        assert_eq!(response.len(), LENGTH);
        Ok(())
    });
    // The response must arrive before the server closes the connection.
    sim.set_link_latency("client", SERVER, Duration::from_millis(1));
    sim.run()
}

fn wait_in_silence() -> Result<(), Box<dyn Error>> {
    const SILENCE: Duration = Duration::from_secs(1);
    let mut sim = network();
    let identity = Identity::self_signed([SERVER])?;
    let trusted = identity.clone();
    sim.host(SERVER, move || {
        let identity = identity.clone();
        async move {
            let server = start(identity).await?;
            sleep(SERVES).await;
            assert_eq!(server.shutdown(Duration::from_secs(10)).await, ShutdownOutcome::Complete);
            Ok(())
        }
    });
    sim.client("client", async move {
        // With the default probe interval, the client would consider the connection lost.
        let config =
            ClientConfig::trusting(&trusted).with_simulated_network().with_in_flight_probe_interval(PATIENT).build()?;
        let client = SumsClient::new(Client::connect((SERVER, PORT), config).await?);
        let (answer, ()) = tokio::join!(client.wait(SERVES + SILENCE / 2), async {
            sleep(SERVES).await;
            turmoil::partition("client", SERVER);
            sleep(SILENCE).await;
            turmoil::repair("client", SERVER);
        });
        answer.map_err(|error| format!("{error:?}").into())
    });
    sim.run()
}

fn network() -> SeededSim {
    Builder::new()
        .simulation_duration(Duration::from_secs(60))
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(1024)
        .build_seeded(first_seed())
}

fn simulate() -> Result<(), Box<dyn Error>> {
    let mut sim = network();
    let identity = Identity::self_signed([SERVER])?;
    let trusted = identity.clone();
    let restarts = Rc::new(Cell::new(0));
    let count = Rc::clone(&restarts);
    sim.host(SERVER, move || restart(identity.clone(), Rc::clone(&count)));
    sim.client("vanished", {
        let trusted = trusted.clone();
        async move {
            let _client = connect(&trusted).await?;
            turmoil::partition("vanished", SERVER);
            sleep(SERVES).await;
            Ok(())
        }
    });
    sim.client("client", async move {
        let client = SumsClient::new(connect(&trusted).await?);
        while restarts.get() < RESTARTS {
            let calls = (0..CALLS).map(async |call| {
                // Spreads the calls over the time shortly before and after the server sends the go-away frame.
                sleep(call * LATENCY / CALLS).await;
                client.sum(rpcnet::stream::iter(0..10)).await
            });
            for sum in futures::future::join_all(calls).await {
                assert_eq!(sum.map_err(|error| format!("{error:?}"))?, 45);
            }
        }
        Ok(())
    });
    sim.run()
}

async fn connect(identity: &Identity) -> Result<Client, Box<dyn Error>> {
    let config = ClientConfig::trusting(identity).with_simulated_network().build()?;
    Ok(Client::connect((SERVER, PORT), config).await?)
}

fn config(identity: Identity) -> Result<ServerConfig, ConfigError> {
    let config = ServerConfig::builder().with_simulated_network().with_bind_addr((Ipv4Addr::UNSPECIFIED, PORT));
    config.with_identity(identity).build()
}

async fn start(identity: Identity) -> Result<Server, Box<dyn Error>> {
    Ok(Server::builder(config(identity)?).service(SumsServer::new(Adder)).start().await?)
}

/// Serves for a while, shuts down and starts again.
async fn restart(identity: Identity, restarts: Rc<Cell<u32>>) -> Result<(), Box<dyn Error>> {
    loop {
        let server = start(identity.clone()).await?;
        sleep(SERVES).await;
        let began = Instant::now();
        assert_eq!(server.shutdown(Duration::from_secs(10)).await, ShutdownOutcome::Complete);
        assert!(began.elapsed() < SHUTDOWN_MAX, "{:?}", began.elapsed());
        restarts.set(restarts.get() + 1);
    }
}

const SERVER: &str = "server";
const PORT: u16 = 4433;
const LATENCY: Duration = Duration::from_millis(20);
const SERVES: Duration = Duration::from_millis(500);
const RESTARTS: u32 = 5;
const CALLS: u32 = 20;
const PATIENT: Duration = Duration::from_secs(5);
/// The maximum duration of a shutdown with idle and vanished clients.
const SHUTDOWN_MAX: Duration = Duration::from_secs(1);
