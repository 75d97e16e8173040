//! Reads the cases of docs/FAILURES.md, which the Python and TypeScript runtimes run as well.

use std::time::Duration;

use serde_json::Value;

/// Returns a section of the file.
pub(crate) fn section(name: &str) -> Value {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../testing/conformance/lifecycle.json");
    let text = std::fs::read_to_string(path).expect("the file is in the repository");
    let mut file: Value = serde_json::from_str(&text).expect("the file is JSON");
    file[name].take()
}

/// Returns the cases of a section, which are at least one.
pub(crate) fn cases(name: &str) -> Vec<Value> {
    let cases = section(name).as_array().cloned().unwrap_or_default();
    assert!(!cases.is_empty(), "`{name}` has no cases");
    cases
}

pub(crate) fn milliseconds(value: &Value) -> Duration {
    Duration::from_millis(value.as_u64().expect("a number of milliseconds"))
}
