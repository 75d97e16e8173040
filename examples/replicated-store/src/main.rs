//! Starts three nodes, kills their leader, and lets it catch up through a snapshot.

use std::{env, path::Path, time::Duration};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use replicated_store::{
    processes::{Processes, Transport, run_node},
    scenes::{Failover, catch_up, kill_leader, outgrow},
};
use rpcnet::prelude::*;
use tokio::time::timeout;

const TIME_LIMIT: Duration = Duration::from_secs(180);

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    match &arguments[..] {
        [] => demonstrate(Transport::Quic).await,
        [option] if option == "--tcp" => demonstrate(Transport::Tcp).await,
        [name, folder, targets @ ..] => run_node(name, Path::new(folder), targets).await,
        _ => bail!("usage: replicated-store [--tcp]"),
    }
}

async fn demonstrate(transport: Transport) -> Result<()> {
    timeout(TIME_LIMIT, run_scenes(transport)).await.context("a node does not answer: see its error above")?
}

async fn run_scenes(transport: Transport) -> Result<()> {
    let mut processes = Processes::start(env::current_exe()?, transport)?;
    let mut session = processes.session()?;
    let (leader, [follower, _]) = session.roles().await?;
    println!("{leader} leads");

    let redirect = session.node(follower).put("counter".into(), Bytes::from("lost")).await;
    println!("a write to {follower} returns {redirect:?}");

    let mut watch = session.watch("counter").await?;
    session.put("counter", Bytes::from("before the failover")).await?;
    println!("the watch sees {:?}", watch.next().await.context("the watch has ended")??);

    let Failover { killed, election, first_write } = kill_leader(&mut processes, &mut session).await?;
    println!(
        "{killed} is killed: another node leads after {election:.0?}, and a write succeeds after {first_write:.0?}"
    );
    println!("the watch sees {:?}", watch.next().await.context("the watch has ended")??);

    println!("writing 50 MB");
    let index = outgrow(killed, &mut session).await?;
    let duration = catch_up(killed, index, &mut processes, &session).await?;
    println!("{killed} has restarted, and has installed the snapshot after {duration:.1?}");
    let mut copy = session.node(killed).watch("file-0".into(), 0).await?;
    println!("its copy of `file-0` has {} bytes", copy.next().await.context("the watch has ended")??.value.len());
    Ok(())
}
