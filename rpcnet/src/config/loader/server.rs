//! Loads the section `[server]` of the configuration.

use std::path::Path;

use super::{
    Input,
    connection::{section, with_feature},
};
use crate::{ConfigError, ServerConfig, ServerConfigBuilder};

impl ServerConfig {
    /// Returns a builder with the settings of the table `[server]` of a TOML file, and of the environment variables
    /// that start with `RPCNET_SERVER_`.
    ///
    /// Environment variables take precedence over the file, and methods of the builder over both. The book lists the
    /// keys in its chapter about configuration. Requires the feature `config`.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use rpcnet::{Server, ServerConfig};
    ///
    /// let config = ServerConfig::from_file("rpcnet.toml")?.build()?;
    /// let server = Server::builder(config).start().await?;
    /// # drop(server); Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] if the file can't be read, a key or variable is unknown, or a value has the
    /// wrong type. The error names the line or the variable. These are errors too:
    ///
    /// - A key outside any table, and a table whose name is one typo away from one of rpcnet's, such as `[sever]`.
    ///   Other tables are ignored. Of rpcnet's four tables, only the loaded table is checked.
    /// - An empty value, except for a cluster's `seeds` and `tags`, so that it never turns a protection off.
    /// - A file that is not UTF-8, or is larger than 16 MiB. A byte order mark is allowed. These rules apply to all
    ///   files that rpcnet and its tools read, but the file of a node's `identity_key` may contain any bytes.
    ///
    /// Errors never contain a secret. They omit the path of a missing key file unless it has an extension such as
    /// `.pem`, because the value may be the key itself.
    ///
    /// # Values in variables
    ///
    /// Quotes around a value are removed. Commas separate the elements of a list, and spaces also separate names and
    /// addresses. A certificate or key is a path or PEM text, whose line breaks may be written as `\n`.
    ///
    /// # Mistyped values
    ///
    /// Builders report these mistakes with a correction, also if the value comes from code:
    ///
    /// | setting | mistyped | write |
    /// |---|---|---|
    /// | a path | `unix:///run/rpc.sock`, `file:///etc/ca.pem`, `~/ca.pem` | `/run/rpc.sock`, `/etc/ca.pem`, the full path |
    /// | an origin | `wss://app.example`, `app.example`, `https://app.example/shop` | the site's origin: `https://app.example` |
    /// | a gateway's host name | `https://api.example`, `api.example:8080` | `api.example` |
    ///
    /// A path is an error when its file cannot be read or its socket cannot be bound. `unix:rpc.sock` is only a
    /// warning, and creates a socket with exactly that name.
    pub fn from_file(path: impl AsRef<Path>) -> Result<ServerConfigBuilder, ConfigError> {
        load(&Input::from_file(path.as_ref())?)
    }

    /// Returns a builder with the settings of the environment variables that start with `RPCNET_SERVER_`.
    ///
    /// If the variable `RPCNET_CONFIG` is set to the path of a file, its settings apply as well: see
    /// [`from_file`](Self::from_file). Requires the feature `config`.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env() -> Result<ServerConfigBuilder, ConfigError> {
        load(&Input::from_env()?)
    }
}

section! { "server", ServerConfig, ServerConfigBuilder, [
    ("client_ca_cert", |builder, value| {
        Ok(value.pems()?.into_iter().fold(builder, ServerConfigBuilder::with_client_ca_cert))
    }),
    ("client_trust_domains", |builder, value| {
        let domains = value.named_pems()?.into_iter();
        Ok(domains.fold(builder, |builder, (domain, pem)| builder.with_client_trust_domain(domain, pem)))
    }),
    ("client_auth_optional", |builder, value| Ok(builder.with_client_auth_optional(value.parse()?))),
    ("allowed_clients", |builder, value| Ok(builder.with_allowed_clients(value.words()?))),
    with_feature!("tcp", "tcp_only", |builder, value| Ok(builder.with_tcp_only(value.parse()?))),
    with_feature!("websocket", "probe_addr", |builder, value| Ok(builder.with_probe_addr(value.string()?))),
    with_feature!("tcp", "unix_socket", |builder, value| Ok(builder.with_unix_socket(value.literal_path()?))),
    with_feature!("tcp", "unix_socket_mode", |builder, value| Ok(builder.with_unix_socket_mode(mode(value)?))),
    with_feature!("websocket", "plaintext_websocket", |builder, value| {
        Ok(builder.with_plaintext_websocket(value.string()?))
    }),
    with_feature!("websocket", "trusted_proxies", |builder, value| Ok(builder.with_trusted_proxies(entries(value)?))),
    with_feature!("tcp", "proxy_protocol_from", |builder, value| Ok(builder.with_proxy_protocol_from(entries(value)?))),
    with_feature!("websocket", "allowed_origins", |builder, value| Ok(builder.with_allowed_origins(entries(value)?))),
    ("calls_to_clients", |builder, value| Ok(builder.with_calls_to_clients(value.parse()?))),
    ("io_threads", |builder, value| Ok(builder.with_io_threads(value.parse()?))),
    ("inline_handlers", |builder, value| Ok(builder.with_inline_handlers(value.parse()?))),
    ("handover_socket", |builder, value| Ok(builder.with_handover_socket(value.literal_path()?))),
    ("shared_reset_secret", |builder, value| Ok(builder.with_shared_reset_secret(value.parse()?))),
    ("stream_dismissal", |builder, value| Ok(builder.with_stream_dismissal(value.parse()?))),
    ("handshake_timeout", |builder, value| Ok(builder.with_handshake_timeout(value.duration()?))),
    ("stuck_after", |builder, value| Ok(builder.with_stuck_after(value.duration()?))),
    ("max_unary_timeout", |builder, value| Ok(builder.with_max_unary_timeout(value.duration()?))),
    ("max_unary_calls_per_connection", |builder, value| {
        Ok(builder.with_max_unary_calls_per_connection(value.parse()?))
    }),
    ("max_concurrent_calls", |builder, value| Ok(builder.with_max_concurrent_calls(value.parse()?))),
    ("max_connections", |builder, value| Ok(builder.with_max_connections(value.parse()?))),
    ("max_concurrent_handshakes", |builder, value| Ok(builder.with_max_concurrent_handshakes(value.parse()?))),
    // Files and variables of earlier releases have the next three keys. `memory_budget` follows, and so wins.
    ("stall_timeout", |builder, value| value.duration().map(|_| ignoring("stall_timeout", builder))),
    ("max_memory_per_connection", |builder, value| {
        value.bytes::<usize>().map(|_| ignoring("max_memory_per_connection", builder))
    }),
    ("max_memory_for_messages", |builder, value| {
        tracing::warn!("the server's setting `max_memory_for_messages` is now `memory_budget`: rename it");
        let least = builder.limits.memory_budget_min();
        Ok(builder.with_memory_budget(least.max(value.bytes()?)))
    }),
    ("memory_budget", |builder, value| Ok(builder.with_memory_budget(value.bytes()?))),
]}

/// Warns of a key that has no effect.
fn ignoring(key: &str, builder: ServerConfigBuilder) -> ServerConfigBuilder {
    tracing::warn!("the server's setting `{key}` has no effect, because clients wait for `memory_budget`: remove it");
    builder
}

/// Parses the permissions of a file, which are octal with or without a prefix.
#[cfg(feature = "tcp")]
fn mode(value: &super::Value) -> Result<u32, String> {
    let text = value.string()?;
    let digits = text.strip_prefix("0o").unwrap_or(text);
    u32::from_str_radix(digits, 8).map_err(|_| format!("`{text}` is not an octal mode, such as 660"))
}

/// Returns the entries of a list. An empty one usually comes from a variable that a script has not set.
#[cfg(feature = "tcp")]
fn entries(value: &super::Value) -> Result<Vec<&str>, String> {
    let entries = Some(value.words()?).filter(|entries| !entries.is_empty());
    entries.ok_or_else(|| "the list is empty: add entries, or remove the setting".to_owned())
}
