//! Reads text that people write: a file of settings, and single values such as addresses, names and filters.
#![no_main]

#[path = "../../../../rpcnet-cli/src/json_text.rs"]
mod json_text;
#[path = "../../../../rpcnet-cli/src/cert/names.rs"]
#[expect(dead_code, reason = "only the CLI classifies names")]
mod names;
#[path = "../../../../rpcnet-cli/src/new/url.rs"]
#[expect(dead_code, reason = "only the CLI writes URLs")]
mod url;

use std::{fs, sync::LazyLock};

use rpcnet::{__config::Value, ClientConfig, ServerConfig, Target, interceptors::TraceContext, transport::IpAndPort};
use rpcnet_cluster::{ClusterConfig, ClusterKey, ClusterSnapshot, Filter, Seed};
use tempfile::NamedTempFile;

fn file(text: &str) {
    static FILE: LazyLock<NamedTempFile> = LazyLock::new(|| NamedTempFile::new().expect("a temporary file"));
    fs::write(&*FILE, text).expect("a writable file");
    let _ = (ServerConfig::from_file(&*FILE), ClientConfig::from_file(&*FILE), ClusterConfig::from_file(&*FILE));
}

fn value(text: &str) {
    let target = Target::from(text);
    let _ = (target.check(), target.to_string(), IpAndPort::from(text), text.parse::<Seed>());
    rpcnet::__fuzzing::web_settings(text);
    let value = Value::from_variable(text);
    let _ = (value.words(), value.table(), value.headers(), value.duration(), value.bytes::<u64>(), value.path());
    let _ = (names::of_server(text), names::of_client(text), url::to_path(text), url::without_credentials(text));
    if let Ok(context) = text.parse::<TraceContext>() {
        assert_eq!(context.to_string().parse().ok(), Some(context));
    }
    if let Ok(filter) = text.parse::<Filter>() {
        assert!(!filter.to_string().contains(char::is_control), "a filter stays one line in the log");
    }
    if let Ok(key) = text.parse::<ClusterKey>() {
        assert_eq!(key.to_hex().parse::<ClusterKey>().map(|again| again.id()).ok(), Some(key.id()));
    }
}

fn json(text: &str) {
    let _ = ClusterSnapshot::from_json(text);
    let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).ok();
    if let Some(value) = parse(text) {
        assert_eq!(parse(&json_text::format(text, true)), Some(value));
    }
}

libfuzzer_sys::fuzz_target!(|text: &str| match text.chars().next() {
    Some('[') if text.contains('\n') => file(text),
    Some('{') => json(text),
    _ => value(text),
});
