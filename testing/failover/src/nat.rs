//! Calls 100 workers behind a NAT through two directors, while a worker and a director are killed.
//!
//! ```text
//! this process, directors  ── 10.1.0.0/24 ──  router with masquerading  ── 192.168.0.0/24 ──  workers
//! ```

use std::{
    collections::BTreeMap,
    fs,
    io::{Write, stdout},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use rpcnet_cluster::{ClusterClient, StaticWorkers};
use rustix::process::Signal;
use tokio::{task::JoinSet, time::sleep};

use crate::{
    Outcome,
    namespace::{self, Namespace},
    process,
    roles::{DirectorClient, trusting},
};

const WORKERS: u32 = 100;
const DIRECTORS: [&str; 2] = ["10.1.0.1:7443", "10.1.0.2:7443"];
const CALLERS: usize = 32;

/// Runs the scenario. The process must have a network namespace of its own.
pub(crate) async fn run() -> Outcome {
    let router = Namespace::new().await?;
    let site = Namespace::new().await?;
    connect(router.id(), site.id()).await?;
    let directory = tempfile::tempdir()?;
    let certificates = directory.path().to_str().ok_or("the temporary directory is not UTF-8")?;
    let directors = DIRECTORS.iter().map(|addr| process::start(&[], &["director", certificates, addr]));
    let directors: Vec<_> = directors.collect::<Outcome<_>>()?;
    while fs::read_dir(certificates)?.count() < DIRECTORS.len() {
        sleep(Duration::from_millis(10)).await;
    }
    let arguments = ["dialing-worker", certificates, DIRECTORS[0], DIRECTORS[1]];
    let workers = (0..WORKERS).map(|_| process::start(&site.wrapper(), &arguments));
    let workers: Vec<_> = workers.collect::<Outcome<_>>()?;
    let (config, mut controls) = (trusting(certificates)?.build()?, Vec::new());
    for addr in DIRECTORS {
        let control = DirectorClient::connect(addr, config.clone()).await?;
        control.wait_for_workers(WORKERS).await?;
        controls.push(control);
    }

    let addrs: StaticWorkers = DIRECTORS.iter().map(|addr| addr.parse::<SocketAddr>()).collect::<Result<_, _>>()?;
    let front = DirectorClient::new(ClusterClient::new(addrs, config).channel(""));
    let (calls, mut callers) = (Arc::new(Mutex::new(BTreeMap::<u32, u64>::new())), JoinSet::<Outcome>::new());
    for _ in 0..CALLERS {
        let (front, calls) = (front.clone(), Arc::clone(&calls));
        callers.spawn(async move {
            loop {
                let worker = front.relay().await?;
                *calls.lock().entry(worker).or_default() += 1;
            }
        });
    }
    let mut phase = async |title: &str, workers: u32, seconds| -> Outcome {
        tokio::select! {
            Some(ended) = callers.join_next() => return Err(format!("a call was lost: {:?}", ended?.err()).into()),
            () = sleep(Duration::from_secs(seconds)) => {}
        }
        let mut counts: Vec<_> = std::mem::take(&mut *calls.lock()).into_values().collect();
        counts.sort_unstable();
        if counts.len() < workers as usize {
            return Err(format!("{title}: only {} workers were called", counts.len()).into());
        }
        let (total, living) = (counts.iter().sum::<u64>(), &counts[counts.len() - workers as usize..]);
        let (least, median, most) = (living[0], living[living.len() / 2], living[living.len() - 1]);
        Ok(writeln!(stdout(), "{title}: {total} calls, none lost; per worker {least} to {most}, median {median}")?)
    };

    phase("all running", WORKERS, 10).await?;
    // The host of a killed process reports its closed port. A stopped one is as silent as a machine without power.
    let died_at = SystemTime::now();
    process::signal(&workers[0], Signal::KILL)?;
    process::signal(&workers[1], Signal::STOP)?;
    phase("a worker killed, and one stopped", WORKERS - 2, 10).await?;
    for (worker, fate) in workers.iter().zip(["killed", "stopped"]) {
        let (name, mut last) = (worker.id().ok_or("no process id")?.to_string(), died_at);
        for control in &controls {
            last = last.max(*control.last_attempts().await?.get(&name).ok_or("a director has not called a worker")?);
        }
        let delay = last.duration_since(died_at)?;
        writeln!(stdout(), "  the last call to the {fate} worker started {delay:.0?} after the signal")?;
        if delay > Duration::from_secs(2) {
            return Err("a dead worker got calls after 2 s".into());
        }
    }
    process::signal(&directors[0], Signal::KILL)?;
    phase("a director killed", WORKERS - 2, 10).await
}

/// Connects the namespaces. The directors have no route to the workers.
async fn connect(router: &str, site: &str) -> Outcome {
    let script = format!(
        "ip link set lo up
         ip link add cloud type veth peer name outside netns {router}
         ip address add 10.1.0.1/24 dev cloud; ip address add 10.1.0.2/24 dev cloud; ip link set cloud up
         nsenter --net --target {router} sh -ec '
           ip link add inside type veth peer name site netns {site}
           ip address add 10.1.0.254/24 dev outside; ip link set outside up
           ip address add 192.168.0.1/24 dev inside; ip link set inside up
           echo 1 > /proc/sys/net/ipv4/ip_forward
           nft add table ip nat
           nft add chain ip nat out \"{{ type nat hook postrouting priority srcnat; }}\"
           nft add rule ip nat out oifname outside masquerade random'
         nsenter --net --target {site} sh -ec '
           ip address add 192.168.0.2/24 dev site; ip link set site up
           ip route add default via 192.168.0.1'"
    );
    namespace::configure(&script).await
}
