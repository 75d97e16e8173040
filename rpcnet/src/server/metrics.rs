//! Metrics that are read from a server's state.

use std::sync::atomic::Ordering;

use super::ServerMonitor;
use crate::Carrier;
#[cfg(feature = "reflection")]
use crate::metrics::SERVER_SCHEMA_CALLS;
use crate::metrics::{
    SERVER_AUTHORITY_EXPIRY, SERVER_CALLS, SERVER_CARRIER_CONNECTIONS, SERVER_CERTIFICATE_EXPIRY, SERVER_CONNECTIONS,
    SERVER_MEMORY, SERVER_METHOD_REFUSALS, SERVER_NEEDS_SLOTS, SERVER_OVERDUE, SERVER_RECEIVED, SERVER_REFUSALS,
    SERVER_SENT, SERVER_SLOTS, SERVER_STREAMS, SERVER_STUCK_SLOTS, SERVER_USED_SLOTS,
};

impl ServerMonitor {
    /// Passes the current numbers of connections, streams, calls, bytes and refusals, and the expiry of the
    /// certificates, to the recorder of the [`metrics`](crate::metrics) crate.
    ///
    /// Call this before each export, or every few seconds. `rpcnet-admin` does it for the servers that it shows.
    pub fn record_metrics(&self) {
        let port = self.local_addr().port().to_string();
        let load = self.load();
        let gauges = [
            (SERVER_CONNECTIONS, load.connections),
            (SERVER_STREAMS, load.streaming_calls),
            (SERVER_CALLS, load.calls_in_flight),
            (SERVER_SLOTS, load.slots),
            (SERVER_USED_SLOTS, load.used_slots),
            (SERVER_STUCK_SLOTS, load.stuck_slots),
            (SERVER_MEMORY, load.memory_for_messages),
        ];
        for (metric, value) in gauges {
            metric.to_gauge(&[port.clone().into()]).set(value as f64);
        }
        let clients = self.shared.host.accounts.clients.all();
        for carrier in Carrier::ALL {
            let connections = clients.iter().filter(|client| client.link().carrier() == carrier).count();
            SERVER_CARRIER_CONNECTIONS
                .to_gauge(&[port.clone().into(), carrier.as_str().into()])
                .set(connections as f64);
        }
        SERVER_RECEIVED.to_counter(&[port.clone().into()]).absolute(self.total_request_bytes());
        SERVER_SENT.to_counter(&[port.clone().into()]).absolute(self.total_response_bytes());
        if let Some(expiry) = self.shared.config.identity().chain_expires_at() {
            SERVER_CERTIFICATE_EXPIRY.record_time(&[port.clone().into()], expiry);
        }
        if let Some(first) = self.shared.config.settings().certificates.load().authorities.first() {
            SERVER_AUTHORITY_EXPIRY.record_time(&[port.clone().into()], first.expires_at);
        }
        for (reason, count) in self.refusals() {
            SERVER_REFUSALS.to_counter(&[port.clone().into(), reason.into()]).absolute(count);
        }
        for method in self.methods() {
            let overdue = method.overdue.unwrap_or_default().as_secs_f64();
            let labels = [port.clone().into(), method.name.into()];
            SERVER_OVERDUE.to_gauge(&labels).set(overdue);
            SERVER_NEEDS_SLOTS.to_gauge(&labels).set(u8::from(method.needs_slots));
        }
        for route in self.shared.host.router.routes() {
            let count = route.refused.load(Ordering::Relaxed);
            if count > 0 {
                SERVER_METHOD_REFUSALS.to_counter(&[port.clone().into(), route.name.into()]).absolute(count);
            }
        }
        #[cfg(feature = "reflection")]
        for usage in self.shared.host.registry.usage() {
            let labels = [port.clone().into(), usage.method.into(), usage.schema.as_str().into()];
            SERVER_SCHEMA_CALLS.to_counter(&labels).absolute(usage.calls);
        }
    }
}
