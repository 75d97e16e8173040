//! The task that resolves seeds and passes their addresses to the driver.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{FutureExt, StreamExt};
use tokio::{sync::mpsc, time::sleep};

use super::{
    Command, SeedResolver,
    seed_resolver::{Answer, SeedAddresses},
};
use crate::{Seed, node_state::NodeState};

/// Resolves the seeds at the start, whenever this node knows no other live node, and every minute.
pub(super) struct SeedsTask {
    seeds: Vec<Seed>,
    added: mpsc::Receiver<Vec<Seed>>,
    /// Weak, so that this task does not keep the driver running.
    commands: mpsc::WeakSender<Command>,
    shared: Arc<NodeState>,
    resolver: Arc<SeedResolver>,
    /// The latest answer of each RPC server among the seeds.
    answers: BTreeMap<SocketAddr, Answer>,
    /// The number of consecutive lookups that have found only this node.
    lookups_alone: u32,
}

impl SeedsTask {
    pub(super) fn new(
        seeds: Vec<Seed>,
        added: mpsc::Receiver<Vec<Seed>>,
        commands: mpsc::WeakSender<Command>,
        shared: Arc<NodeState>,
        resolver: Arc<SeedResolver>,
    ) -> Self {
        Self { seeds, added, commands, shared, resolver, answers: BTreeMap::new(), lookups_alone: 0 }
    }

    pub(super) async fn run(mut self) {
        let mut pause = RETRY_MIN;
        loop {
            let is_retry = pause > RETRY_MIN;
            if !self.seeds.is_empty() && !self.resolve_all(is_retry).await {
                return;
            }
            let isolated = self.is_isolated();
            // The first lookup that finds only this node resets the backoff. The next lookups then soon confirm that
            // the node is the founder, and it becomes ready.
            pause = if isolated && self.lookups_alone != 1 { (pause * 2).min(RETRY_MAX) } else { RETRY_MIN };
            tokio::select! {
                () = sleep(if isolated && !self.seeds.is_empty() { pause } else { REFRESH_INTERVAL }) => {}
                added = self.added.recv() => match added {
                    Some(added) => {
                        self.add(added);
                        pause = RETRY_MIN;
                    }
                    None => return,
                },
                () = becomes_isolated(&self.shared), if !isolated => {}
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

    /// Resolves the seeds and passes their gossip addresses to the driver. Returns `false` if the driver has ended.
    async fn resolve_all(&mut self, is_retry: bool) -> bool {
        let SeedAddresses { gossip, rpc, are_self } = self.resolver.resolve(&self.seeds).await;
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
            if sent.as_ref() != Some(&addrs) && !self.send_addresses(&addrs).await {
                return false;
            }
            sent = Some(addrs);
            let Some(next) = asked.next().await else { return true };
            arrived = next;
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

    async fn send_addresses(&self, gossip: &BTreeSet<SocketAddr>) -> bool {
        let others = gossip.iter().copied().filter(|addr| *addr != self.shared.gossip_addr);
        let Some(commands) = self.commands.upgrade() else { return false };
        commands.send(Command::Join(others.take(ADDRESSES_MAX).collect())).await.is_ok()
    }
}

async fn becomes_isolated(shared: &NodeState) {
    let mut changes = shared.changes();
    while shared.view().member_count() > 1 {
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// How often to resolve the seeds again while other nodes are known.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
/// The initial backoff between lookups while no other node is known.
const RETRY_MIN: Duration = Duration::from_millis(500);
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
        let desired =
            DesiredState { tags, degraded: false, unhealthy: BTreeSet::new(), draining: false, keyring: None };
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
        let task = tokio::spawn(SeedsTask::new(seeds, added, commands.downgrade(), alone(), Arc::new(resolver)).run());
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
            assert!(asked.elapsed() <= RETRY_MAX, "{moved:?} after {:?}", asked.elapsed());
        }
        task.abort();
    }

    #[tokio::test]
    async fn node_becomes_and_remains_founder_if_repeated_lookups_find_only_itself() {
        let shared = alone();
        shared.is_founder.store(false, Ordering::Relaxed);
        let (name, known) = watch::channel(Vec::new());
        let (commands, _received) = mpsc::channel(16);
        let (_adder, added) = mpsc::channel(1);
        let mut resolver = SeedResolver::new(Arc::clone(&shared), None);
        resolver.look_up = Box::new(move |seed| {
            let found = if seed.host() == "own.example" { vec![address(1)] } else { known.borrow().clone() };
            std::future::ready(found).boxed()
        });
        let seeds = ["own.example:7946", "all.example:7946"].map(|seed| seed.parse().expect("a seed"));
        let mut task =
            SeedsTask::new(seeds.to_vec(), added, commands.downgrade(), Arc::clone(&shared), Arc::new(resolver));
        let unresolved = vec![];
        let own = vec![1];
        let both = vec![1, 2];
        let other = vec![2];
        let lookups = [&unresolved, &own, &own, &own, &both, &own, &own, &own, &unresolved, &own, &own, &own];
        for (found, is_founder) in lookups.map(|found| (found, false)).into_iter().chain([(&own, true), (&other, true)])
        {
            name.send_replace(found.iter().copied().map(address).collect());
            assert!(task.resolve_all(false).await);
            assert_eq!(shared.is_founder.load(Ordering::Relaxed), is_founder, "{found:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn tries_gossip_on_the_rpc_port_if_a_seed_is_silent() {
        let (commands, mut received) = mpsc::channel(1);
        let (_adder, added) = mpsc::channel(1);
        let resolver = Arc::new(SeedResolver::new(alone(), None));
        let seeds = vec![address(7).into()];
        let task = tokio::spawn(SeedsTask::new(seeds, added, commands.downgrade(), alone(), resolver).run());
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
