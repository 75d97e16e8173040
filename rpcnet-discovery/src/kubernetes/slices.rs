//! Converts the EndpointSlices of a service to workers. Does no IO.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use k8s_openapi::api::discovery::v1::{Endpoint, EndpointSlice};
use rpcnet_cluster::{NodeId, Tags, WorkerInfo};

/// The current EndpointSlices of a service, by name.
#[derive(Debug, Default)]
pub(super) struct Slices(BTreeMap<String, EndpointSlice>);

/// The values that all workers of a service have in common.
#[derive(Debug)]
pub(super) struct Service<'a> {
    pub(super) port_name: &'a str,
    pub(super) server_name: Arc<str>,
    pub(super) tags: &'a Tags,
}

impl Slices {
    /// Adds or replaces a slice.
    pub(super) fn insert(&mut self, slice: EndpointSlice) {
        if self.0.len() < SLICES_MAX || self.0.contains_key(&name(&slice)) {
            self.0.insert(name(&slice), slice);
        }
    }

    pub(super) fn remove(&mut self, slice: &EndpointSlice) {
        self.0.remove(&name(slice));
    }

    /// Returns whether there are no slices. Even a service without pods has one.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the service has pods, but none of its slices has a port with this name.
    pub(super) fn lack_port(&self, name: &str) -> bool {
        let mut slices = self.0.values().filter(|slice| !endpoints(slice).is_empty());
        slices
            .next()
            .is_some_and(|first| port(first, name).is_none() && slices.all(|slice| port(slice, name).is_none()))
    }

    /// Returns the workers of all slices. If a pod has several addresses, its IPv4 address comes first.
    pub(super) fn workers(&self, service: &Service<'_>) -> Vec<WorkerInfo> {
        let slices = self.0.values().filter_map(|slice| Some((port(slice, service.port_name)?, slice)));
        let pods = slices.flat_map(|(port, slice)| endpoints(slice).iter().map(move |endpoint| (port, endpoint)));
        let mut workers: Vec<_> = pods.filter_map(|(port, endpoint)| service.worker(endpoint, port)).collect();
        workers.sort_by_key(|worker| worker.addr.is_ipv6());
        workers
    }
}

impl FromIterator<EndpointSlice> for Slices {
    fn from_iter<I: IntoIterator<Item = EndpointSlice>>(all: I) -> Self {
        let mut slices = Self::default();
        all.into_iter().for_each(|slice| slices.insert(slice));
        slices
    }
}

impl Service<'_> {
    /// Returns the worker at an endpoint, or `None` if the endpoint does not serve.
    fn worker(&self, endpoint: &Endpoint, port: Port) -> Option<WorkerInfo> {
        let conditions = endpoint.conditions.clone().unwrap_or_default();
        // `ready` is usually false for terminating pods, and true for all pods with `publishNotReadyAddresses`.
        if !conditions.serving.or(conditions.ready).unwrap_or(true) {
            return None;
        }
        // Use only the first address, because Kubernetes defines no meaning for the others.
        let addr = SocketAddr::new(endpoint.addresses.first()?.parse::<IpAddr>().ok()?, port.number());
        let pod = endpoint.target_ref.as_ref().and_then(|target| NodeId::new(target.name.as_deref()?).ok());
        let id = pod.unwrap_or_else(|| NodeId::from_addr(addr));
        let mut worker = match port {
            Port::Udp(_) => WorkerInfo::new(id, addr),
            Port::Tcp(_) => WorkerInfo::from_target(id, format!("tcp://{addr}")),
        };
        // Without the feature `tcp` of rpcnet, the target is invalid and has no address.
        worker.addr = addr;
        worker.server_name = Some(Arc::clone(&self.server_name));
        worker.draining = conditions.terminating.unwrap_or(false);
        let with_zone = endpoint.zone.as_ref().and_then(|zone| self.tags.with("zone", zone).ok());
        worker.tags = with_zone.unwrap_or_else(|| self.tags.clone());
        Some(worker)
    }
}

fn endpoints(slice: &EndpointSlice) -> &[Endpoint] {
    // The field is optional only in newer versions of `k8s-openapi`. The conversion accepts both types.
    let endpoints: Option<&Vec<Endpoint>> = (&slice.endpoints).into();
    endpoints.map_or(&[], Vec::as_slice)
}

fn name(slice: &EndpointSlice) -> String {
    slice.metadata.name.clone().unwrap_or_default()
}

/// A port of a service, with its protocol.
#[derive(Clone, Copy, Debug)]
enum Port {
    Udp(u16),
    Tcp(u16),
}

impl Port {
    fn number(self) -> u16 {
        match self {
            Self::Udp(number) | Self::Tcp(number) => number,
        }
    }
}

/// Returns the UDP or TCP port with this name. `name` is empty if the service has a single port without a name.
///
/// Kubernetes ensures that the names of a slice's ports are unique.
fn port(slice: &EndpointSlice, name: &str) -> Option<Port> {
    let port = slice.ports.iter().flatten().find(|port| port.name.as_deref().unwrap_or_default() == name)?;
    let number = port.port?.try_into().ok()?;
    match port.protocol.as_deref() {
        Some("UDP") => Some(Port::Udp(number)),
        Some("TCP") | None => Some(Port::Tcp(number)),
        Some(_) => None,
    }
}

/// The maximum number of slices. Kubernetes creates a slice for each 100 pods, unless configured otherwise.
const SLICES_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn slice(name: &str, port: &str, endpoints: Value) -> EndpointSlice {
        let ports = json!([{"name": "gossip", "port": 7444, "protocol": "UDP"}, {"name": port, "port": 7443, "protocol": "UDP"}]);
        let slice = json!({"metadata": {"name": name}, "addressType": "IPv4", "endpoints": endpoints, "ports": ports});
        from_value(slice).expect("a valid slice")
    }

    /// Returns the name, address and zone of each worker, and whether it is draining.
    fn check(slices: impl IntoIterator<Item = EndpointSlice>) -> Vec<String> {
        let service = Service { port_name: "calls", server_name: "workers.default.svc".into(), tags: &Tags::default() };
        let workers = Slices::from_iter(slices).workers(&service);
        let summary = |worker: &WorkerInfo| {
            let zone = worker.tags.get("zone").unwrap_or("-");
            format!("{} {} {zone}{}", worker.id, worker.addr, if worker.draining { " draining" } else { "" })
        };
        workers.iter().map(summary).collect()
    }

    #[test]
    fn merges_slices_and_prefers_ipv4() {
        let pod = |name: &str, addr: &str| json!([{"addresses": [addr], "targetRef": {"name": name}, "zone": "a"}]);
        let slices = [
            slice("1-ipv6", "calls", pod("one", "fd00::1")),
            slice("2-ipv4", "calls", pod("one", "10.0.0.1")),
            slice("3-ipv4", "calls", pod("two", "10.0.0.2")),
        ];
        assert_eq!(check(slices), ["one 10.0.0.1:7443 a", "two 10.0.0.2:7443 a", "one [fd00::1]:7443 a"]);
    }

    #[test]
    fn endpoint_conditions_determine_which_pods_get_calls() {
        let pod =
            |last: u8, conditions: Value| json!({"addresses": [format!("10.0.0.{last}")], "conditions": conditions});
        let endpoints = json!([
            pod(1, json!({})),
            pod(2, json!({"ready": true, "serving": true, "terminating": false})),
            pod(3, json!({"ready": false})),
            pod(4, json!({"ready": false, "serving": true, "terminating": true})),
            pod(5, json!({"ready": false, "serving": false, "terminating": true})),
            pod(6, json!({"ready": true, "serving": false, "terminating": false})),
        ]);
        let expected = [
            "10.0.0.1:7443 10.0.0.1:7443 -",
            "10.0.0.2:7443 10.0.0.2:7443 -",
            "10.0.0.4:7443 10.0.0.4:7443 - draining",
        ];
        assert_eq!(check([slice("1", "calls", endpoints)]), expected);
    }

    #[test]
    fn protocol_of_the_port_chooses_the_carrier() {
        let service = Service { port_name: "calls", server_name: "workers.svc".into(), tags: &Tags::default() };
        for (protocol, expected) in [
            (Some("UDP"), Some("[fd00::1]:7443 (workers.svc)")),
            (Some("TCP"), Some("tcp://[fd00::1]:7443 (workers.svc)")),
            (None, Some("tcp://[fd00::1]:7443 (workers.svc)")),
            (Some("SCTP"), None),
        ] {
            let mut slice = slice("1", "calls", json!([{"addresses": ["fd00::1"]}]));
            slice.ports.as_mut().expect("two ports")[1].protocol = protocol.map(str::to_owned);
            let workers = Slices::from_iter([slice]).workers(&service);
            assert_eq!(workers.first().map(|worker| worker.target().to_string()).as_deref(), expected);
        }
    }

    #[test]
    fn recognizes_a_missing_port() {
        let pods = || json!([{"addresses": ["10.0.0.1"]}]);
        let lack_port = |slices: &[EndpointSlice]| Slices::from_iter(slices.iter().cloned()).lack_port("calls");
        assert!(lack_port(&[slice("1", "other", pods()), slice("2", "other", pods())]));
        assert!(!lack_port(&[slice("1", "other", pods()), slice("2", "calls", pods())]));
        assert!(!lack_port(&[slice("1", "other", json!([])), slice("2", "other", Value::Null)]));
    }
}
