//! Tests that real time does not end simulated connections.

use std::{net::Ipv4Addr, thread, time::Duration};

use rpcnet::{ClientConfig, Server, ServerConfig};
use simulation_tests::{BuildSeeded, first_seed};
use tokio::time::sleep;

#[rpcnet::service]
trait Timer {
    async fn wait(&self, time: Duration);
}

struct Sleeper;

impl Timer for Sleeper {
    async fn wait(&self, time: Duration) {
        sleep(time).await;
    }
}

#[test]
fn calls_outlast_a_real_pause_as_long_as_the_idle_timeout() -> turmoil::Result {
    let mut sim = turmoil::Builder::new().build_seeded(first_seed());
    sim.client("both", async {
        let config = ServerConfig::development().with_simulated_network().with_bind_addr((Ipv4Addr::LOCALHOST, PORT));
        let server = Server::builder(config.build()?).service(TimerServer::new(Sleeper)).start().await?;
        let config = ClientConfig::development().with_simulated_network().with_idle_timeout(IDLE_TIMEOUT);
        let client = TimerClient::connect(server.local_addr(), config.build()?).await?;
        let in_flight = tokio::spawn(client.wait(IDLE_TIMEOUT));
        sleep(IDLE_TIMEOUT / 2).await;

        // Real time passes and virtual time does not, as at a breakpoint or on a busy machine.
        thread::sleep(IDLE_TIMEOUT);

        client.wait(Duration::ZERO).await?;
        Ok(in_flight.await??)
    });
    sim.run()
}

const PORT: u16 = 4433;
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
