//! Measures the traffic of an idle cluster.

use std::time::Duration;

use super::{
    super::{Protocol, Simulation},
    Report, RunOptions,
};

/// Measures the traffic of each node.
pub fn idle<P: Protocol>(options: &RunOptions<'_, P>) -> Report {
    let (mut sent, mut received, mut most, mut packets, mut bulk) = (0.0, 0.0, 0.0f64, 0.0, 0.0);
    let measured = if options.nodes > 5000 { Duration::from_secs(20) } else { Duration::from_secs(60) };
    for seed in options.seeds() {
        let mut simulation = Simulation::<P>::with_members((options.config)(options.nodes), options.nodes, seed);
        simulation.run_for(Duration::from_secs(10));
        let before: Vec<_> = (0..options.nodes).map(|node| simulation.traffic(node)).collect();
        let steps = measured.as_secs() as usize;
        for step in 0..steps {
            options.report_progress(seed, step, steps);
            simulation.run_for(Duration::from_secs(1));
        }
        for (node, before) in before.iter().enumerate() {
            let after = simulation.traffic(node);
            let own = (after.sent_bytes - before.sent_bytes) as f64 / measured.as_secs_f64();
            sent += own;
            most = most.max(own);
            received += (after.received_bytes - before.received_bytes) as f64 / measured.as_secs_f64();
            packets += (after.sent_packets - before.sent_packets) as f64 / measured.as_secs_f64();
            bulk += (after.bulk_requests - before.bulk_requests) as f64;
        }
    }
    let nodes = (options.nodes as u64 * options.seeds) as f64;
    let mut report = Report::default();
    report.measure("sent by each node, mean", sent / nodes, "B/s", Some(1200.0));
    report.measure("sent by each node, maximum", most, "B/s", None);
    report.measure("received by each node, mean", received / nodes, "B/s", Some(1200.0));
    report.measure("datagrams sent by each node", packets / nodes, "/s", None);
    report.measure("bulk requests of all nodes", bulk, "", None);
    report
}
