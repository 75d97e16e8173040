//! Tests of client and server on a simulated network.

mod black_hole;
mod broken_method;
mod bystanders;
mod dial_in;
mod directors;
mod forward;
mod joining;
mod logins;
mod long_path;
mod nodes;
mod outages;
mod overload;
mod own_slot;
mod poison;
mod real_time;
mod repetition;
mod restarts;
mod resume;
mod seeds;
mod shards;
mod short_runs;
mod shutdown;
mod slots;
mod test_cluster;
mod tokens;
mod unreliable_workers;
