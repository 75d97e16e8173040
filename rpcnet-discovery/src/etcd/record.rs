//! The value that describes a worker in etcd, such as `{"addr":"10.0.0.7:7443","generation":42,"tags":{"zone":"eu"}}`.

use std::{collections::BTreeMap, net::SocketAddr};

use rpcnet::Target;
use rpcnet_cluster::{NodeId, Tags, WorkerInfo};
use serde::{Deserialize, Serialize};

use super::messages::KeyValue;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    #[serde(skip_serializing_if = "Option::is_none")]
    addr: Option<SocketAddr>,
    /// The text of a target with a scheme or a host name. It takes precedence over `addr`.
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    /// A number that grows with each start of the worker. 0 if it is missing, as in entries that were written by hand.
    #[serde(default)]
    generation: u64,
    #[serde(default)]
    tags: BTreeMap<String, String>,
}

impl Record {
    pub(super) fn new(worker: &WorkerInfo, generation: u64) -> Self {
        let tags = worker.tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        // Clients choose the name in the certificate themselves.
        let mut unnamed = worker.clone();
        unnamed.server_name = None;
        let target = unnamed.target();
        let addr = target.socket_addr();
        let is_plain_addr = addr.is_some() && !target.has_scheme();
        Self { addr, target: (!is_plain_addr).then(|| target.to_string()), generation, tags }
    }
}

/// Returns the generation of the worker that an entry describes, or 0 if it describes none.
pub(super) fn generation(entry: &KeyValue) -> u64 {
    serde_json::from_slice(&entry.value.0).map_or(0, |record: Record| record.generation)
}

/// Returns the worker that an entry describes. Its name is the rest of the key after `prefix`.
pub(super) fn worker(prefix: &str, entry: &KeyValue) -> Result<WorkerInfo, String> {
    let name = str::from_utf8(&entry.key.0).ok().and_then(|key| key.strip_prefix(prefix)).ok_or("invalid key")?;
    let record: Record = serde_json::from_slice(&entry.value.0).map_err(|error| error.to_string())?;
    let id = NodeId::new(name).map_err(|error| error.to_string())?;
    let mut worker = match (&record.target, record.addr) {
        (Some(text), _) => WorkerInfo::from_target(id, target(text)?),
        (None, Some(addr)) => WorkerInfo::new(id, addr),
        (None, None) => return Err("it has neither `addr` nor `target`".to_owned()),
    };
    worker.generation = record.generation;
    worker.tags = Tags::from_map(&record.tags).map_err(|error| error.to_string())?;
    Ok(worker)
}

/// Parses the target of an entry. It must use TLS, or write access to etcd would suffice to impersonate a worker.
fn target(text: &str) -> Result<Target, String> {
    let target = Target::from(text);
    target.check().map_err(|error| error.to_string())?;
    if !target.uses_tls() {
        return Err(format!("its target `{target}` has no TLS: use `host:port`, `tcp://` or `wss://`"));
    }
    Ok(target)
}

#[cfg(test)]
mod tests {
    use super::{super::messages::Bytes, *};

    fn entry(key: &str, value: &str) -> KeyValue {
        KeyValue { key: Bytes(key.into()), value: Bytes(value.into()), mod_revision: 1, lease: 0 }
    }

    #[test]
    fn workers_round_trip_through_their_records() {
        let mut sent = WorkerInfo::new(NodeId::new("one").expect("a name"), ([10, 0, 0, 1], 7443).into());
        sent.tags = Tags::default().with("zone", "eu").expect("a valid tag");
        let value = serde_json::to_string(&Record::new(&sent, 42)).expect("valid");
        assert_eq!(value, r#"{"addr":"10.0.0.1:7443","generation":42,"tags":{"zone":"eu"}}"#);
        sent.generation = 42;
        assert_eq!(worker("/workers/", &entry("/workers/one", &value)), Ok(sent));
    }

    #[test]
    fn targets_round_trip_through_their_records() {
        for (target, start) in [
            ("tcp://10.0.0.1:7443", r#"{"addr":"10.0.0.1:7443","target":"tcp://10.0.0.1:7443","#),
            ("wss://one.example/rpc", r#"{"target":"wss://one.example/rpc","#),
            ("one.example:7443", r#"{"target":"one.example:7443","#),
        ] {
            let sent = WorkerInfo::from_target(NodeId::new("one").expect("a name"), target);
            let value = serde_json::to_string(&Record::new(&sent, 0)).expect("valid");
            assert!(value.starts_with(start), "{value}");
            assert_eq!(worker("/workers/", &entry("/workers/one", &value)), Ok(sent));
        }
    }

    #[test]
    fn rejects_targets_without_tls() {
        for target in ["ws://one.example/rpc", "unix:/run/one.sock"] {
            let error = worker("/", &entry("/one", &format!(r#"{{"target":"{target}"}}"#))).expect_err(target);
            assert!(error.contains("has no TLS"), "{error}");
        }
    }

    #[test]
    fn rejects_invalid_entries() {
        let valid = r#"{"addr":"10.0.0.1:7443"}"#;
        assert!(worker("/workers/", &entry("/workers/one", valid)).is_ok());
        let long_name = "n".repeat(65);
        let long_tag = format!(r#"{{"addr":"10.0.0.1:1","tags":{{"a":"{}"}}}}"#, "x".repeat(9000));
        for (name, value) in
            [("", valid), (&long_name, valid), ("one", "10.0.0.1:7443"), ("one", &long_tag), ("one", "{}")]
        {
            assert!(worker("/workers/", &entry(&format!("/workers/{name}"), value)).is_err(), "{name} {value}");
        }
    }
}
