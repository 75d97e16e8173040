//! A key-value store of three nodes. openraft replicates its log, and rpcnet carries all calls.
//!
//! [`network`] is the whole connection between the two libraries, and [`settings`] has their timing.

pub mod api;
pub mod client;
pub mod disk;
mod log;
pub mod network;
pub mod node;
pub mod processes;
pub mod scenes;
pub mod settings;
mod state;

pub use state::Put;

openraft::declare_raft_types!(
    /// The types of the log. A write returns its index.
    pub Types: D = Put, R = u64, NodeId = String, Node = openraft::EmptyNode
);

type Raft = openraft::Raft<Types, state::StateMachine>;

/// The ids of the nodes, which are also the names in their certificates.
pub const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];
