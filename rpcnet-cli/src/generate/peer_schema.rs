//! The description of a service that a generated client sends to a server with another version.

use rpcnet::__internal::encoding::{encode_message, method_id};
use rpcnet_schema::{ServiceDescription, Value};

pub(super) struct PeerSchema {
    pub(super) service_id: u64,
    pub(super) fingerprint: u64,
    /// The description as JSON, with a line for each method and each type.
    pub(super) lines: Vec<String>,
}

impl PeerSchema {
    /// Returns `None` if the description is too large to be compared.
    pub(super) fn of(service: &ServiceDescription) -> Option<Self> {
        let description = service.for_peers();
        if encode_message(&description).ok()?.len() > DESCRIPTION_BYTES_MAX {
            return None;
        }
        let Value::Map(entries) = serde_json::from_str(&serde_json::to_string(&description).ok()?).ok()? else {
            return None;
        };
        let members: Vec<_> = entries.iter().map(|(key, value)| entry(key, &json_with_lines(value))).collect();
        let text = format!("{{{}}}", members.join(","));
        Some(Self {
            service_id: method_id(&service.name),
            fingerprint: method_id(&format!("{description:#}")),
            lines: text.split('\n').map(str::to_owned).collect(),
        })
    }
}

/// Returns JSON with a line for each item or entry.
fn json_with_lines(value: &Value) -> String {
    let (open, lines, close): (_, Vec<_>, _) = match value {
        Value::List(items) if !items.is_empty() => ("[", items.iter().map(json).collect(), "]"),
        Value::Map(entries) if !entries.is_empty() => {
            ("{", entries.iter().map(|(key, value)| entry(key, &json(value))).collect(), "}")
        }
        _ => return json(value),
    };
    format!("{open}\n{}\n{close}", lines.join(",\n"))
}

fn entry(key: &Value, value: &str) -> String {
    format!("{}:{value}", json(key))
}

fn json(value: &Value) -> String {
    // The value was read from JSON.
    serde_json::to_string(value).unwrap_or_default()
}

/// The limit in `docs/WIRE.md`.
const DESCRIPTION_BYTES_MAX: usize = 64 * 1024;
