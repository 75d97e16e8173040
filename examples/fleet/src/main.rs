//! A control plane with two replicas behind one address, and two agents that dial in: `cargo run -p fleet`.
//!
//! All parts run in this process, on loopback. This file plays the operator.

mod agent;
mod api;
mod network;
mod replica;
mod store;

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use rpcnet::{ClientConfigBuilder, prelude::*, streaming::ByteStream};
use rpcnet_cluster::StaticWorkers;
use tokio::{
    io::copy_bidirectional,
    net::TcpListener,
    time::{sleep, timeout},
};

use api::{AgentClient, CONTROL, ControlClient, OPERATOR};
use network::ANY_PORT;
use store::Store;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const WAIT_MAX: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let store = Arc::new(Store::new()?);
    let (port_1, port_2) = (std::net::TcpListener::bind(ANY_PORT)?, std::net::TcpListener::bind(ANY_PORT)?);
    let addrs = [port_1.local_addr()?, port_2.local_addr()?];
    let replicas = StaticWorkers::from_targets(addrs.map(|addr| format!("tcp://{addr}")));
    let replica_1 = replica::start("replica-1", port_1, replicas.clone(), &store).await?;
    let replica_2 = replica::start("replica-2", port_2, replicas, &store).await?;
    let balancer = format!("tcp://{}", network::start_balancer(addrs).await?);

    // The balancer sends the agents to replica 1. The operator calls replica 2, so that each call crosses both.
    let config = client_config(store.ca_cert()).with_identity(store.identity(OPERATOR)?).build()?;
    let client = Client::connect(format!("tcp://{}", replica_2.local_addr()), config).await?;
    let (control, agents) = (ControlClient::new(client.clone()), AgentClient::new(client));

    let mut machines = Vec::new();
    for name in ["web-1", "web-2"] {
        let token = control.invite(name.into()).await?;
        let config = agent::enrol(&balancer, store.ca_cert(), token).await?;
        machines.push(agent::start(name, &balancer, config).await?);
    }
    until(async || control.list().await.is_ok_and(|names| names.len() == 2)).await?;
    println!("replica-2 lists {:?}", control.list().await?);
    println!("whoami: {}", agents.run("web-1".into(), "whoami".into()).await?);

    let web_server = network::start_web_server().await?;
    let listener = TcpListener::bind(ANY_PORT).await?;
    let entrance = listener.local_addr()?;
    tokio::select! {
        result = forward_port(listener, &agents, "web-1", web_server.port()) => result?,
        response = network::get(entrance) => println!("through the tunnel: {:?}", response?),
    }

    control.revoke("web-2".into()).await?;
    until(async || control.list().await.is_ok_and(|names| names == ["web-1"])).await?;
    match agents.run("web-2".into(), "whoami".into()).await {
        Ok(output) => bail!("the revoked agent has answered: {output}"),
        Err(error) => println!("web-2 is revoked: {:?}", error.kind()),
    }

    println!("replica-1 is killed");
    replica_1.shutdown_now().await;
    // Calls can fail until the agent has reconnected through the balancer. This command is safe to repeat.
    until(async || agents.run("web-1".into(), "whoami".into()).await.is_ok()).await?;
    println!("whoami: {}", agents.run("web-1".into(), "whoami".into()).await?);
    Ok(())
}

/// Connects each client of `listener` to a port on an agent's machine, like `ssh -L`.
async fn forward_port(listener: TcpListener, agents: &AgentClient, agent: &str, port: u16) -> anyhow::Result<()> {
    loop {
        let (mut socket, _) = listener.accept().await?;
        let mut tunnel = ByteStream::open(|input| agents.tunnel(agent.into(), port, input)).await?;
        tokio::spawn(async move { copy_bidirectional(&mut socket, &mut tunnel).await });
    }
}

/// Returns the settings with which every program verifies the replicas.
fn client_config(ca_cert: String) -> ClientConfigBuilder {
    ClientConfig::builder().with_ca_cert(ca_cert).with_server_name(CONTROL)
}

/// Waits for a change in the fleet, which takes a moment to reach each replica.
async fn until(is_done: impl AsyncFn() -> bool) -> anyhow::Result<()> {
    let poll = async {
        while !is_done().await {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(WAIT_MAX, poll).await.context("the fleet has not reached the expected state")
}
