//! The entries of a history. `worker.py` writes them too.

use serde::{Deserialize, Serialize};

use super::layout::Node;

/// The timeout of the calls that must succeed unless there is a fault.
pub(super) const PATIENT_MS: u64 = 12_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// The time since 1970, for comparison with the logs. The checker uses only the order of the entries.
    pub(super) at_ms: u64,
    pub(super) node: Node,
    pub(super) event: Event,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Event {
    Phase(Phase),
    Fault(String),
    Repaired(String),
    /// The node gets a new process.
    Launched(Node),
    /// A process has panicked, ended by itself, or failed to shut down.
    Crashed(String),
    Sample(Sample),
    Called {
        call: u64,
        plan: Plan,
    },
    /// A handler has started.
    Started {
        call: u64,
    },
    /// A handler has returned or was cancelled.
    Ended {
        call: u64,
    },
    /// The client has received an item, or a response with the index 0.
    Received {
        call: u64,
        index: u64,
    },
    /// A message is damaged or belongs to another call, or an upload lacks chunks.
    Corrupt {
        call: u64,
    },
    Returned {
        call: u64,
        result: CallResult,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    Start,
    Calm,
    /// No new calls, to measure the resources.
    Baseline,
    Graceful,
    /// Lasts until the cluster has reconnected after the last fault.
    Faults,
    Healed,
    /// No new calls, to compare the resources with the baseline.
    Rest,
    /// The client fills all slots through this director.
    Capacity(Node),
}

/// The state of a running process.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Sample {
    /// The number of callees that it is connected to.
    pub(super) peers: usize,
    pub(super) tasks: usize,
    pub(super) descriptors: usize,
    pub(super) memory_kib: usize,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) method: Method,
    pub(super) entrance: Entrance,
    pub(super) timeout_ms: Option<u64>,
    /// The number of items or responses of a complete call.
    pub(super) responses: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Entrance {
    Director,
    Gateway,
}

/// The methods of [`Jobs`](super::jobs::Jobs).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Method {
    Put,
    Get,
    Commit,
    Feed,
    Upload,
    Poke,
    Peek,
    Chat,
    Watch,
}

impl Method {
    pub(super) const WITH_SLOTS: [Self; 5] = [Self::Put, Self::Get, Self::Commit, Self::Feed, Self::Upload];

    pub(super) fn may_repeat(self) -> bool {
        matches!(self, Self::Get | Self::Peek | Self::Feed | Self::Watch)
    }

    pub(super) fn full_name(self) -> String {
        format!("Jobs.{}", format!("{self:?}").to_lowercase())
    }
}

/// The calls that the client chooses from.
pub(super) const KINDS_OF_CALLS: [(Entrance, Method); 11] = [
    (Entrance::Director, Method::Put),
    (Entrance::Director, Method::Get),
    (Entrance::Director, Method::Commit),
    (Entrance::Director, Method::Feed),
    (Entrance::Director, Method::Upload),
    (Entrance::Director, Method::Poke),
    (Entrance::Director, Method::Peek),
    (Entrance::Director, Method::Chat),
    (Entrance::Gateway, Method::Put),
    (Entrance::Gateway, Method::Get),
    (Entrance::Gateway, Method::Feed),
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum CallResult {
    Ok,
    Failed(Executed, String),
    Cancelled,
    /// The call was still running after its deadline.
    Late,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Executed {
    No,
    Maybe,
    Yes,
}
