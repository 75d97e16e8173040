//! The store as three processes.

use std::{env, process::Command, time::Duration};

use anyhow::{Result, ensure};
use openraft::{Vote, raft::VoteRequest};
use replicated_store::{
    NODES,
    client::Session,
    network::PeerClient,
    processes::{Processes, Transport},
    scenes::{catch_up, kill_leader, outgrow},
};
use rpcnet::prelude::*;
use rpcnet_cluster::ClusterClient;
use tokio::time::{sleep, timeout};

const PROGRAM: &str = env!("CARGO_BIN_EXE_replicated-store");
const TRANSPORTS: [Transport; 2] = [Transport::Quic, Transport::Tcp];
const TIME_LIMIT: Duration = Duration::from_secs(180);

#[test]
fn demonstration_runs_to_its_end() -> Result<()> {
    let output = Command::new(PROGRAM).output()?;
    ensure!(String::from_utf8_lossy(&output.stdout).ends_with("its copy of `file-0` has 80000 bytes\n"), "{output:?}");
    Ok(())
}

#[tokio::test]
async fn clients_cannot_make_the_calls_of_nodes() -> Result<()> {
    let processes = Processes::start(PROGRAM, Transport::Quic)?;
    let cluster = ClusterClient::new(processes.nodes()?, processes.client_config().with_wait_for_ready(true).build()?);
    let request = VoteRequest::new(Vote::new(1000, NODES[1].to_owned()), None);
    let error = PeerClient::new(cluster.channel_to(NODES[0])).request_vote(request).await.expect_err("not a node");
    assert_eq!(error.rpc_error().map(RpcError::kind), Some(ErrorKind::PermissionDenied));
    Ok(())
}

#[tokio::test]
async fn writes_resume_soon_after_the_election() -> Result<()> {
    for transport in TRANSPORTS {
        let mut processes = Processes::start(PROGRAM, transport)?;
        let mut session = processes.session()?;
        for _ in 0..5 {
            let failover = timeout(TIME_LIMIT, kill_leader(&mut processes, &mut session)).await??;
            println!("{transport:?}: {failover:?}");
            assert!(failover.first_write < failover.election + Duration::from_millis(500), "{failover:?}");
            // rpcnet's default wait for a restart would take at least this long.
            assert!(failover.first_write < Duration::from_secs(2), "{failover:?}");
            assert_eq!(session.get("counter").await?.expect("a value").value, "after the failover");
            processes.restart(failover.killed)?;
            timeout(TIME_LIMIT, session.wait_for(failover.killed, |status| status.applied > 0)).await?;
        }
    }
    Ok(())
}

/// Set in the copy of a test that runs in a network namespace of its own.
const IS_ISOLATED: &str = "STORE_TEST_IS_ISOLATED";

fn run(command: &str) -> Result<()> {
    ensure!(Command::new("sh").args(["-c", command]).status()?.success(), "`{command}` has failed");
    Ok(())
}

async fn write_and_read_later(mut session: Session) -> Result<()> {
    sleep(Duration::from_secs(20)).await;
    let index = session.put("during", "the snapshot".into()).await?;
    ensure!(session.get("during").await?.is_some_and(|version| version.index == index));
    Ok(())
}

#[tokio::test]
#[ignore = "needs Linux with `unshare`, `ip` and `tc`, and takes two minutes"]
async fn snapshot_on_a_slow_link_causes_no_election() -> Result<()> {
    if env::var_os(IS_ISOLATED).is_none() {
        let mut copy = Command::new("unshare");
        copy.args(["--map-root-user", "--net"]).arg(env::current_exe()?).env(IS_ISOLATED, "1");
        ensure!(copy.args(["--ignored", "--nocapture", "snapshot_on_a_slow_link"]).status()?.success());
        return Ok(());
    }
    run("ip link set lo up mtu 1500")?;
    for transport in TRANSPORTS {
        let mut processes = Processes::start(PROGRAM, transport)?;
        let mut session = processes.session()?;
        let (_, [absent, _]) = session.roles().await?;
        timeout(TIME_LIMIT, session.wait_for(absent, |status| status.applied > 0)).await?;
        processes.kill(absent).await?;
        let index = timeout(TIME_LIMIT, outgrow(absent, &mut session)).await??;
        let (leader, _) = session.roles().await?;
        let term = session.node(leader).status().await?.term;

        // All nodes share this link, and its queue of 100 ms.
        run("tc qdisc add dev lo root tbf rate 10mbit burst 16kb latency 100ms")?;
        let catching_up = timeout(TIME_LIMIT, catch_up(absent, index, &mut processes, &session));
        let (duration, served) = tokio::join!(catching_up, write_and_read_later(session.clone()));
        served?;
        let duration = duration??;
        run("tc qdisc del dev lo root")?;
        println!("{transport:?}: the snapshot has taken {duration:.1?}");
        assert!(duration >= Duration::from_secs(40), "50 MB cannot pass in {duration:?}");
        for name in NODES {
            assert_eq!(session.node(name).status().await?.term, term, "{name} over {transport:?}");
        }
    }
    Ok(())
}
