//! Runs `rpcnet cluster` with a cluster of two nodes.

use std::{
    io::{BufRead, BufReader, Lines},
    process::{Child, ChildStdout, Command, Stdio},
};

use rpcnet::{ClientConfig, Server, ServerConfig};
use rpcnet_cluster::{ClusterConfig, ClusterKey, ClusterServer, ServerBuilderExt};

use crate::common::{self, TestResult};

/// The option for commands that must succeed. On a busy machine, joining can take longer than the default of 5 s.
const PATIENT: &str = "--timeout=60s";

const KEY_VARIABLE: &str = "RPCNET_CLUSTER_KEY";

/// Returns the key of the test on this thread, which keeps the nodes of concurrent tests out of its cluster.
fn key() -> ClusterKey {
    thread_local!(static KEY: ClusterKey = ClusterKey::generate().expect("random bytes"));
    KEY.with(ClusterKey::clone)
}

/// Runs the command with the test's key. Returns its exit code and its output.
fn run(args: &[&str]) -> Result<(Option<i32>, String), Box<dyn std::error::Error>> {
    common::run_with_env(args, &[(KEY_VARIABLE, &key().to_hex())])
}

fn check(args: &[&str], code: i32, expected: &str) -> TestResult {
    let (actual, text) = run(args)?;
    assert!(actual == Some(code) && text.contains(expected), "{args:?} exits with {actual:?}: {text}");
    Ok(())
}

async fn start(name: &str, seed: Option<&ClusterServer>) -> Result<ClusterServer, Box<dyn std::error::Error>> {
    let config = ClusterConfig::builder()
        .with_key(key())
        .with_membership_sync_client(ClientConfig::development().build()?)
        .with_node_id(name)
        .with_tag("role", "worker")
        .with_gossip_port(0)
        .build()?;
    let server = Server::builder(ServerConfig::development().build()?).enable_cluster(config).start().await?;
    if let Some(seed) = seed {
        server.cluster().join([seed.local_addr()]).await?;
    }
    Ok(server)
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_members_and_events() -> TestResult {
    let one = start("one", None).await?;
    let two = start("two", Some(&one)).await?;
    let addr = one.local_addr().to_string();
    let (code, table) = run(&["cluster", "members", &addr, "--format", "text", PATIENT])?;
    // The tags include the load as soon as the node has reported it.
    let start = format!("two   alive     {:21}  ", two.local_addr().to_string());
    assert!(table.lines().any(|row| row.starts_with(&start) && row.ends_with("role=worker")), "{table}");
    assert_eq!(code, Some(0));
    check(&["cluster", "members", &addr, PATIENT], 0, r#"{"id":"one","#)?;

    check(&["cluster", "wait", &addr, "--filter", "role=worker", "--at-least", "2", PATIENT], 0, r#""id":"two""#)?;
    let missing = ["cluster", "wait", &addr, "--node", "three"];
    check(&missing, 1, "Error: only these nodes are ready: one, two")?;

    let (mut events, mut watch) = (follow("events", &addr)?, follow("watch", &addr)?);
    events.wait_for(r#"{"event":"joined","node":"two""#)?;
    watch.wait_for(r#""id":"two""#)?;
    two.cluster().leave().await?;
    events.wait_for(r#"{"event":"left","node":"two""#)?;
    watch.wait_for(r#""state":"left""#)?;
    Ok(())
}

/// A running `rpcnet cluster events` or `rpcnet cluster watch`, which is killed when this value is dropped.
struct Follower(Child, Lines<BufReader<ChildStdout>>);

fn follow(command: &str, addr: &str) -> Result<Follower, Box<dyn std::error::Error>> {
    let mut child = Command::new(env!("CARGO_BIN_EXE_rpcnet"))
        .args(["cluster", command, addr, PATIENT])
        .env(KEY_VARIABLE, key().to_hex())
        .stdout(Stdio::piped())
        .spawn()?;
    let lines = BufReader::new(child.stdout.take().ok_or("no output")?).lines();
    Ok(Follower(child, lines))
}

impl Follower {
    /// Reads lines until one contains `expected`.
    fn wait_for(&mut self, expected: &str) -> TestResult {
        for line in &mut self.1 {
            if line?.contains(expected) {
                return Ok(());
            }
        }
        Err(format!("the command ended without {expected}").into())
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        // This fails only if the command has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn explains_that_no_member_responds() -> TestResult {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    let target = format!("gossip://{}", silent.local_addr()?);
    check(&["cluster", "members", &target, "--timeout", "200ms"], 1, "Error: no member of a cluster responds at gossip")
}

#[tokio::test(flavor = "multi_thread")]
async fn works_with_the_environment_of_a_running_node() -> TestResult {
    let one = start("one", None).await?;
    let addr = one.local_addr().to_string();
    let (code, text) = common::run_with_env(
        &["cluster", "members", &addr, PATIENT],
        &[("RPCNET_CLUSTER_NODE_ID", "one"), (KEY_VARIABLE, &key().to_hex())],
    )?;
    assert!(code == Some(0) && text.contains(r#""id":"one""#), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tag_cannot_forge_a_row() -> TestResult {
    // This test also covers a cluster without a key. It is the only one, so no other node can join it.
    let config = ClusterConfig::builder().with_tag("note", "a\nforged  alive").with_gossip_port(0).build()?;
    let server = Server::builder(ServerConfig::development().build()?).enable_cluster(config).start().await?;
    let addr = server.local_addr().to_string();
    common::check(&["cluster", "members", &addr, "--format", "text", PATIENT], 0, "note=a\\nforged  alive\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_causes_no_refusal_and_does_not_list_its_earlier_runs() -> TestResult {
    // This server has no membership sync service, which the command asks for.
    let server = Server::builder(ServerConfig::development().build()?).start().await?;
    let addr = server.local_addr().to_string();
    check(&["cluster", "members", &addr, "--timeout=2s"], 1, "no member of a cluster responds")?;
    assert!(server.monitor().refusals().all(|(_, count)| count == 0));

    let one = start("one", None).await?;
    for _ in 0..2 {
        let (code, text) = run(&["cluster", "members", &one.local_addr().to_string(), PATIENT])?;
        assert_eq!((code, text.matches(r#""id":"#).count()), (Some(0), 1), "{text}");
    }
    Ok(())
}
