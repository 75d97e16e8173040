//! Checks that heavy, honest traffic only waits: every call completes with the right data, within the memory budget,
//! and a light client is hardly delayed.
//!
//! A seed determines a [`Plan`]. Nothing fails in its network or its hosts.

mod callers;
mod light;
mod plan;
mod service;
mod simulation;

pub use plan::{Kind, Plan};
pub use simulation::{measure, run};
