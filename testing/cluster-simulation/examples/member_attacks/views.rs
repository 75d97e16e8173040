//! Collects the views of all honest nodes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering::Relaxed},
    },
    time::Duration,
};

use rpcnet_cluster::{NodeId, View};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::ChildStdout,
};

use crate::{NEWCOMER, Network, PORT, worker::name};

/// A set of workers, with one bit for each number.
pub(crate) type Workers = u8;

/// The workers that each honest node sees, by its number. The client has the number [`CLIENT`].
#[derive(Default)]
pub(crate) struct Views([AtomicU8; NEWCOMER as usize + 1]);

impl Views {
    pub(crate) fn set(&self, node: u8, seen: Workers) {
        self.0[usize::from(node)].store(seen, Relaxed);
    }

    /// Stores the views that a worker prints, until its process ends.
    pub(crate) async fn read(self: Arc<Self>, worker: u8, output: ChildStdout) {
        let mut lines = BufReader::new(output).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            self.set(worker, line.parse().unwrap_or_default());
        }
        self.set(worker, 0);
    }

    /// Returns the workers that the client and all of `observers` see.
    pub(crate) fn seen_by_all(&self, observers: Workers) -> Workers {
        self.of(observers).fold(Workers::MAX, |all, seen| all & seen)
    }

    /// Returns the workers that the client or one of `observers` sees.
    pub(crate) fn seen_by_any(&self, observers: Workers) -> Workers {
        self.of(observers).fold(0, |any, seen| any | seen)
    }

    fn of(&self, observers: Workers) -> impl Iterator<Item = Workers> {
        let nodes = (CLIENT..).zip(&self.0).filter(move |(node, _)| *node == CLIENT || observers & only(*node) != 0);
        nodes.map(|(_, seen)| seen.load(Relaxed))
    }
}

/// Returns the set that contains only this worker.
pub(crate) const fn only(number: u8) -> Workers {
    1 << number
}

/// Returns the workers that are live members in a view, and have the correct addresses and tags there.
pub(crate) fn workers_in(view: &View, network: Network) -> Workers {
    let is_there = |number: &u8| {
        let node = NodeId::new(&name(*number)).ok().and_then(|id| view.known_node(&id));
        node.is_some_and(|node| {
            let addresses = [PORT, PORT + 1].map(|port| (network.ip(*number), port).into());
            node.is_member()
                && [node.addr(), node.gossip_address] == addresses
                && node.tags.get("role") == Some("worker")
        })
    };
    (1..=NEWCOMER).filter(is_there).map(only).sum()
}

pub(crate) const CLIENT: u8 = 0;

/// How often views are reported and checked.
pub(crate) const INTERVAL: Duration = Duration::from_millis(20);
