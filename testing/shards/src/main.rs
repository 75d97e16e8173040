//! The programs of `testing/shards/drill`. Each prints lines of the form `TIME KIND DETAILS`.

use std::{
    env,
    io::{Write, stdout},
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Result, bail};
use rpcnet::{ClientConfig, ClientConfigBuilder, Server, ServerConfig};
use rpcnet_cluster::{
    ClusterClient, ClusterConfig, ClusterConfigBuilder, ClusterEvent, ClusterKey, ClusterMembership, ServerBuilderExt,
};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{interval, sleep},
};

const CERTIFICATE: &str = "/run/cert.pem";
const KEY: &str = "/run/key.pem";
const SECOND: Duration = Duration::from_secs(1);
const CALL_INTERVAL: Duration = Duration::from_millis(20);
/// One in this many calls is long.
const LONG_CALL_INTERVAL: u64 = 10;
const LONG_CALL: Duration = Duration::from_secs(3);
const BUSY_CALLS_MAX: u32 = 60;

#[rpcnet::service]
trait Cache {
    /// Returns the node's name after `pause`.
    #[rpc(idempotent, timeout = "30s")]
    async fn get(&self, pause: Duration) -> String;
}

struct Shard(String);

impl Cache for Shard {
    async fn get(&self, pause: Duration) -> String {
        sleep(pause).await;
        self.0.clone()
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["node", name, ip, role, tag_bytes] => node(name, ip, role, tag_bytes.parse()?).await,
        ["caller", name, ip] => caller(name, ip, client_config()).await,
        ["caller", name, ip, "fail-fast"] => caller(name, ip, client_config().with_fail_fast(true)).await,
        _ => bail!("usage: shards node NAME IP ROLE TAG_BYTES | caller NAME IP [fail-fast]"),
    }
}

/// Serves until SIGTERM. SIGUSR1 makes it busy.
async fn node(name: &str, ip: &str, role: &str, tag_bytes: usize) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut busy = signal(SignalKind::user_defined1())?;
    let addr = format!("{ip}:7443");
    let member = member(name)?.with_tag("role", role).with_tag("filler", "x".repeat(tag_bytes)).build()?;
    let config = ServerConfig::builder().with_bind_addr(addr.as_str()).with_cert_and_key(CERTIFICATE, KEY).build()?;
    let server = Server::builder(config).service(CacheServer::new(Shard(name.to_owned())));
    let server = server.enable_cluster(member).start().await?;
    tokio::spawn(print_events(server.cluster().clone()));
    let mut ticks = interval(SECOND / 4);
    loop {
        tokio::select! {
            _ = terminate.recv() => break,
            _ = busy.recv() => drop(tokio::spawn(vary_load(CacheClient::connect(addr.as_str(), client_config().build()?).await?))),
            _ = ticks.tick() => say("state", format_args!("{} {:?}", server.cluster().node_count(), server.readiness())),
        }
    }
    server.shutdown(30 * SECOND).await;
    Ok(())
}

/// Keeps a random number of calls in flight, which changes every second.
async fn vary_load(own: CacheClient) {
    loop {
        for _ in 0..rand::random_range(0..BUSY_CALLS_MAX) {
            tokio::spawn(own.get(SECOND));
        }
        sleep(SECOND).await;
    }
}

async fn caller(name: &str, ip: &str, config: ClientConfigBuilder) -> Result<()> {
    let member = member(name)?.with_server_addr(format!("{ip}:0")).with_gossip_port(7444).build()?;
    let member = ClusterMembership::new(member).await?;
    tokio::spawn(print_events(member.clone()));
    let shards = ClusterClient::new(member, config.build()?).channel("role=shard");
    shards.ready().await?;
    let mut ticks = interval(CALL_INTERVAL);
    for key in 0..u64::MAX {
        ticks.tick().await;
        let pause = if key % LONG_CALL_INTERVAL == 0 { LONG_CALL } else { Duration::ZERO };
        let call = CacheClient::new(shards.to_owner_of(key.to_le_bytes())).get(pause);
        let start = now();
        tokio::spawn(async move {
            match call.await {
                Ok(node) => say("answer", format_args!("{start} {} {node}", pause.as_secs())),
                Err(error) => say("error", format_args!("{start} {error}")),
            }
        });
    }
    Ok(())
}

async fn print_events(member: ClusterMembership) {
    let mut events = member.subscribe();
    while let Some(event) = events.recv().await {
        match event {
            ClusterEvent::NodeFailed(node) => say("failed", &node.id),
            ClusterEvent::NodeUpdated(node) if node.tags.get("load").is_some() => say("load", &node.id),
            _ => {}
        }
    }
}

fn member(name: &str) -> Result<ClusterConfigBuilder> {
    let config = ClusterConfig::builder().with_node_id(name).with_key(ClusterKey::from_bytes([7; 32]));
    Ok(config.with_seeds(["seeds.test:7443"]).with_membership_sync_client(client_config().build()?))
}

fn client_config() -> ClientConfigBuilder {
    ClientConfig::builder().with_ca_cert(CERTIFICATE).with_server_name("shards.test")
}

fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

fn say(kind: &str, details: impl std::fmt::Display) {
    // The drill may have ended.
    let _ = writeln!(stdout(), "{} {kind} {details}", now());
}
