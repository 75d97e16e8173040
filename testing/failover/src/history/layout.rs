//! The processes of the cluster, and the settings that a seed selects.

use std::{fmt, net::SocketAddr};

use rpcnet::ClientConfig;
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers};
use serde::{Deserialize, Serialize};

use crate::Outcome;

pub(super) const SLOTS_PER_WORKER: usize = 4;
pub(super) const ALL_SLOTS: usize = SLOTS_PER_WORKER * Node::WORKERS.len();
pub(super) const CLIENT_TOKEN: &str = "client";
const PORT: u16 = 7443;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Node {
    /// The process that starts the others, and causes the faults.
    Scenario,
    Client,
    Gateway,
    Director1,
    Director2,
    Worker1,
    Worker2,
    Worker3,
}

impl Node {
    pub(super) const CALLERS: [Self; 2] = [Self::Client, Self::Gateway];
    pub(super) const DIRECTORS: [Self; 2] = [Self::Director1, Self::Director2];
    pub(super) const WORKERS: [Self; 3] = [Self::Worker1, Self::Worker2, Self::Worker3];
    pub(super) const ALL: [Self; 7] =
        [Self::Director1, Self::Director2, Self::Worker1, Self::Worker2, Self::Worker3, Self::Gateway, Self::Client];

    pub(super) fn addr(self) -> SocketAddr {
        ([10, 77, 0, self as u8], PORT).into()
    }

    /// Returns the nodes that this one calls.
    pub(super) fn callees(self) -> &'static [Self] {
        match self {
            Self::Client | Self::Gateway => &Self::DIRECTORS,
            Self::Director1 | Self::Director2 => &Self::WORKERS,
            _ => &[],
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Seed(pub(super) u64);

impl Seed {
    const DIAL_IN: u64 = 1;
    const TCP: u64 = 2;
    const SECOND_PYTHON_WORKER: u64 = 4;

    pub(super) fn dials_in(self) -> bool {
        self.0 & Self::DIAL_IN != 0
    }

    pub(super) fn uses_tcp(self) -> bool {
        self.0 & Self::TCP != 0
    }

    pub(super) fn is_python(self, node: Node) -> bool {
        let has_second = self.0 & Self::SECOND_PYTHON_WORKER != 0;
        self.dials_in() && (node == Node::Worker3 || (node == Node::Worker2 && has_second))
    }

    pub(super) fn target(self, node: Node) -> String {
        format!("{}{}", if self.uses_tcp() { "tcp://" } else { "" }, node.addr())
    }

    pub(super) fn client_config(self) -> Outcome<ClientConfig> {
        let config = ClientConfig::builder().with_ca_cert("ca.pem").with_server_name("history.test");
        Ok(config.with_tcp_fallback(self.uses_tcp()).build()?)
    }

    pub(super) fn channel_to(self, directors: &[Node]) -> Outcome<ClusterChannel> {
        let targets = StaticWorkers::from_targets(directors.iter().map(|node| self.target(*node)));
        Ok(ClusterClient::new(targets, self.client_config()?).channel(""))
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let carrier = if self.uses_tcp() { "TCP" } else { "QUIC" };
        let source = if self.dials_in() { "dial-in" } else { "gossip" };
        write!(f, "seed {} ({carrier}, {source})", self.0)
    }
}
