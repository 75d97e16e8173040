//! Loads the section `[client]` of the configuration.

use std::path::Path;

use super::{
    Input,
    connection::{section, with_feature},
};
use crate::{ClientConfig, ClientConfigBuilder, ConfigError};

impl ClientConfig {
    /// Returns a builder with the settings of the table `[client]` of a TOML file, and of the environment variables
    /// that start with `RPCNET_CLIENT_`.
    ///
    /// Environment variables take precedence over the file, and methods of the builder over both. The book lists the
    /// keys in its chapter about configuration. Requires the feature `config`.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), rpcnet::ConfigError> {
    /// let config = rpcnet::ClientConfig::from_file("rpcnet.toml")?.build()?;
    /// # let _ = config; Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] if the file can't be read, a key is unknown, or a value has the wrong type.
    /// [`ServerConfig::from_file`](crate::ServerConfig::from_file) has the exact rules.
    pub fn from_file(path: impl AsRef<Path>) -> Result<ClientConfigBuilder, ConfigError> {
        load(&Input::from_file(path.as_ref())?)
    }

    /// Returns a builder with the settings of the environment variables that start with `RPCNET_CLIENT_`.
    ///
    /// If the variable `RPCNET_CONFIG` is set to the path of a file, its settings apply as well: see
    /// [`from_file`](Self::from_file). Requires the feature `config`.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env() -> Result<ClientConfigBuilder, ConfigError> {
        load(&Input::from_env()?)
    }
}

section! { "client", ClientConfig, ClientConfigBuilder, [
    ("ca_cert", |builder, value| Ok(value.pems()?.into_iter().fold(builder, ClientConfigBuilder::with_ca_cert))),
    ("trust_domains", |builder, value| {
        let domains = value.named_pems()?.into_iter();
        Ok(domains.fold(builder, |builder, (domain, pem)| builder.with_trust_domain(domain, pem)))
    }),
    with_feature!("system-roots", "system_roots", |builder, value| Ok(builder.with_system_roots(value.parse()?))),
    ("server_name", |builder, value| Ok(builder.with_server_name(value.string()?))),
    with_feature!("websocket", "websocket_headers", |builder, value| {
        let headers = value.headers()?.into_iter();
        Ok(headers.fold(builder, |builder, (name, value)| builder.with_websocket_header(name, value)))
    }),
    with_feature!("websocket", "websocket_proxy", |builder, value| {
        Ok(builder.with_websocket_proxy(Some(value.string()?).filter(|url| *url != "none")))
    }),
    with_feature!("websocket", "websocket_tls12", |builder, value| Ok(builder.with_websocket_tls12(value.parse()?))),
    ("timeout", |builder, value| Ok(builder.with_timeout(value.duration()?))),
    ("connect_timeout", |builder, value| Ok(builder.with_connect_timeout(value.duration()?))),
    ("reconnect_backoff", |builder, value| {
        let [min, max] = value.pair()?;
        Ok(builder.with_reconnect_backoff(min.duration()?, max.duration()?))
    }),
    ("wait_for_ready", |builder, value| Ok(builder.with_wait_for_ready(value.parse()?))),
    ("fail_fast", |builder, value| Ok(builder.with_fail_fast(value.parse()?))),
    ("max_queued_calls", |builder, value| Ok(builder.with_max_queued_calls(value.parse::<usize>()?))),
    ("max_queued_bytes", |builder, value| Ok(builder.with_max_queued_bytes(value.bytes::<usize>()?))),
    ("in_flight_probe_interval", |builder, value| {
        Ok(builder.with_in_flight_probe_interval(value.optional_duration()?))
    }),
    ("unary_stream_count", |builder, value| Ok(builder.with_unary_stream_count(value.parse::<usize>()?))),
]}
