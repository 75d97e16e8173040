//! Tests of restarting and stopping workers, and of replacing their connections, while calls are in flight.

use std::{sync::Arc, time::Duration};

use super::workers::{EventCounter, EventCounts, WorkClient, WorkServer, Worker, client_config, connected, join};
use crate::common::{config, start};
use rpcnet::{CallError, Identity, ShutdownOutcome, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers, WorkerInfo};
use tokio::{sync::Semaphore, task::JoinSet};

#[derive(Clone, Copy, Debug)]
enum Shape {
    Unary,
    ServerStreaming,
    ClientStreaming,
    Bidirectional,
}

const SHAPES: [Shape; 4] = [Shape::Unary, Shape::ServerStreaming, Shape::ClientStreaming, Shape::Bidirectional];

/// Makes one call of a method that is not idempotent.
async fn call(client: &WorkClient<ClusterChannel>, shape: Shape) -> Result<(), CallError<String>> {
    let numbers = || rpcnet::stream::iter(0..100);
    match shape {
        Shape::Unary => drop(client.name_once().await?),
        Shape::ServerStreaming => {
            let mut items = client.count(0).await?.take(100);
            while let Some(item) = items.next().await {
                item?;
            }
        }
        Shape::ClientStreaming => assert_eq!(client.sum(numbers()).await?, 4_950),
        Shape::Bidirectional => {
            let mut doubled = client.double(numbers()).await?;
            while let Some(number) = doubled.next().await {
                number?;
            }
        }
    }
    Ok(())
}

/// Callers that make unary and streaming calls until they are stopped.
struct Load {
    callers: JoinSet<u32>,
    stop: Arc<Semaphore>,
}

impl Load {
    fn start(client: &WorkClient<ClusterChannel>) -> Self {
        let (mut callers, stop) = (JoinSet::new(), Arc::new(Semaphore::new(0)));
        for shape in SHAPES.into_iter().cycle().take(8) {
            let (client, stop) = (client.clone(), Arc::clone(&stop));
            callers.spawn(async move {
                let mut calls = 0_u32;
                while !stop.is_closed() {
                    call(&client, shape).await.unwrap_or_else(|error| panic!("{shape:?}, call {calls}: {error}"));
                    calls += 1;
                }
                calls
            });
        }
        Self { callers, stop }
    }

    /// Stops the callers. Panics if a call has failed.
    async fn stop(mut self) {
        self.stop.close();
        while let Some(calls) = self.callers.join_next().await {
            assert!(calls.expect("no call has failed") > 0);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_during_a_rolling_restart_of_a_cluster() {
    let director = start(config("director")).await;
    let workers = ["one", "two", "three"].map(Worker::new);
    let mut servers = Vec::new();
    for worker in &workers {
        servers.push(join(worker, &director, &[]).await);
    }
    let seen = EventCounter::new();
    let cluster = ClusterClient::builder(director.clone(), client_config()).with_observer(seen.clone()).start();
    let client = connected(&cluster, "role=worker", 3).await;
    let load = Load::start(&client);
    for (worker, server) in workers.iter().zip(&mut servers) {
        let name = worker.id().to_string();
        let before = seen.now().connected.get(&name).copied().unwrap_or_default();
        // The streams keep the threads busy, so they take many seconds on a busy machine.
        assert_eq!(server.shutdown(Duration::from_secs(120)).await, ShutdownOutcome::Complete);
        *server = join(worker, &director, &[]).await;
        seen.until("the worker to reconnect", |seen| seen.connected.get(&name).is_some_and(|times| *times > before))
            .await;
    }
    load.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_certificates_and_old_connections_are_replaced() {
    let [old, new] = [(); 2].map(|()| Identity::self_signed(["127.0.0.1"]).expect("a valid name"));
    let with_identity = |identity: &Identity| ServerConfig::builder().with_identity(identity.clone());
    let config = with_identity(&old).with_bind_addr(([127, 0, 0, 1], 0)).with_max_connection_age(AGE_MAX);
    let config = config.build().expect("a valid configuration");
    let worker = Worker::new("one");
    let server = Server::builder(config.clone()).service(WorkServer::new(worker.clone()));
    let server = server.start().await.expect("a free port");

    let workers = StaticWorkers::new([WorkerInfo::new(worker.id(), server.local_addr())]);
    let trusted = [&old, &new].map(Identity::certificate_pem).concat();
    let client_config = ClientConfig::builder().with_ca_cert(trusted).with_timeout(Duration::from_secs(60));
    let seen = EventCounter::new();
    let cluster = ClusterClient::builder(workers, client_config.build().expect("a valid configuration"));
    let cluster = cluster.with_observer(seen.clone()).start();
    let client = connected(&cluster, "", 1).await;
    let load = Load::start(&client);
    let connections = |seen: &EventCounts| seen.connected.get("one").copied().unwrap_or_default();
    seen.until("a new connection", |seen| connections(seen) >= 2).await;
    config.replace_certificates(&with_identity(&new).build().expect("valid")).expect("valid");
    seen.until("connections with the new certificate", |seen| connections(seen) >= 4).await;
    load.stop().await;
}

/// The maximum age of connections. It is short, so that several connections are replaced during the test.
const AGE_MAX: Duration = Duration::from_secs(1);

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_takes_over_a_port_joins_while_its_predecessor_drains() {
    use crate::common::within;
    use rpcnet_cluster::ServerBuilderExt;

    let (director, directory) = (start(config("director")).await, tempfile::tempdir().expect("a directory"));
    let socket = directory.path().join("handover.sock");
    let (mut members, mut addr, mut gossip_port) = (Vec::new(), "127.0.0.1:0".to_owned(), 0);
    for _ in 0..2 {
        let server = ServerConfig::development().with_bind_addr(addr).with_handover_socket(&socket).build();
        let node = config("member").with_gossip_port(gossip_port).build().expect("valid");
        let member = Server::builder(server.expect("valid")).enable_cluster(node).start().await.expect("it takes over");
        within("the node to join", member.cluster().join([director.to_seed()])).await.expect("its name is free");
        (addr, gossip_port) = (member.local_addr().to_string(), member.cluster().gossip_addr().port());
        members.push(member);
    }
}
