//! Large messages in one direction, compared by the server's CPU time.

use super::plan::{Cell, Comparison, Section};
use crate::cli::{Options, Work};
use crate::systems::SystemName;

/// The kind of call, its payload in bytes, and the number of connections, each with one call in flight.
const TRANSFERS: [(Work, usize, usize); 5] = [
    (Work::Download, 128 << 10, 8),
    (Work::Upload, 128 << 10, 8),
    (Work::Download, 1 << 20, 4),
    (Work::Upload, 1 << 20, 4),
    (Work::Items, 64 << 10, 1),
];

/// Returns a comparison for each transfer, with bare sockets as the bounds. A quick run has none.
pub(super) fn comparisons(options: &Options) -> Vec<Comparison> {
    if options.quick {
        return Vec::new();
    }
    let frameworks = options.systems.iter().copied().filter(|system| system.is_framework());
    let systems: Vec<_> = frameworks.chain([SystemName::Quic, SystemName::Tls]).collect();
    let comparison = |&(work, payload_bytes, connections)| {
        let cell = |system| Cell { work, connections, ..Cell::echo(system, payload_bytes, connections) };
        let contenders = systems.iter().copied().filter(|system| supports(*system, work)).map(cell).collect();
        Comparison { section: Section::Transfers, contenders }
    };
    TRANSFERS.iter().map(comparison).collect()
}

fn supports(system: SystemName, work: Work) -> bool {
    work != Work::Items || system.is_framework() && system != SystemName::Tarpc
}
