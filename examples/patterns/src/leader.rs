//! One node at a time is the leader, for work that must not be done twice.
//!
//! Gossip alone cannot guarantee this. Nodes learn about changes at different times, and after a partition each side
//! has its own view, so two nodes may both conclude that they are the leader. Here, gossip only decides which node
//! applies for leadership. A node is the leader if more than half of all nodes have granted it a lease, and no node
//! grants two leases at a time.
//!
//! This has limits, too. The clocks of all nodes must run at about the same speed. And a leader that is suspended in
//! the middle of its work may continue after its lease has expired: storage should therefore reject writes of former
//! leaders, for example by a number that increases with each lease. If you need more than that, use etcd or another
//! system with a consensus protocol.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rpcnet_cluster::{ClusterClient, ClusterMembership, ClusterServer, Quorum, Voters};
use tokio::{
    task::JoinSet,
    time::{Instant, interval, sleep},
};

use crate::node::{Outcome, client, node, say};

/// Grants leases.
#[rpcnet::service]
trait Voter {
    /// Grants a lease to a node, or extends it. Returns whether it was granted.
    #[rpc(timeout = "100ms")]
    async fn grant(&self, candidate: String) -> bool;
}

/// The node to which this voter granted a lease, and the time at which the lease ends.
#[derive(Clone)]
struct Lease(Arc<Mutex<(String, Instant)>>);

impl Lease {
    /// Creates a lease that belongs to no node, but must expire before the voter grants another one. This is necessary
    /// because the voter may have granted a lease before it was restarted.
    fn new() -> Self {
        Self(Arc::new(Mutex::new((String::new(), Instant::now() + LEASE))))
    }
}

impl Voter for Lease {
    async fn grant(&self, candidate: String) -> bool {
        let mut lease = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_free = lease.0 == candidate || Instant::now() >= lease.1;
        if is_free {
            *lease = (candidate, Instant::now() + LEASE);
        }
        is_free
    }
}

/// A node that wants to be the leader.
struct Candidate {
    server: ClusterServer,
    /// The time at which this node's leadership ends.
    leader_until: Arc<Mutex<Instant>>,
}

impl Candidate {
    async fn start(name: &str, seed: Option<&ClusterMembership>) -> Outcome<Self> {
        let server = node(name, &[("role", "voter")], seed)?.service(VoterServer::new(Lease::new())).start().await?;
        let leader_until = Arc::new(Mutex::new(Instant::now()));
        let (cluster, client, until) = (server.cluster().clone(), client(server.cluster())?, Arc::clone(&leader_until));
        tokio::spawn(async move {
            tokio::select! {
                () = apply(&cluster, client, &until) => {}
                // This completes when the node has left the cluster.
                _ = cluster.wait_until(|_| false) => {}
            }
        });
        Ok(Self { server, leader_until })
    }

    /// Returns whether this node is the leader now. Check this before each piece of work.
    fn is_leader(&self) -> bool {
        Instant::now() < *self.leader_until.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Requests leases while this node's name sorts first among all nodes that are alive.
async fn apply(cluster: &ClusterMembership, client: ClusterClient, leader_until: &Mutex<Instant>) {
    let (quorum, name) = (Quorum::majority_of(NODES.len()), cluster.local_node_id().to_string());
    let voters = Voters::new(NODES);
    let mut ticks = interval(LEASE / 5);
    loop {
        ticks.tick().await;
        let alive = cluster.alive_nodes();
        if !cluster.has_majority(&voters) || alive.first().is_none_or(|first| first.id != *cluster.local_node_id()) {
            continue;
        }
        // The lease is measured from the time of the request, so that it expires on this node before it expires on the
        // voters.
        let requested = Instant::now();
        let mut votes = JoinSet::new();
        for voter in alive {
            votes.spawn(VoterClient::new(client.channel_to(&voter.id)).grant(name.clone()));
        }
        let votes = votes.join_all().await.into_iter().filter(|vote| matches!(vote, Ok(true))).count();
        if quorum.is_reached_by(votes) {
            *leader_until.lock().unwrap_or_else(PoisonError::into_inner) = requested + LEASE;
        }
    }
}

pub(crate) async fn run() -> Outcome {
    say("\nFive nodes, one of which is the leader")?;
    let mut nodes = vec![Candidate::start(NODES[0], None).await?];
    for name in &NODES[1..] {
        let node = Candidate::start(name, Some(nodes[0].server.cluster())).await?;
        nodes.push(node);
    }
    while nodes.len() >= 3 {
        let leader = wait_for(&nodes, 1).await?.ok_or("no leader")?;
        say(format!(
            "{} of 5 nodes are running: stopping the leader, {}",
            nodes.len(),
            nodes[leader].server.cluster().local_node_id()
        ))?;
        nodes.remove(leader).server.shutdown_now().await;
    }
    sleep(LEASE).await;
    wait_for(&nodes, 0).await?;
    say("2 of 5 nodes are running: no leader, because the other 3 could have elected one")
}

/// Waits until the number of leaders is `leaders`, which is 0 or 1, and returns the leader, if any. Fails if two nodes
/// are leaders at the same time.
async fn wait_for(nodes: &[Candidate], leaders: usize) -> Outcome<Option<usize>> {
    let deadline = Instant::now() + Duration::from_secs(20);
    while Instant::now() < deadline {
        let found: Vec<usize> = (0..nodes.len()).filter(|at| nodes[*at].is_leader()).collect();
        if found.len() > 1 {
            return Err("there are two leaders".into());
        }
        if found.len() == leaders {
            return Ok(found.first().copied());
        }
        sleep(LEASE / 50).await;
    }
    Err(format!("timed out after 20 s, waiting until the number of leaders is {leaders}").into())
}

const NODES: [&str; 5] = ["node-a", "node-b", "node-c", "node-d", "node-e"];
const LEASE: Duration = Duration::from_millis(500);
