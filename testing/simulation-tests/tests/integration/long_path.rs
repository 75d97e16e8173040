//! Tests QUIC connections on a path with a long round trip and no limit on the rate.

use std::{net::Ipv4Addr, time::Duration};

use rpcnet::{Client, ClientConfig, ClientConfigBuilder, Identity, Server, ServerConfig, prelude::*};
use simulation_tests::{BuildSeeded, first_seed};
use tokio::time::{Instant, sleep};
use turmoil::Builder;

#[test]
fn stream_fills_a_window_above_the_default() {
    simulate(ROUND_TRIP, Some(WINDOW_BYTES), async |config| {
        let per_round_trip = bytes_per_round_trip(config.with_stream_window_size(WINDOW_BYTES)).await?;
        assert!(per_round_trip > WINDOW_BYTES / 2, "{per_round_trip} bytes per round trip");
        Ok(())
    });
}

#[test]
fn default_window_grows_on_a_long_path() {
    simulate(ROUND_TRIP, None, async |config| {
        let per_round_trip = bytes_per_round_trip(config).await?;
        assert!(per_round_trip > 2 << 20, "{per_round_trip} bytes per round trip");
        Ok(())
    });
}

async fn bytes_per_round_trip(config: ClientConfigBuilder) -> turmoil::Result<u32> {
    let client = Client::connect((SERVER, PORT), config.build()?).await?;
    let mut stream = client.call_server_streaming("download", "").await?;
    let measured_from = Instant::now() + SLOW_START;
    let mut bytes = 0;
    while Instant::now() < measured_from + MEASURED_ROUND_TRIPS * ROUND_TRIP {
        let item = stream.next().await.ok_or("the stream has ended")??;
        if Instant::now() >= measured_from {
            bytes += item.len() as u32;
        }
    }
    Ok(bytes / MEASURED_ROUND_TRIPS)
}

#[test]
fn short_backoff_does_not_delay_the_first_connection() {
    const BACKOFF_MAX: Duration = Duration::from_millis(50);
    simulate(4 * ROUND_TRIP, None, async |config| {
        turmoil::partition("client", SERVER);
        let config = config.with_reconnect_backoff(BACKOFF_MAX, BACKOFF_MAX).with_wait_for_ready(true).build()?;
        let connecting = tokio::spawn(Client::connect((SERVER, PORT), config));
        // The first attempt sends packets after 1, 3 and 7 s.
        sleep(Duration::from_millis(3_500)).await;
        turmoil::repair("client", SERVER);
        let repaired = Instant::now();
        connecting.await??;
        assert!(repaired.elapsed() < Duration::from_secs(2), "{:?}", repaired.elapsed());
        Ok(())
    });
}

/// Runs `client` beside a server whose method `download` streams without end.
fn simulate(
    round_trip: Duration,
    window_bytes: Option<u32>,
    client: impl AsyncFnOnce(ClientConfigBuilder) -> turmoil::Result + 'static,
) {
    let mut sim = Builder::new()
        .min_message_latency(round_trip / 2)
        .max_message_latency(round_trip / 2)
        .udp_capacity(PACKETS_IN_FLIGHT_MAX)
        .build_seeded(first_seed());
    let identity = Identity::self_signed([SERVER]).expect("an identity");
    let trusting = ClientConfig::trusting(&identity).with_simulated_network();
    sim.host(SERVER, move || serve(identity.clone(), window_bytes));
    sim.client("client", async move { client(trusting).await });
    sim.run().expect("a simulation that runs");
}

async fn serve(identity: Identity, window_bytes: Option<u32>) -> turmoil::Result {
    let config = ServerConfig::builder()
        .with_simulated_network()
        .with_bind_addr((Ipv4Addr::UNSPECIFIED, PORT))
        .with_identity(identity);
    let config = match window_bytes {
        Some(bytes) => config.with_stream_window_size(bytes).build()?,
        None => config.build()?,
    };
    let download = |_| async { Ok(rpcnet::stream::repeat(Ok(vec![7; ITEM_BYTES].into()))) };
    Server::builder(config).register_streaming("download", download).start().await?.stopped().await;
    Ok(())
}

const SERVER: &str = "server";
const PORT: u16 = 7443;
const ROUND_TRIP: Duration = Duration::from_millis(100);
const PACKETS_IN_FLIGHT_MAX: usize = 8192;

/// Three times the default.
const WINDOW_BYTES: u32 = 3 * 1024 * 1024;
const ITEM_BYTES: usize = 64 * 1024;

/// The time in which congestion control reaches the window.
const SLOW_START: Duration = Duration::from_millis(1200);
const MEASURED_ROUND_TRIPS: u32 = 4;
