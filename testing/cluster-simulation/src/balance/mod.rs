//! Simulation of load balancing, with many callers and workers in virtual time.
//!
//! The callers use the code of [`rpcnet_cluster::balance`]. Each caller has its own state, and learns about the other
//! callers only from the workers' load reports. The calls depend only on the seed, so all strategies handle the same
//! calls.

mod caller;
mod figures;
mod ordinary;
mod scenarios;
mod service;
mod simulation;
mod system;
mod trace;
mod workers;

pub use self::{
    figures::{Bar, Figure},
    scenarios::{RunOptions, Scenario},
    service::Service,
    simulation::{Outcomes, Setup, Simulation},
    system::System,
    workers::Fault,
};
