//! Simulates clients and servers on an unreliable network, and checks rpcnet's guarantees.
//!
//! A seed determines a [`Plan`], which consists of a network, faults, and calls. [`run`] simulates it in virtual time,
//! and returns the guarantees that were violated. A [`Ledger`] records what happened to the calls on both sides.
//! `tests/integration/seeds.rs` runs many seeds.
#![allow(missing_docs, reason = "this crate is only used by its own tests")]

pub mod both_directions;
mod caller;
mod check;
pub mod endurance;
pub mod heavy;
mod ledger;
mod link;
pub mod misses;
pub mod ordinary;
pub mod overload;
mod pause;
mod plan;
pub mod rolling_update;
mod seeded;
mod service;
mod simulation;

pub use check::check;
pub use ledger::{Ended, Ledger, Outcome, Record};
pub use plan::{Call, Fault, Network, Plan, Shape};
pub use seeded::{BuildSeeded, SeededSim, first_seed, on_all_cores, seeds_or};
pub use simulation::{Report, run};
