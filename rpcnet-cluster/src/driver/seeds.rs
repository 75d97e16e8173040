//! The task that resolves seeds and passes their addresses to the driver.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, StreamExt, future::join};
use tokio::{sync::mpsc, time::sleep};

use super::{
    Command, SeedResolver,
    seed_resolver::{Answer, SeedAddresses},
};
use crate::{Seed, client::unit, node_state::NodeState};

/// Resolves the seeds at the start and every minute. While a seed is missing, it starts with short pauses instead. While
/// all are missing, it also watches their names.
pub(super) struct SeedsTask {
    seeds: Vec<Seed>,
    /// Weak, so that this task does not keep the driver running.
    commands: mpsc::WeakSender<Command>,
    shared: Arc<NodeState>,
    resolver: Arc<SeedResolver>,
    /// The result of the latest lookup.
    found: SeedAddresses,
    /// The gossip addresses of the other seeds, as last passed to the driver.
    sent: BTreeSet<SocketAddr>,
    /// The latest answer of each RPC server among the seeds.
    answers: BTreeMap<SocketAddr, Answer>,
    /// The number of consecutive lookups that have found only this node.
    lookups_alone: u32,
    last_round: Round,
    /// Whether a member has had the address of a seed. That never happens with the address of a NAT or a balancer.
    has_met_seed: AtomicBool,
}

impl SeedsTask {
    pub(super) fn new(
        seeds: Vec<Seed>,
        commands: mpsc::WeakSender<Command>,
        shared: Arc<NodeState>,
        resolver: Arc<SeedResolver>,
    ) -> Self {
        let found = SeedAddresses::default();
        let sent = BTreeSet::new();
        Self {
            seeds,
            commands,
            shared,
            resolver,
            found,
            sent,
            answers: BTreeMap::new(),
            lookups_alone: 0,
            last_round: Round::Complete,
            has_met_seed: AtomicBool::new(false),
        }
    }

    /// Runs until the driver ends. `added` supplies further seeds.
    pub(super) async fn run(mut self, mut added: mpsc::Receiver<Vec<Seed>>) {
        let mut pause = RETRY_MIN;
        loop {
            let is_retry = pause > RETRY_MIN;
            self.last_round = self.resolve_all(is_retry).await;
            match self.last_round {
                Round::Complete => {}
                Round::Outdated => continue,
                Round::Ended => return,
            }
            let alive = self.alive_seeds();
            let is_isolated = self.is_isolated();
            pause = match () {
                // The first lookup that finds only this node resets the backoff. The next lookups then soon confirm
                // that the node is the founder, and it becomes ready.
                () if is_isolated && self.lookups_alone == 1 => RETRY_MIN,
                () if is_isolated => (pause * 2).min(RETRY_MAX),
                () if alive < self.sent.len() => (pause * 2).min(REFRESH_INTERVAL),
                () => REFRESH_INTERVAL,
            };
            let has_lost_seed = || self.alive_seeds() < alive || !is_isolated && self.is_isolated();
            let changed = async {
                tokio::select! {
                    // The pause limits the lookups that the suspicions of a hostile member can cause.
                    _ = join(view_changes_until(&self.shared, has_lost_seed), sleep(RETRY_MIN)) => {}
                    () = self.names_change() => {}
                }
            };
            let added = tokio::select! {
                () = sleep(pause), if !self.seeds.is_empty() => continue,
                () = changed, if !self.seeds.is_empty() => Vec::new(),
                added = added.recv() => match added {
                    Some(added) => added,
                    None => return,
                },
            };
            self.add(added);
            pause = RETRY_MIN;
        }
    }

    /// Returns the number of other seeds that are alive.
    fn alive_seeds(&self) -> usize {
        let view = self.shared.view();
        let alive = view.members().filter(|node| node.is_alive() && self.sent.contains(&node.gossip_address)).count();
        self.has_met_seed.fetch_or(alive > 0, Ordering::Relaxed);
        alive
    }

    fn misses_all_seeds(&self) -> bool {
        let could_meet_one = self.is_isolated() || self.has_met_seed.load(Ordering::Relaxed);
        self.alive_seeds() == 0 && could_meet_one && !self.found.are_self
    }

    /// Waits until the names of the seeds have other addresses. Resolves them only while no seed is alive, because new
    /// seeds join through a live one by themselves.
    async fn names_change(&self) {
        loop {
            // It is enough that one member finds the new seeds.
            let turns = self.shared.view().member_count().div_ceil(WATCHERS_MAX) as u32;
            let interval = WATCH_INTERVAL * turns;
            sleep(interval.mul_f64(0.5 + unit() / 2.0)).await;
            if self.misses_all_seeds() && self.resolver.resolve(&self.seeds).await != self.found {
                return;
            }
        }
    }

    fn add(&mut self, added: Vec<Seed>) {
        for seed in added {
            if !self.seeds.contains(&seed) && self.seeds.len() < SEEDS_MAX {
                self.seeds.push(seed);
            }
        }
    }

    fn is_isolated(&self) -> bool {
        self.shared.view().member_count() <= 1
    }

    /// Resolves the seeds and passes their gossip addresses to the driver.
    async fn resolve_all(&mut self, is_retry: bool) -> Round {
        if self.seeds.is_empty() {
            return Round::Complete;
        }
        self.found = self.resolver.resolve(&self.seeds).await;
        let SeedAddresses { gossip, rpc, are_self } = self.found.clone();
        self.lookups_alone = if are_self { self.lookups_alone + 1 } else { 0 };
        if self.lookups_alone >= FOUNDER_LOOKUPS {
            self.shared.is_founder.store(true, Ordering::Relaxed);
        }
        if are_self {
            return self.send_addresses(&gossip).await;
        }
        self.answers.retain(|server, _| rpc.contains(server));
        let resolver = Arc::clone(&self.resolver);
        let mut asked = resolver.ask(rpc).ready_chunks(SEEDS_MAX);
        // Known addresses do not wait for a server's answer.
        let mut arrived = asked.next().now_or_never().flatten().unwrap_or_default();
        let mut sent = None;
        loop {
            self.answers.extend(arrived);
            let addrs = &gossip | &self.addresses_of_servers(is_retry);
            if sent.as_ref() != Some(&addrs) && self.send_addresses(&addrs).await == Round::Ended {
                return Round::Ended;
            }
            sent = Some(addrs);
            arrived = tokio::select! {
                biased;
                next = asked.next() => match next {
                    Some(next) => next,
                    None => return Round::Complete,
                },
                // A name may have other addresses at each lookup.
                () = self.names_change(), if self.last_round != Round::Outdated => return Round::Outdated,
            };
        }
    }

    /// Returns the gossip addresses of the seeds that name an RPC port.
    fn addresses_of_servers(&self, is_retry: bool) -> BTreeSet<SocketAddr> {
        let mut addrs = BTreeSet::new();
        for (&server, &answer) in &self.answers {
            addrs.extend(answer.gossip_addr(server));
            if is_retry && answer == Answer::Unavailable {
                // The program may have passed the gossip port instead of the RPC port.
                addrs.insert(server);
            }
        }
        addrs
    }

    async fn send_addresses(&mut self, gossip: &BTreeSet<SocketAddr>) -> Round {
        let own = [self.shared.gossip_addr, self.shared.view().local().gossip_address];
        self.sent = gossip.iter().copied().filter(|addr| !own.contains(addr)).take(ADDRESSES_MAX).collect();
        let Some(commands) = self.commands.upgrade() else { return Round::Ended };
        match commands.send(Command::Join(self.sent.iter().copied().collect())).await {
            Ok(()) => Round::Complete,
            Err(_) => Round::Ended,
        }
    }
}

/// The result of resolving the seeds once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    Complete,
    /// The names have changed while their old addresses were asked.
    Outdated,
    /// The driver has ended.
    Ended,
}

async fn view_changes_until(shared: &NodeState, condition: impl Fn() -> bool) {
    // This cannot fail, because `shared` contains the sender.
    let _ = shared.changes().wait_for(|_| condition()).await;
}

/// The longest pause between lookups while no seed is alive, in a cluster of up to [`WATCHERS_MAX`] nodes.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Larger clusters make as many of these lookups in total as one of this size.
const WATCHERS_MAX: usize = 8;
/// How often to resolve the seeds again while all of them are alive.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The initial backoff between attempts to reach a missing seed.
const RETRY_MIN: Duration = Duration::from_millis(500);
/// The longest backoff while no other node is known.
const RETRY_MAX: Duration = Duration::from_secs(8);
/// The number of consecutive lookups that must find only this node before it counts as the founder of the cluster. They
/// take 3.5 s in total, so that DNS has time to learn of other nodes that start at the same time.
const FOUNDER_LOOKUPS: u32 = 4;
const SEEDS_MAX: usize = 64;
const ADDRESSES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use tokio::{
        sync::{broadcast, watch},
        time::Instant,
    };

    use super::*;
    use crate::{
        Node, View,
        membership::{Identity, MemberState, Membership, NodeSecrets, Settings, Tags, Time},
        node_state::DesiredState,
    };

    fn address(last: u8) -> SocketAddr {
        ([10, 0, 0, last], 7946).into()
    }

    /// The state of a node that knows no other node.
    fn alone() -> Arc<NodeState> {
        let id = crate::NodeId::new("alone").expect("short");
        let tags = Tags::default();
        let identity = Identity {
            id: id.clone(),
            gossip_address: address(1),
            rpc_address: address(1),
            generation: 1,
            tags: tags.clone(),
            secrets: NodeSecrets::new([1; 32]),
        };
        let core = Membership::new(Settings::default(), identity, 1, Time::ZERO).expect("the defaults are valid");
        let view = View::new(Arc::new(Node::new(Arc::clone(core.local()), MemberState::Alive)));
        let desired = DesiredState {
            tags,
            reports_load: false,
            degraded: false,
            unhealthy: BTreeSet::new(),
            draining: false,
            keyring: None,
        };
        Arc::new(NodeState::new(id, address(1), view, desired, &broadcast::Sender::new(1)))
    }

    #[tokio::test(start_paused = true)]
    async fn retries_unknown_names_and_notices_changed_addresses() {
        let (name, known) = watch::channel(Vec::new());
        let (commands, mut received) = mpsc::channel(1);
        let (_adder, added) = mpsc::channel(1);
        let seeds = vec!["gossip://seed.example:7946".parse().expect("a seed")];
        let mut resolver = SeedResolver::new(alone(), None);
        resolver.look_up = Box::new(move |_| std::future::ready(known.borrow().clone()).boxed());
        let task = tokio::spawn(SeedsTask::new(seeds, commands.downgrade(), alone(), Arc::new(resolver)).run(added));
        for moved in [vec![], vec![], vec![address(7)], vec![address(8), address(9)]] {
            name.send_replace(moved.clone());
            let asked = Instant::now();
            loop {
                let Some(Command::Join(addrs)) = received.recv().await else {
                    panic!("expected the addresses of seeds from the task")
                };
                if addrs == moved {
                    break;
                }
            }
            let limit = if moved.is_empty() { RETRY_MAX } else { WATCH_INTERVAL };
            assert!(asked.elapsed() <= limit, "{moved:?} after {:?}", asked.elapsed());
        }
        task.abort();
    }

    #[tokio::test]
    async fn node_becomes_and_remains_founder_if_repeated_lookups_find_only_itself() {
        let shared = alone();
        shared.is_founder.store(false, Ordering::Relaxed);
        let (name, known) = watch::channel(Vec::new());
        let (commands, _received) = mpsc::channel(16);
        let mut resolver = SeedResolver::new(Arc::clone(&shared), None);
        resolver.look_up = Box::new(move |seed| {
            let found = if seed.host() == "own.example" { vec![address(1)] } else { known.borrow().clone() };
            std::future::ready(found).boxed()
        });
        let seeds = ["own.example:7946", "all.example:7946"].map(|seed| seed.parse().expect("a seed"));
        let mut task = SeedsTask::new(seeds.to_vec(), commands.downgrade(), Arc::clone(&shared), Arc::new(resolver));
        let unresolved = vec![];
        let own = vec![1];
        let both = vec![1, 2];
        let other = vec![2];
        let lookups = [&unresolved, &own, &own, &own, &both, &own, &own, &own, &unresolved, &own, &own, &own];
        for (found, is_founder) in lookups.map(|found| (found, false)).into_iter().chain([(&own, true), (&other, true)])
        {
            name.send_replace(found.iter().copied().map(address).collect());
            assert_eq!(task.resolve_all(false).await, Round::Complete);
            assert_eq!(shared.is_founder.load(Ordering::Relaxed), is_founder, "{found:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn tries_gossip_on_the_rpc_port_if_a_seed_is_silent() {
        let (commands, mut received) = mpsc::channel(1);
        let (_adder, added) = mpsc::channel(1);
        let resolver = Arc::new(SeedResolver::new(alone(), None));
        let seeds = vec![address(7).into()];
        let task = tokio::spawn(SeedsTask::new(seeds, commands.downgrade(), alone(), resolver).run(added));
        let next = SocketAddr::new(address(7).ip(), address(7).port() + 1);
        for expected in [vec![next], vec![address(7), next]] {
            let Some(Command::Join(addrs)) = received.recv().await else {
                panic!("expected the addresses of seeds from the task")
            };
            assert_eq!(addrs, expected);
        }
        task.abort();
    }
}
