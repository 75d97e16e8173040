//! The state of the servers and the cluster as JSON.

use std::cmp::Reverse;

use rpcnet::{
    ErrorClass, PeerIdentity, ServerMonitor,
    channels::ConnectionState,
    monitoring::{ConnectionLoad, ErrorCount, MethodActivity, OutgoingConnection, outgoing_connections},
    services::{MethodKind, ServiceDescriptor},
};
use serde_json::{Value, json};

use crate::{admin::State, history::Series, prometheus::total};

/// Returns the components that are not ready, with the reasons.
pub(crate) fn reasons_not_ready(state: &State) -> Vec<(String, String)> {
    state.servers.iter().filter_map(|server| server.readiness().err()).flat_map(|error| error.reasons).collect()
}

pub(crate) fn status(state: &State) -> Value {
    let reasons = reasons_not_ready(state);
    json!({
        "name": state.name,
        "ready": reasons.is_empty(),
        "reasons": reasons.iter().map(|(name, reason)| json!({ "component": name, "reason": reason })).collect::<Vec<_>>(),
        "has_metrics": state.metrics.is_some(),
        "servers": state.servers.iter().map(server).collect::<Vec<_>>(),
        "queue": state.metrics.as_ref().map(|metrics| queue(&metrics.render())),
        "cluster": cluster(state),
        "outgoing": outgoing(),
    })
}

/// Returns the connections of this process's clients, starting with the broken ones.
fn outgoing() -> Vec<Value> {
    let mut connections = outgoing_connections();
    connections.sort_by_key(|connection| connection.state.is_connected());
    let describe = |OutgoingConnection { target, state, last_error, .. }| {
        let state = match state {
            ConnectionState::Connected => "connected",
            ConnectionState::Unauthenticated => "unauthenticated",
            ConnectionState::Reconnecting(_) => "reconnecting",
            _ => "disconnected",
        };
        let last_error = last_error.map(|(error, age)| {
            json!({ "kind": error.kind().as_str(), "message": error.to_string(), "age_seconds": age.as_secs_f64() })
        });
        json!({ "target": target, "state": state, "last_error": last_error })
    };
    connections.into_iter().take(CLIENTS_MAX).map(describe).collect()
}

fn method(method: &MethodActivity) -> Value {
    let error = |error: &ErrorCount| {
        json!({
            "kind": error.kind.as_str(),
            "class": error.class.map(ErrorClass::as_str),
            "count": error.count,
            "age_seconds": error.age.as_secs_f64(),
            "dependency": error.dependency,
        })
    };
    let waiting = method.waiting.iter().map(|(wait, calls)| (wait.as_str().to_owned(), (*calls).into()));
    json!({
        "name": method.name,
        "calls": method.calls_in_flight,
        "oldest_seconds": method.oldest.map(|age| age.as_secs_f64()),
        "overdue_seconds": method.overdue.map(|time| time.as_secs_f64()),
        "needs_slots": method.needs_slots,
        "waiting": waiting.collect::<serde_json::Map<_, _>>(),
        "errors": method.errors.iter().map(error).collect::<Vec<_>>(),
    })
}

/// Returns the waiting calls of this process's clients, and the slots of their servers.
fn queue(metrics: &str) -> Value {
    json!({
        "calls": total(metrics, "rpcnet_client_queued_calls") as u64,
        "waited_calls": total(metrics, "rpcnet_client_queue_duration_seconds_count") as u64,
        "waited_seconds": total(metrics, "rpcnet_client_queue_duration_seconds_sum"),
        "slots": total(metrics, "rpcnet_client_slots") as u64,
        "used_slots": total(metrics, "rpcnet_client_used_slots") as u64,
        "stuck_slots": total(metrics, "rpcnet_client_stuck_slots") as u64,
    })
}

/// Returns the data of the dashboard's charts.
pub(crate) fn history(state: &State) -> Value {
    let history = state.history.lock();
    json!({ "times": history.times(), "series": history.series().collect::<Vec<Series<'_>>>() })
}

fn server(server: &ServerMonitor) -> Value {
    let load = server.load();
    let mut clients = server.connections_with_identities();
    clients.sort_by_key(|(client, _)| {
        Reverse((client.recent_calls + client.calls_in_flight as u64, client.memory_for_messages))
    });
    clients.truncate(CLIENTS_MAX);
    let client = |(client, identity): &(ConnectionLoad, Option<PeerIdentity>)| {
        json!({
            "address": client.address,
            "carrier": client.carrier.as_str(),
            "name": identity.as_ref().and_then(|identity| identity.spiffe_id().or_else(|| identity.names().next())),
            "calls": client.calls_in_flight,
            "memory": client.memory_for_messages,
            "recent_calls": client.recent_calls,
            "recent_request_bytes": client.recent_request_bytes,
            "recent_response_bytes": client.recent_response_bytes,
            "round_trip_seconds": client.round_trip.map(|time| time.as_secs_f64()),
        })
    };
    json!({
        "address": server.local_addr(),
        "uptime_seconds": server.uptime().as_secs(),
        "draining": load.draining,
        "calls": load.calls_in_flight,
        "max_calls": load.max_calls,
        "slots": load.slots,
        "used_slots": load.used_slots,
        "stuck_slots": load.stuck_slots,
        "connections": load.connections,
        "max_connections": load.max_connections,
        "streams": load.streaming_calls,
        "memory": load.memory_for_messages,
        "max_memory": load.max_memory_for_messages,
        "refusals": server.refusals().map(|(reason, count)| (reason.to_owned(), count.into())).collect::<serde_json::Map<_, _>>(),
        "services": server.services().map(service).collect::<Vec<_>>(),
        "methods": server.methods().iter().map(method).collect::<Vec<_>>(),
        "clients": clients.iter().map(client).collect::<Vec<_>>(),
    })
}

fn service(service: &ServiceDescriptor) -> Value {
    let kind = |kind| match kind {
        MethodKind::Unary => "unary",
        MethodKind::ServerStreaming => "server streaming",
        MethodKind::ClientStreaming => "client streaming",
        _ => "bidirectional",
    };
    let methods =
        service.methods().iter().map(|method| json!({ "name": method.full_name(), "kind": kind(method.kind()) }));
    json!({ "name": service.name(), "methods": methods.collect::<Vec<_>>() })
}

#[cfg(not(feature = "cluster"))]
fn cluster(_: &State) -> Value {
    Value::Null
}

#[cfg(feature = "cluster")]
fn cluster(state: &State) -> Value {
    use rpcnet_cluster::__internal::LoadReport;
    let Some(cluster) = &state.cluster else { return Value::Null };
    let snapshot = cluster.snapshot();
    // A node without a server that has left, such as `rpcnet cluster members`, is not missing.
    let nodes = snapshot.nodes.iter().filter(|node| node.state != "left" || node.addr.port() != 0).map(|node| {
        let load = node.tags.get(LoadReport::TAG).and_then(|load| LoadReport::from_tag(load));
        json!({
            "id": node.id,
            "address": node.addr,
            "state": node.state,
            "degraded": node.degraded,
            "draining": node.draining,
            "zone": node.tags.get("zone"),
            "calls": load.as_ref().map(|load| load.in_flight),
            "queue_delay_seconds": load.as_ref().map(|load| load.queue_delay.as_secs_f64()),
            "tags": node.tags.iter().filter(|(name, _)| *name != LoadReport::TAG).collect::<std::collections::BTreeMap<_, _>>(),
        })
    });
    json!({ "local": snapshot.local_node_id, "nodes": nodes.collect::<Vec<_>>() })
}

/// The maximum number of clients, and of outgoing connections, listed in the status.
/// The clients with the highest load are listed first.
const CLIENTS_MAX: usize = 100;
