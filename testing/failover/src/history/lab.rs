//! The running cluster: each process in its own namespace, and a bridge between them.

use std::{collections::BTreeMap, env, fs::File, time::Duration};

use tokio::{
    process::Child,
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep},
};

use super::{
    check::Checker,
    event::{Event, Sample},
    journal::{Reader, record},
    layout::{Node, SLOTS_PER_WORKER, Seed},
};
use crate::{
    Outcome,
    namespace::{self, Namespace},
    process,
};

/// Longer than any fault, and than a silent connection lives.
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RUNTIME_THREADS: &str = "2";

pub(super) struct Lab {
    seed: Seed,
    namespaces: BTreeMap<Node, Namespace>,
    processes: BTreeMap<Node, Mutex<Child>>,
    observed: parking_lot::Mutex<Observed>,
}

impl Lab {
    pub(super) async fn start(seed: Seed) -> Outcome<Self> {
        let observed = Observed { reader: Reader::from_start()?, checker: Checker::default(), samples: Vec::new() };
        let mut lab = Self { seed, namespaces: BTreeMap::new(), processes: BTreeMap::new(), observed: observed.into() };
        namespace::configure("ip link add name hub type bridge; ip link set hub up").await?;
        for node in Node::ALL {
            lab.namespaces.insert(node, connected_namespace(node).await?);
            if seed.uses_tcp() {
                // Gossip announces addresses without a scheme, so only a firewall makes the directors use TCP.
                lab.drop_packets(node, "quic", &format!("udp dport {}", node.addr().port())).await?;
            }
        }
        for node in Node::ALL {
            lab.processes.insert(node, Mutex::new(lab.launch(node)?));
        }
        Ok(lab)
    }

    pub(super) fn launch(&self, node: Node) -> Outcome<Child> {
        record(Event::Launched(node));
        let wrapper = self.namespaces[&node].wrapper();
        let mut command;
        if self.seed.is_python(node) {
            command = process::command(&wrapper, "python3");
            command.args(["worker.py", &node.to_string(), &SLOTS_PER_WORKER.to_string()]);
            command.args(Node::DIRECTORS.map(|director| format!("tcp://{}", director.addr())));
        } else {
            command = process::command(&wrapper, env::current_exe()?);
            command.args(["history-node", &self.seed.0.to_string(), &node.to_string()]);
            command.env("TOKIO_WORKER_THREADS", RUNTIME_THREADS);
        }
        let log = File::options().create(true).append(true).open(format!("{node}.log"))?;
        Ok(command.stderr(log).spawn()?)
    }

    /// Waits until no other fault affects the process of a node, and returns it. Fails if it has ended by itself.
    pub(super) async fn process(&self, node: Node) -> Outcome<MutexGuard<'_, Child>> {
        let mut process = self.processes[&node].lock().await;
        match process.try_wait()? {
            Some(status) => Err(format!("{node} has ended with {status}: see {node}.log").into()),
            None => Ok(process),
        }
    }

    /// Drops the `packets` that arrive at a node, until the nftables `table` is removed.
    pub(super) async fn drop_packets(&self, node: Node, table: &str, packets: &str) -> Outcome {
        let script = format!(
            "nft 'add table ip {table}
                  add chain ip {table} arriving {{ type filter hook input priority 0; }}
                  add rule ip {table} arriving {packets} drop'"
        );
        self.namespaces[&node].configure(&script).await
    }

    pub(super) async fn remove_table(&self, node: Node, table: &str) -> Outcome {
        self.namespaces[&node].configure(&format!("nft delete table ip {table}")).await
    }

    /// Waits until each process reports that it is connected to all its callees.
    pub(super) async fn settle(&self) -> Outcome {
        let lacking = self.wait_for_samples(&Node::ALL, |node, sample| sample.peers == node.callees().len()).await?;
        if lacking.is_empty() { Ok(()) } else { Err(format!("{lacking:?} lack peers after {WAIT_MAX:?}").into()) }
    }

    pub(super) async fn wait_until_running(&self, node: Node) -> Outcome {
        let silent = self.wait_for_samples(&[node], |_, _| true).await?;
        if silent.is_empty() { Ok(()) } else { Err(format!("{node} does not start: see {node}.log").into()) }
    }

    /// Waits for a good new sample of each node. Returns the nodes without one.
    async fn wait_for_samples(&self, nodes: &[Node], is_good: impl Fn(Node, &Sample) -> bool) -> Outcome<Vec<Node>> {
        let earlier = self.observed.lock().update()?.samples.len();
        let lacking = |observed: &Observed| -> Vec<Node> {
            let latest: BTreeMap<_, _> = observed.samples[earlier..].iter().copied().collect();
            nodes.iter().copied().filter(|node| !latest.get(node).is_some_and(|it| is_good(*node, it))).collect()
        };
        self.wait(|observed| lacking(observed).is_empty()).await?;
        Ok(lacking(&self.observed.lock()))
    }

    /// Waits for a state of the cluster. Gives up after a time, because the checker reports its absence.
    pub(super) async fn wait_for(&self, condition: impl Fn(&Checker) -> bool) -> Outcome {
        self.wait(|observed| condition(&observed.checker)).await
    }

    async fn wait(&self, condition: impl Fn(&Observed) -> bool) -> Outcome {
        let deadline = Instant::now() + WAIT_MAX;
        while !condition(self.observed.lock().update()?) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

async fn connected_namespace(node: Node) -> Outcome<Namespace> {
    let namespace = Namespace::new().await?;
    let link = format!("ip link add name {node} type veth peer name eth0 netns {}", namespace.id());
    namespace::configure(&format!("{link}; ip link set {node} master hub up")).await?;
    let ip = node.addr().ip();
    namespace.configure(&format!("ip link set lo up; ip address add {ip}/24 dev eth0; ip link set eth0 up")).await?;
    Ok(namespace)
}

/// The history so far.
struct Observed {
    reader: Reader,
    checker: Checker,
    samples: Vec<(Node, Sample)>,
}

impl Observed {
    fn update(&mut self) -> Outcome<&Self> {
        for entry in self.reader.read()? {
            self.checker.apply(&entry);
            if let Event::Sample(sample) = entry.event {
                self.samples.push((entry.node, sample));
            }
        }
        Ok(self)
    }
}
