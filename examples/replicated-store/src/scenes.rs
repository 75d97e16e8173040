//! The faults that the demonstration shows, and that the tests check.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;

use crate::{client::Session, processes::Processes};

const SNAPSHOT_BYTES: usize = 50_000_000;
const VALUE_BYTES: usize = 80_000;

/// The times since a leader was killed.
#[derive(Debug)]
pub struct Failover {
    pub killed: &'static str,
    /// When a client that asks a node every 10 ms has seen a new leader.
    pub election: Duration,
    pub first_write: Duration,
}

/// Kills the leader, and writes the key `counter` as soon as possible.
pub async fn kill_leader(processes: &mut Processes, session: &mut Session) -> Result<Failover> {
    let (killed, [follower, _]) = session.roles().await?;
    let observer = session.clone();
    processes.kill(killed).await?;
    let start = Instant::now();
    let election = async {
        observer.wait_for(follower, |status| status.leader.as_ref().is_some_and(|leader| leader != killed)).await;
        start.elapsed()
    };
    let first_write = async {
        // The first write can be lost with the leader. Writing the same value again does no harm here.
        while session.put("counter", Bytes::from("after the failover")).await.is_err() {}
        start.elapsed()
    };
    let (election, first_write) = tokio::join!(election, first_write);
    Ok(Failover { killed, election, first_write })
}

/// Writes 50 MB while the node `absent` is down, and replaces the logs of the others by snapshots. Returns the index
/// of the last write.
pub async fn outgrow(absent: &str, session: &mut Session) -> Result<u64> {
    let value = Bytes::from(vec![7; VALUE_BYTES]);
    let mut last = 0;
    for number in 0..SNAPSHOT_BYTES / VALUE_BYTES {
        last = session.put(&format!("file-{number}"), value.clone()).await?;
    }
    for name in crate::NODES.into_iter().filter(|name| *name != absent) {
        session.wait_for(name, |status| status.applied >= last).await;
        session.node(name).compact().await.with_context(|| format!("compacting {name}"))?;
    }
    Ok(last)
}

/// Starts a node, and waits until it has the snapshot up to `index`. Returns the time for that.
pub async fn catch_up(
    name: &'static str,
    index: u64,
    processes: &mut Processes,
    session: &Session,
) -> Result<Duration> {
    let start = Instant::now();
    processes.restart(name)?;
    session.wait_for(name, |status| status.snapshot >= index).await;
    Ok(start.elapsed())
}
