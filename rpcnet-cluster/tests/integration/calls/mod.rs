//! Tests of calls over a cluster.

#[cfg(feature = "simulation")]
mod agents_in_memory;
mod close;
mod concurrency_limits;
mod connections;
mod error_classes;
#[allow(unreachable_pub, reason = "shared with rpcnet's own tests")]
#[path = "../../../../rpcnet/tests/common/executor.rs"]
mod executor;
mod failover;
mod gossip_loss;
mod hedging;
mod hostile_member;
mod interceptors;
mod late_refusals;
mod limited_workers;
mod load_reports;
mod other_executor;
mod overload;
#[allow(dead_code, unreachable_pub, reason = "rpcnet's own tests use all of it")]
#[path = "../../../../rpcnet/tests/common/proxy.rs"]
mod proxy;
mod rolling_restart;
mod sources;
mod stream_start;
mod streams;
mod targets;
mod unresponsive_workers;
mod versions;
mod workers;
