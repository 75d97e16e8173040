//! One attack: starts a cluster, makes calls, and kills and restarts a worker.

use std::{
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use rpcnet::{ClientConfig, RpcError};
use rpcnet_cluster::{ClusterChannel, ClusterClient, ClusterEvent, ClusterMembership, Events};
use tokio::{
    process::{Child, Command},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    Arguments, Attack, NEWCOMER, Network, Outcome, WORKERS, hostile,
    views::{CLIENT, INTERVAL, Views, Workers, only, workers_in},
    worker::{WorkClient, name},
};

/// The effect of one attack.
pub(crate) struct Effect {
    calls: u64,
    failed: u64,
    hijacked: u64,
    /// The longest time for which a running worker was missing from a view, or had a wrong record there.
    missing: Duration,
    /// The time from the crash of the killed worker until all nodes noticed it. `None` if this took too long.
    detected: Option<Duration>,
    /// The time from the restart of the killed worker until all nodes noticed it. `None` if this took too long.
    returned: Option<Duration>,
    /// The time from the start of a new worker until all nodes noticed it. `None` if this took too long.
    joined: Option<Duration>,
}

impl Effect {
    pub(crate) fn holds(&self) -> bool {
        self.failed == 0
            && self.hijacked == 0
            && self.missing <= MISSING_MAX
            && self.detected.is_some_and(|after| after <= DETECTED_WITHIN)
            && [self.returned, self.joined].iter().all(|after| after.is_some_and(|after| after <= JOINED_WITHIN))
    }

    pub(crate) fn row(&self, attack: Attack) -> [String; 9] {
        let seconds =
            |time: Option<Duration>| time.map_or("never".to_owned(), |time| format!("{:.2} s", time.as_secs_f64()));
        [
            attack.name(),
            self.calls.to_string(),
            self.failed.to_string(),
            self.hijacked.to_string(),
            seconds(Some(self.missing)),
            seconds(self.detected),
            seconds(self.returned),
            seconds(self.joined),
            if self.holds() { "" } else { "SUCCEEDED" }.to_owned(),
        ]
    }
}

pub(crate) async fn run(arguments: &Arguments, attack: Attack) -> Outcome<Effect> {
    let (network, views) = (Network(arguments.network), Arc::new(Views::default()));
    let start_worker = |number| start_worker(arguments, number, &views);
    let mut workers = (1..=WORKERS).map(start_worker).collect::<Outcome<Vec<_>>>()?;
    let cluster = ClusterMembership::new(network.member("client")?.build()?).await?;
    let config = ClientConfig::development().with_timeout(Duration::from_secs(5)).build()?;
    let client = ClusterClient::new(cluster.clone(), config);
    let channel = client.channel("role=worker");
    timeout(START_WITHIN, channel.wait_for_workers(usize::from(WORKERS))).await??;
    let events = cluster.subscribe();
    let hostile = start(arguments, &["--hostile", &attack.name()])?;
    timeout(START_WITHIN, forgery_arrives(events)).await.map_err(|_| "the nodes ignore the forged packets")?;

    let counts = Arc::new(Counts::default());
    let mut running: Workers = (1..=WORKERS).map(only).sum();
    counts.running.store(running, Relaxed);
    let mut tasks = JoinSet::new();
    for _ in 0..CALLERS {
        tasks.spawn(call(WorkClient::new(channel.clone()), Arc::clone(&counts)));
    }
    tasks.spawn(watch(cluster.clone(), network, Arc::clone(&views), Arc::clone(&counts)));
    sleep(Duration::from_secs(arguments.seconds)).await;

    running &= !only(VICTIM);
    counts.running.store(running, Relaxed);
    workers[usize::from(VICTIM) - 1].kill().await?;
    let detected = until(|| views.seen_by_any(running) & only(VICTIM) == 0).await;
    // Gives the hostile member time to take the place of the killed worker.
    sleep(PAUSE).await;
    let mut join = async |number| {
        workers.push(start_worker(number)?);
        let all = running | only(number);
        let joined = until(|| views.seen_by_all(all) & all == all).await;
        if joined.is_some() {
            running = all;
            counts.running.store(running, Relaxed);
        }
        Outcome::Ok(joined)
    };
    let (returned, joined) = (join(VICTIM).await?, join(NEWCOMER).await?);
    sleep(PAUSE).await;
    tasks.shutdown().await;
    // The next attack uses the same addresses, so it must wait until these processes have ended.
    for mut process in workers.into_iter().chain([hostile]) {
        process.kill().await?;
    }
    Ok(Effect {
        calls: counts.calls.load(Relaxed),
        failed: counts.failed.load(Relaxed),
        hijacked: counts.hijacked.load(Relaxed),
        missing: Duration::from_millis(counts.missing_millis.load(Relaxed)),
        detected,
        returned,
        joined,
    })
}

/// Waits until the client suspects the hostile member, whose first forged packets claim that it has failed.
async fn forgery_arrives(mut events: Events) {
    while let Some(event) = events.recv().await {
        if matches!(event, ClusterEvent::NodeSuspect(node, _) if node.id.as_str() == hostile::NAME) {
            return;
        }
    }
}

#[derive(Default)]
struct Counts {
    calls: AtomicU64,
    failed: AtomicU64,
    hijacked: AtomicU64,
    missing_millis: AtomicU64,
    /// The [`Workers`] that have joined and are running. Failed calls to the killed worker are not counted while it is
    /// not among them.
    running: AtomicU8,
}

/// Makes one call after the other.
async fn call(client: WorkClient<ClusterChannel>, counts: Arc<Counts>) {
    loop {
        counts.calls.fetch_add(1, Relaxed);
        match client.name().await {
            Ok(name) if name.starts_with("worker-") => {}
            Ok(_) => _ = counts.hijacked.fetch_add(1, Relaxed),
            Err(error) => {
                let is_victim =
                    error.rpc_error().and_then(RpcError::worker).is_some_and(|worker| worker == name(VICTIM));
                if !(is_victim && counts.running.load(Relaxed) & only(VICTIM) == 0) {
                    eprintln!("a call failed: {error}");
                    counts.failed.fetch_add(1, Relaxed);
                }
            }
        }
    }
}

/// Measures for how long a running worker is missing from the view of any honest node.
async fn watch(cluster: ClusterMembership, network: Network, views: Arc<Views>, counts: Arc<Counts>) {
    let mut seen_at = [Instant::now(); NEWCOMER as usize];
    loop {
        views.set(CLIENT, workers_in(&cluster.view(), network));
        let (running, now) = (counts.running.load(Relaxed), Instant::now());
        let missing = running & !views.seen_by_all(running);
        for (number, seen_at) in (1..).zip(&mut seen_at) {
            if missing & only(number) == 0 {
                *seen_at = now;
            }
            counts.missing_millis.fetch_max((now - *seen_at).as_millis() as u64, Relaxed);
        }
        sleep(INTERVAL).await;
    }
}

/// Returns the time until a condition is true, or `None` if this takes too long.
async fn until(condition: impl Fn() -> bool) -> Option<Duration> {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() > GIVE_UP_AFTER {
            return None;
        }
        sleep(INTERVAL).await;
    }
    Some(start.elapsed())
}

fn start_worker(arguments: &Arguments, number: u8, views: &Arc<Views>) -> Outcome<Child> {
    let text = number.to_string();
    let mut options = vec!["--worker", &text];
    if arguments.without_identity_keys {
        options.push("--without-identity-keys");
    }
    let mut worker = start(arguments, &options)?;
    tokio::spawn(Arc::clone(views).read(number, worker.stdout.take().ok_or("a worker has no standard output")?));
    Ok(worker)
}

fn start(arguments: &Arguments, options: &[&str]) -> Outcome<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(options).args(["--network", &arguments.network.to_string()]);
    Ok(command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?)
}

/// The worker that is killed.
const VICTIM: u8 = 3;
const CALLERS: usize = 16;
const PAUSE: Duration = Duration::from_secs(3);
const START_WITHIN: Duration = Duration::from_secs(20);
const GIVE_UP_AFTER: Duration = Duration::from_secs(20);

/// An attack has succeeded if its [`Effect`] exceeds one of these limits.
const MISSING_MAX: Duration = Duration::from_secs(2);
const DETECTED_WITHIN: Duration = Duration::from_secs(6);
const JOINED_WITHIN: Duration = Duration::from_secs(2);
