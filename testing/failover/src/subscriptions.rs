//! Kills a worker that has thousands of subscriptions, and measures when they continue at the other workers.

use std::{
    io::{Write, stdout},
    net::{SocketAddr, UdpSocket},
    time::Duration,
};

use rpcnet::prelude::*;
use rpcnet_cluster::{ClusterClient, StaticWorkers};
use rustix::process::Signal;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    Outcome, process,
    roles::{SUBSCRIPTIONS_MAX, WorkClient},
};

const WORKERS: usize = 3;
const ITEMS_PER_SECOND: u32 = 1;
/// How long the subscriptions run before the kill.
const STEADY_TIME: Duration = Duration::from_secs(3);
const TIME_LIMIT: Duration = Duration::from_secs(60);

pub(crate) async fn run(subscriptions: usize) -> Outcome {
    let sockets: Vec<_> = (0..WORKERS).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addrs: Vec<SocketAddr> = sockets.into_iter().map(|socket| socket.local_addr()).collect::<Result<_, _>>()?;
    let start = |addr: &SocketAddr| process::start(&[], &["subscribed-worker", &addr.to_string()]);
    let config = ClientConfig::development().with_max_streaming_calls_per_connection(SUBSCRIPTIONS_MAX).build()?;
    let channel = ClusterClient::new(StaticWorkers::from_iter(addrs.clone()), config).channel("");

    // The other workers start later, so that the first one gets all subscriptions.
    let victim = start(&addrs[0])?;
    let victims_id = victim.id().ok_or("the worker has ended")?;
    channel.ready().await?;
    let client = WorkClient::new(channel.clone());
    let mut readers = JoinSet::new();
    for _ in 0..subscriptions {
        readers.spawn(read_until_moved(client.count(0, u64::MAX, ITEMS_PER_SECOND).await?, victims_id));
    }
    let _others = addrs[1..].iter().map(start).collect::<Outcome<Vec<_>>>()?;
    channel.wait_for_workers(WORKERS).await?;
    sleep(STEADY_TIME).await;

    process::signal(&victim, Signal::KILL)?;
    let killed_at = Instant::now();
    let moved = timeout(TIME_LIMIT, readers.join_all()).await?.into_iter().collect::<Outcome<Vec<_>>>()?;
    let mut pauses: Vec<_> = moved.iter().map(|(moved_at, _)| *moved_at - killed_at).collect();
    pauses.sort();
    let percentile =
        |percent: usize| pauses.get(pauses.len().saturating_sub(1) * percent / 100).ok_or("no subscription");
    writeln!(stdout(), "{subscriptions} subscriptions continue, each item once and in order")?;
    let [median, most, all] = [percentile(50)?, percentile(99)?, percentile(100)?];
    writeln!(stdout(), "  after the kill: half within {median:.2?}, 99% within {most:.2?}, all within {all:.2?}")?;
    Ok(())
}

type Items = ResponseStream<(u64, u32), String>;

/// Returns the time of the first item from another worker than `victim`, and the stream, which stays open.
async fn read_until_moved(mut items: Items, victim: u32) -> Outcome<(Instant, Items)> {
    let mut expected = 0;
    loop {
        let (number, worker) = items.next().await.ok_or("a subscription has ended")??;
        if number != expected {
            return Err(format!("expected item {expected}, got {number}").into());
        }
        if worker != victim {
            return Ok((Instant::now(), items));
        }
        expected += 1;
    }
}
