//! Simulations of clusters in virtual time.
//!
//! A simulation runs many nodes in one process. It depends only on its seed, so equal seeds give identical traces. The
//! nodes run any [`Protocol`]: rpcnet-membership, rpcnet-membership configured as plain SWIM, or another library.
//!
//! - [`Simulation`] contains the event queue, the nodes and their clocks.
//! - [`Network`] drops, delays and duplicates datagrams.
//! - [`scenarios`] measures how a cluster reacts to faults.
//! - [`balance`] simulates callers and workers, to measure load balancing.
//! - [`FakeMember`] is a minimal member on a real socket, to measure the driver of rpcnet-cluster.

pub mod balance;
mod core;
#[cfg(test)]
mod encrypted;
mod fake_member;
#[cfg(test)]
mod hostile_member;
mod network;
mod protocol;
mod quantiles;
pub mod scenarios;
mod simulation;

// Only the programs use these. A dependency of examples alone cannot be optional.
#[cfg(feature = "programs")]
use {comfy_table as _, foca as _, indicatif as _, plotters as _};

pub use self::{
    core::{Core, CoreConfig, node_id},
    fake_member::FakeMember,
    network::{Burst, Link, Network},
    protocol::{Known, Observation, Outgoing, Protocol, Start, address_of, index_of},
    quantiles::Quantiles,
    simulation::{Observed, Simulation, Traffic},
};
