//! Logs the changes of nodes and workers, at a bounded rate.

use crate::ClusterEvent;

/// Logs a line at the level `INFO` or `WARN` with these fields. Each use of the macro has its own limit.
macro_rules! log_change {
    ($level:ident, $message:literal, $($fields:tt)+) => {{
        static LOG: rpcnet::__internal::timing::LogLimit = rpcnet::__internal::timing::LogLimit::new();
        if let Some(suppressed) = LOG.next_change(tracing::Level::$level, $message) {
            tracing::event!(tracing::Level::$level, $($fields)+, suppressed, $message);
        }
    }};
}

pub(crate) use log_change;

pub(crate) fn log_event(event: &ClusterEvent) {
    match event {
        ClusterEvent::NodeJoined(node) => log_change!(INFO, "node joined", node = %node.id, addr = %node.addr()),
        ClusterEvent::NodeLeft(node) => log_change!(INFO, "node left", node = %node.id),
        // The fault may also lie in the network, or at this node.
        ClusterEvent::NodeFailed(node) => log_change!(WARN, "node unreachable; it counts as failed", node = %node.id),
        _ => tracing::debug!(?event),
    }
}
