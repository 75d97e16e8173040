//! The messages of etcd's JSON interface.
//!
//! Keys and values are encoded as base64, 64-bit numbers are strings, and fields with default values are missing.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, IgnoredAny},
};
use serde_json::{Value, json};

/// A revision of all data in etcd, which grows with each change.
pub(super) type Revision = u64;

/// Bytes that are encoded as base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Bytes(pub(super) Vec<u8>);

/// The response to a request for all keys with a prefix.
#[derive(Debug, Deserialize)]
pub(super) struct RangeResponse {
    pub(super) header: Header,
    #[serde(default)]
    pub(super) kvs: Vec<KeyValue>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(super) struct Header {
    #[serde(default, deserialize_with = "number")]
    pub(super) cluster_id: u64,
    #[serde(default, deserialize_with = "number")]
    pub(super) revision: Revision,
}

impl Header {
    /// Returns whether this response comes from another etcd than the `earlier` one, or from one that has lost its
    /// data.
    pub(super) fn is_reset_since(self, earlier: Self) -> bool {
        self.cluster_id != earlier.cluster_id || self.revision < earlier.revision
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct KeyValue {
    pub(super) key: Bytes,
    #[serde(default)]
    pub(super) value: Bytes,
    /// The revision of the last change.
    #[serde(default, deserialize_with = "number")]
    pub(super) mod_revision: Revision,
    /// The lease to which the entry belongs, or 0.
    #[serde(default, deserialize_with = "number")]
    pub(super) lease: u64,
}

/// The response to a request that changes a key only under a condition.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct TxnResponse {
    pub(super) succeeded: bool,
}

/// A message of a streaming response. An error is the last message.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum StreamMessage<T> {
    Result(T),
    Error(Failure),
}

/// The error that etcd returns.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Failure {
    pub(super) message: String,
}

/// Changes of keys, or the end of a watch.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct WatchResponse {
    pub(super) header: Header,
    pub(super) canceled: bool,
    /// The oldest revision from which a watch can start. 0 unless the watch was requested from an older revision.
    #[serde(deserialize_with = "number")]
    pub(super) compact_revision: Revision,
    pub(super) cancel_reason: String,
    pub(super) events: Vec<Event>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Event {
    #[serde(default, rename = "type")]
    pub(super) kind: EventKind,
    pub(super) kv: KeyValue,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum EventKind {
    #[default]
    Put,
    Delete,
}

/// The response to creating or renewing a lease.
#[derive(Debug, Deserialize)]
pub(super) struct LeaseResponse {
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(super) id: u64,
    /// The remaining time in seconds, or 0 if the lease has expired.
    #[serde(default, rename = "TTL", deserialize_with = "number")]
    pub(super) ttl: u64,
}

/// Returns the error message in the body of an error response. The response to a streaming request contains the message
/// in a nested object.
pub(super) fn failure(body: &[u8]) -> String {
    match serde_json::from_slice::<StreamMessage<IgnoredAny>>(body) {
        Ok(StreamMessage::Error(failure)) => failure.message,
        _ => serde_json::from_slice::<Failure>(body).unwrap_or_default().message,
    }
}

/// Returns a request for all keys that start with `prefix`.
pub(super) fn range(prefix: &str) -> Value {
    json!({"key": Bytes(prefix.into()), "range_end": range_end(prefix)})
}

/// Returns a request to set a key, unless it has changed since `revision`. 0 means that the key did not exist.
pub(super) fn put_if_unchanged(key: &Bytes, revision: Revision, value: &str, lease: u64) -> Value {
    let put = json!({"key": key, "value": Bytes(value.into()), "lease": lease.to_string()});
    json!({
        "compare": [{"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": revision.to_string()}],
        "success": [{"request_put": put}],
    })
}

/// Returns a request to watch all keys that start with `prefix`, starting with the changes of the revision `from`.
pub(super) fn watch(prefix: &str, from: Revision) -> Value {
    let key = Bytes(prefix.into());
    json!({"create_request": {"key": key, "range_end": range_end(prefix), "start_revision": from.to_string()}})
}

/// Returns the first key after all keys that start with `prefix`, which must not be empty.
fn range_end(prefix: &str) -> Bytes {
    let mut end = prefix.as_bytes().to_vec();
    // This cannot overflow, because UTF-8 contains no byte 0xff.
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    Bytes(end)
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}

fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Responses of etcd 3.4.
    #[test]
    fn decodes_responses() {
        let decode = |text: &str| serde_json::from_str::<StreamMessage<WatchResponse>>(text).expect(text);
        let created = decode(r#"{"result":{"header":{"cluster_id":"1","revision":"7"},"created":true}}"#);
        assert!(matches!(created, StreamMessage::Result(WatchResponse { header: Header { revision: 7, .. }, .. })));
        let compacted = decode(r#"{"result":{"header":{"raft_term":"2"},"canceled":true,"compact_revision":"3"}}"#);
        assert!(matches!(compacted, StreamMessage::Result(WatchResponse { canceled: true, compact_revision: 3, .. })));
        let StreamMessage::Result(changed) = decode(
            r#"{"result":{"header":{"revision":"3"},"events":[{"kv":{"key":"L2E=","value":"aGk="}},{"type":"DELETE","kv":{"key":"L2E="}}]}}"#,
        ) else {
            panic!("no result");
        };
        let changes: Vec<_> =
            changed.events.into_iter().map(|event| (event.kind, event.kv.key.0, event.kv.value.0)).collect();
        let expected = [(EventKind::Put, b"/a".to_vec(), b"hi".to_vec()), (EventKind::Delete, b"/a".to_vec(), vec![])];
        assert_eq!(changes, expected);
        let failed = decode(r#"{"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader"}}"#);
        assert!(matches!(failed, StreamMessage::Error(Failure { message }) if message == "etcdserver: no leader"));
    }

    #[test]
    fn finds_the_message_of_an_error_response() {
        let lost = "etcdserver: no leader";
        assert_eq!(failure(format!(r#"{{"error":"{lost}","code":14,"message":"{lost}"}}"#).as_bytes()), lost);
        assert_eq!(failure(format!(r#"{{"error":{{"grpc_code":14,"message":"{lost}"}}}}"#).as_bytes()), lost);
        assert_eq!(failure(b"Bad Gateway"), "");
    }

    #[test]
    fn requests_cover_all_keys_with_the_prefix() {
        assert_eq!(range("/a/").to_string(), r#"{"key":"L2Ev","range_end":"L2Ew"}"#);
    }
}
