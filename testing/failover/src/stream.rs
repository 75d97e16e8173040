//! Reads a million numbered items while their worker is killed, stopped or drained every second.

use std::{
    io::{Write, stdout},
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers};
use rustix::process::Signal;
use tokio::{process::Child, time::Instant};

use crate::{
    Outcome, process,
    roles::{WorkClient, start_director},
};

const ITEMS: u64 = 1_000_000;
const WORKERS: usize = 4;
const FAULTS: [(&str, Signal); 3] = [("kill", Signal::KILL), ("stop", Signal::STOP), ("drain", Signal::TERM)];

/// Runs the scenario for both kinds of workers. Without pauses, each stream takes `seconds`.
pub(crate) async fn run(seconds: u32) -> Outcome {
    let sockets: Vec<_> = (0..WORKERS).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addrs: Vec<SocketAddr> = sockets.into_iter().map(|socket| socket.local_addr()).collect::<Result<_, _>>()?;
    let client = ClusterClient::new(StaticWorkers::from_iter(addrs.clone()), ClientConfig::development().build()?);
    let start = |index: usize| process::start(&[], &["listening-worker", &addrs[index].to_string()]);
    measure("listening workers", client.channel(""), start, seconds).await?;
    client.close().await;

    let directory = tempfile::tempdir()?;
    let certificates = directory.path().to_str().ok_or("the temporary directory is not UTF-8")?;
    let (director, channel) = start_director(certificates, "127.0.0.1:0").await?;
    let start = |_| process::start(&[], &["dialing-worker", certificates, &director.local_addr().to_string()]);
    measure("workers that dial in", channel, start, seconds).await
}

async fn measure(
    title: &str,
    channel: ClusterChannel,
    start: impl Fn(usize) -> Outcome<Child>,
    seconds: u32,
) -> Outcome {
    let mut workers: Vec<_> = (0..WORKERS).map(&start).collect::<Outcome<_>>()?;
    channel.wait_for_workers(WORKERS).await?;
    let mut items = WorkClient::new(channel).count(0, ITEMS, ITEMS as u32 / seconds.max(1)).await?;
    // The longest pause after each fault, until the next one.
    let (mut pauses, mut victim) = (Vec::<Duration>::new(), None);
    let (mut received, mut last_at, mut fault_at) = (0, Instant::now(), Instant::now() + Duration::from_secs(1));
    while let Some(item) = items.next().await {
        let ((number, worker), now) = (item?, Instant::now());
        if number != received {
            return Err(format!("{title}: expected item {received}, got {number}").into());
        }
        if let Some(longest) = pauses.last_mut() {
            *longest = (now - last_at).max(*longest);
        }
        (received, last_at) = (received + 1, now);
        if now < fault_at {
            continue;
        }
        let index = workers.iter().position(|child| child.id() == Some(worker)).ok_or("an unknown worker")?;
        match victim.replace(index) {
            Some(previous) if previous == index => return Err(format!("{title}: the stream has not moved").into()),
            Some(previous) => {
                workers[previous].kill().await?;
                workers[previous] = start(previous)?;
            }
            None => {}
        }
        process::signal(&workers[index], FAULTS[pauses.len() % FAULTS.len()].1)?;
        pauses.push(Duration::ZERO);
        (last_at, fault_at) = (Instant::now(), fault_at + Duration::from_secs(1));
    }
    if received != ITEMS {
        return Err(format!("{title}: the stream ended after {received} items").into());
    }
    writeln!(stdout(), "{title}: {received} items, each once and in order, {} resumptions", items.resumptions())?;
    for (offset, (fault, _)) in FAULTS.iter().enumerate() {
        let mut pauses: Vec<_> = pauses.iter().skip(offset).step_by(FAULTS.len()).collect();
        pauses.sort();
        let (Some(median), Some(longest)) = (pauses.get(pauses.len() / 2), pauses.last()) else { continue };
        writeln!(stdout(), "  pause after {} x {fault}: median {median:.0?}, longest {longest:.0?}", pauses.len())?;
    }
    Ok(())
}
