//! The workers, the directors and the gateway.

use std::{
    future::pending,
    io::{Write, stderr, stdout},
    time::Duration,
};

use rpcnet::{
    Channel, Service,
    interceptors::{RequireBearerToken, SendBearerToken},
    prelude::*,
};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, ClusterConfig, ClusterConfigBuilder, ClusterMembership, DialIn, DialInWorkers,
    ServerBuilderExt,
};
use rpcnet_http::Gateway;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

use super::{
    event::Method,
    jobs::{JobsServer, Worker},
    journal::start_sampling,
    layout::{CLIENT_TOKEN, Node, SLOTS_PER_WORKER, Seed},
};
use crate::Outcome;

const DIRECTOR_TOKEN: &str = "director";
const CLUSTER_KEY: &str = "6f1d0c7be2a94358b7c04e19d5a3f862907e4bd1c38a65f20d9b17e4a6c2538f";
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);
const GATEWAY_RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn worker(seed: Seed, node: Node) -> Outcome {
    let config = if seed.dials_in() { ServerConfig::without_port().build()? } else { server_config(seed, node)? };
    let builder = Server::builder(config)
        .interceptor(RequireBearerToken::one_of([DIRECTOR_TOKEN]))
        .service(JobsServer::new(Worker))
        .slots(SLOTS_PER_WORKER, Method::WITH_SLOTS.map(Method::full_name));
    if !seed.dials_in() {
        let server = builder.enable_cluster(member(seed, node)?.with_tag("role", "worker").build()?).start().await?;
        return serve(&server, None).await;
    }
    let server = builder.start().await?;
    DialIn::new(node.to_string(), seed.client_config()?)
        .with_tag("role", "worker")
        .with_director(seed.target(Node::Director1))
        .with_director(seed.target(Node::Director2))
        .start(&server)?;
    serve(&server, None).await
}

pub(super) async fn director(seed: Seed, node: Node) -> Outcome {
    let builder = Server::builder(server_config(seed, node)?).reflection();
    if seed.dials_in() {
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        return forward(builder.service(workers.service()), ClusterClient::new(workers, seed.client_config()?)).await;
    }
    let membership = ClusterMembership::new(member(seed, node)?.with_server_addr(node.addr()).build()?).await?;
    forward(builder, ClusterClient::new(membership.clone(), seed.client_config()?)).await?;
    // A fault may keep the other members from acknowledging this.
    let _ = membership.leave().await;
    Ok(())
}

async fn forward(builder: rpcnet::ServerBuilder, cluster: ClusterClient) -> Outcome {
    let workers = cluster.channel("role=worker");
    let jobs = JobsServer::forward(workers.clone().with_interceptor(SendBearerToken::new(DIRECTOR_TOKEN)?));
    let server = builder.service(jobs.with_interceptor(RequireBearerToken::one_of([CLIENT_TOKEN]))).start().await?;
    serve(&server, Some(workers)).await
}

pub(super) async fn gateway(seed: Seed) -> Outcome {
    let directors = seed.channel_to(&Node::DIRECTORS)?;
    // The gateway needs a director to start, which a fault may prevent.
    let _gateway = loop {
        match Gateway::builder(directors.clone()).with_bind_addr(Node::Gateway.addr()).without_tls().start().await {
            Ok(gateway) => break gateway,
            Err(error) => writeln!(stderr(), "cannot start the gateway: {error}")?,
        }
        sleep(GATEWAY_RETRY_PAUSE).await;
    };
    start_sampling(Some(directors));
    pending().await
}

/// Prints the address of a server from which the Python worker's module can be generated.
pub(crate) async fn serve_schema() -> Outcome {
    let builder = Server::builder(ServerConfig::development().build()?);
    let server = builder.service(JobsServer::new(Worker)).reflection().start().await?;
    writeln!(stdout(), "{}", server.local_addr())?;
    pending().await
}

async fn serve(server: &Server, callees: Option<ClusterChannel>) -> Outcome {
    let mut terminate = signal(SignalKind::terminate())?;
    start_sampling(callees);
    terminate.recv().await;
    server.shutdown(SHUTDOWN_TIMEOUT).await;
    Ok(())
}

fn server_config(seed: Seed, node: Node) -> Outcome<ServerConfig> {
    let config = ServerConfig::builder().with_bind_addr(node.addr()).with_cert_and_key("server.pem", "server-key.pem");
    Ok(config.with_tcp_fallback(true).with_calls_to_clients(seed.dials_in()).build()?)
}

fn member(seed: Seed, node: Node) -> Outcome<ClusterConfigBuilder> {
    let seeds = [Node::Director1, Node::Director2, Node::Worker1].map(|node| node.addr().to_string());
    let config = ClusterConfig::builder().with_node_id(node.to_string().as_str()).with_key(CLUSTER_KEY.parse()?);
    Ok(config.with_seeds(seeds).with_membership_sync_client(seed.client_config()?))
}
