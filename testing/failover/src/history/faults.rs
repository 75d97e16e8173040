//! Chooses faults, causes them, and repairs them.

use std::time::Duration;

use rand::{RngExt, rngs::StdRng};
use rustix::process::Signal;
use tokio::{
    process::Child,
    time::{Instant, sleep_until, timeout},
};

use super::{event::Event, journal::record, lab::Lab, layout::Node, servers::SHUTDOWN_TIMEOUT};
use crate::{Outcome, process};

const DOWNTIMES_MS: [u64; 4] = [0, 0, 500, 3000];
/// These lie on both sides of the times for failover, for calls, and for silent connections.
const OUTAGES_MS: [u64; 10] = [300, 700, 1500, 2500, 2500, 5000, 5000, 8000, 13_000, 34_000];
const LOSS_PERCENTAGES: [u8; 3] = [5, 20, 40];
/// During other faults, a shutdown may need its whole timeout, which is 30 s in Python.
const DISTURBED_SHUTDOWN_MAX: Duration = Duration::from_secs(40);

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    pub(super) node: Node,
    pub(super) effect: Effect,
    pub(super) duration: Duration,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Effect {
    Drain { limit: Duration },
    Kill,
    Stop,
    Isolate,
    CutFrom(Node),
    DeafTo(Node),
    Loss { percent: u8 },
}

pub(super) fn pick<T: Copy>(random: &mut StdRng, values: &[T]) -> T {
    values[random.random_range(0..values.len())]
}

impl Fault {
    /// Returns a graceful restart that must not need its timeout.
    pub(super) fn graceful(random: &mut StdRng, node: Node) -> Self {
        Self::restart(random, node, Effect::Drain { limit: SHUTDOWN_TIMEOUT })
    }

    fn restart(random: &mut StdRng, node: Node, effect: Effect) -> Self {
        Self { node, effect, duration: Duration::from_millis(pick(random, &DOWNTIMES_MS)) }
    }

    pub(super) fn any(random: &mut StdRng) -> Self {
        let node = pick(random, &Node::ALL);
        if node == Node::Client || random.random() {
            return Self::outage(random);
        }
        let effect = match node {
            Node::Gateway => Effect::Kill,
            _ => pick(random, &[Effect::Kill, Effect::Kill, Effect::Drain { limit: DISTURBED_SHUTDOWN_MAX }]),
        };
        Self::restart(random, node, effect)
    }

    /// Returns a fault that its process survives.
    pub(super) fn outage(random: &mut StdRng) -> Self {
        let node = pick(random, &Node::ALL);
        let peer = match node {
            Node::Director1 | Node::Director2 => pick(random, &[&Node::CALLERS[..], &Node::WORKERS].concat()),
            _ => pick(random, &Node::DIRECTORS),
        };
        let loss = Effect::Loss { percent: pick(random, &LOSS_PERCENTAGES) };
        let effect = pick(random, &[Effect::Stop, Effect::Isolate, Effect::CutFrom(peer), Effect::DeafTo(peer), loss]);
        Self { node, effect, duration: Duration::from_millis(pick(random, &OUTAGES_MS)) }
    }

    /// Causes the fault, and repairs it after its duration, or at `end` if that is earlier.
    pub(super) async fn run(self, lab: &Lab, end: Instant) -> Outcome {
        let mut process = lab.process(self.node).await?;
        record(Event::Fault(format!("{self:?}")));
        self.cause(lab, &mut process).await?;
        sleep_until(end.min(Instant::now() + self.duration)).await;
        self.repair(lab, &mut process).await?;
        record(Event::Repaired(format!("{self:?}")));
        Ok(())
    }

    async fn cause(self, lab: &Lab, process: &mut Child) -> Outcome {
        for (node, packets) in self.dropped_packets() {
            lab.drop_packets(node, &self.node.to_string(), &packets).await?;
        }
        match self.effect {
            Effect::Drain { limit } => self.drain(process, limit).await,
            Effect::Kill => Ok(process.kill().await?),
            Effect::Stop => process::signal(process, Signal::STOP),
            _ => Ok(()),
        }
    }

    async fn repair(self, lab: &Lab, process: &mut Child) -> Outcome {
        for (node, _) in self.dropped_packets() {
            lab.remove_table(node, &self.node.to_string()).await?;
        }
        match self.effect {
            Effect::Drain { .. } | Effect::Kill => {
                *process = lab.launch(self.node)?;
                lab.wait_until_running(self.node).await
            }
            Effect::Stop => process::signal(process, Signal::CONT),
            _ => Ok(()),
        }
    }

    async fn drain(self, process: &mut Child, limit: Duration) -> Outcome {
        process::signal(process, Signal::TERM)?;
        let Ok(status) = timeout(limit, process.wait()).await else {
            record(Event::Crashed(format!("{} has not shut down within {limit:?}", self.node)));
            return Ok(process.kill().await?);
        };
        if !status?.success() {
            record(Event::Crashed(format!("{} has failed during its shutdown", self.node)));
        }
        Ok(())
    }

    /// Returns the nodes that drop arriving packets, each with an nftables expression for them.
    fn dropped_packets(self) -> Vec<(Node, String)> {
        let from = |node: Node| format!("ip saddr {}", node.addr().ip());
        match self.effect {
            Effect::Isolate => {
                let others = Node::ALL.into_iter().filter(|other| *other != self.node);
                others.map(|other| (other, from(self.node))).chain([(self.node, "iifname eth0".into())]).collect()
            }
            Effect::CutFrom(peer) => vec![(self.node, from(peer)), (peer, from(self.node))],
            Effect::DeafTo(peer) => vec![(self.node, from(peer))],
            Effect::Loss { percent } => vec![(self.node, format!("numgen random mod 100 < {percent}"))],
            Effect::Drain { .. } | Effect::Kill | Effect::Stop => Vec::new(),
        }
    }
}
