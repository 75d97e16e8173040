//! Interfaces for rpcnet's other crates, simulations and benchmarks. Not part of the public API.

pub use rpcnet_membership as membership;

pub use crate::balance::internal::*;
