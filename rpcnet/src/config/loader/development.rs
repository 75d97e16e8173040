//! Loads the settings of programs that run in development mode until they are deployed.

use super::{Input, Settings, Value, client, server};
use crate::{ClientConfig, ClientConfigBuilder, ConfigError, ServerConfig, ServerConfigBuilder, config::IpAndPort};

impl ServerConfig {
    /// Returns a builder like [`from_env`](Self::from_env), for a server that also starts without any settings.
    ///
    /// The server is in [development mode](Self::development), unless there is a settings file, or a variable sets
    /// `cert`, `development` or `without_tls`. The key `development` overrides this choice. Requires the features
    /// `config` and `development`.
    ///
    /// The server listens on `bind_addr`, or else on `default_addr`. It listens for QUIC, and with the feature `tcp`
    /// also for TCP, unless `tcp_fallback` is `false`. With `without_tls = true` and the feature `websocket`, it
    /// listens there for WebSocket instead, unless `plaintext_websocket` or `unix_socket` is set.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), rpcnet::ConfigError> {
    /// let config = rpcnet::ServerConfig::from_env_or_development("127.0.0.1:7443")?.build()?;
    /// # drop(config); Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env_or_development(default_addr: impl Into<IpAndPort>) -> Result<ServerConfigBuilder, ConfigError> {
        load_server(&Input::from_env()?, default_addr.into())
    }
}

impl ClientConfig {
    /// Returns a builder like [`from_env`](Self::from_env), for a client that also starts without any settings.
    ///
    /// The client is in [development mode](Self::development), unless there is a settings file, or a variable sets
    /// `cert`, `development`, `without_tls`, `server_name` or the trusted CAs. Requires the features `config` and
    /// `development`.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env_or_development() -> Result<ClientConfigBuilder, ConfigError> {
        load_client(&Input::from_env()?)
    }
}

fn load_server(input: &Input, default_addr: IpAndPort) -> Result<ServerConfigBuilder, ConfigError> {
    let settings = server::SECTION.read(input)?;
    let defaults = if chooses_mode(input, &settings) { ServerConfig::builder() } else { ServerConfig::development() };
    let mut builder = server::apply(&settings, defaults)?;
    if settings.get("without_tls", Value::parse)? == Some(true) {
        // An image may set the address, and a platform can add variables but not remove them.
        let bind_addr = std::mem::replace(&mut builder.bind_addr, IpAndPort::loopback());
        let addr = if bind_addr.parsed() == IpAndPort::loopback().parsed() { default_addr } else { bind_addr };
        #[cfg(feature = "websocket")]
        if !settings.contains("plaintext_websocket") && !settings.contains("unix_socket") {
            builder = builder.with_plaintext_websocket(addr);
        }
        #[cfg(not(feature = "websocket"))]
        drop(addr);
        return Ok(builder);
    }
    if !settings.contains("bind_addr") {
        builder = builder.with_bind_addr(default_addr);
    }
    #[cfg(feature = "tcp")]
    if !settings.contains("tcp_fallback") {
        builder = builder.with_tcp_fallback(true);
    }
    Ok(builder)
}

fn load_client(input: &Input) -> Result<ClientConfigBuilder, ConfigError> {
    let settings = client::SECTION.read(input)?;
    let defaults = if chooses_mode(input, &settings) { ClientConfig::builder() } else { ClientConfig::development() };
    client::apply(&settings, defaults)
}

/// Returns whether the settings decide how the server is verified. If they are incomplete, that must be an error.
fn chooses_mode(input: &Input, settings: &Settings) -> bool {
    let keys = ["development", "without_tls", "cert", "ca_cert", "trust_domains", "system_roots", "server_name"];
    input.file.is_some() || keys.iter().any(|key| settings.contains(key))
}

#[cfg(all(test, feature = "websocket"))]
mod tests {
    use super::{super::input::File, *};

    const ADDR: &str = "127.0.0.1:7443";
    const PAGE: &str = "http://localhost:5173";

    fn input(variables: &[(&str, &str)]) -> Input {
        let variables = variables.iter().map(|(name, value)| (format!("RPCNET_{name}"), (*value).to_owned()));
        Input { file: None, variables: variables.collect() }
    }

    fn server(variables: &[(&str, &str)]) -> Result<ServerConfig, ConfigError> {
        load_server(&input(variables), ADDR.into())?.with_development_origins([PAGE]).build()
    }

    #[test]
    fn variables_replace_the_defaults_of_development_mode() -> Result<(), ConfigError> {
        let config = server(&[])?;
        assert_eq!(config.settings().bind_addr.to_string(), ADDR);
        assert_eq!(config.settings().listeners.addrs().count(), 1);
        assert!(config.settings().listeners.web.allows_origin(PAGE.as_bytes()));

        let config = server(&[
            ("SERVER_ALLOWED_ORIGINS", "https://app.example"),
            ("SERVER_BIND_ADDR", "127.0.0.1:9"),
            ("SERVER_TCP_FALLBACK", "false"),
        ])?;
        assert_eq!(config.settings().bind_addr.port(), 9);
        assert_eq!(config.settings().listeners.addrs().count(), 0);
        assert!(config.settings().listeners.web.allows_origin(b"https://app.example"));
        assert!(!config.settings().listeners.web.allows_origin(PAGE.as_bytes()));
        load_client(&input(&[("CLIENT_TIMEOUT", "1s")]))?.build().map(drop)
    }

    #[test]
    fn a_server_without_tls_has_one_listener_and_no_development_origins() -> Result<(), ConfigError> {
        for (variable, port) in [
            (("SERVER_IDLE_TIMEOUT", "1m"), Some(7443)),
            (("SERVER_BIND_ADDR", "127.0.0.1:0"), Some(7443)),
            (("SERVER_PLAINTEXT_WEBSOCKET", "0.0.0.0:9"), Some(9)),
            (("SERVER_UNIX_SOCKET", "rpc.sock"), None),
        ] {
            let config = server(&[("SERVER_WITHOUT_TLS", "true"), variable])?;
            let listeners = &config.settings().listeners;
            assert_eq!(listeners.addrs().count(), 1);
            assert_eq!(listeners.web.plaintext_addr.map(|addr| addr.port()), port);
            assert!(!listeners.web.allows_origin(PAGE.as_bytes()));
        }
        Ok(())
    }

    #[test]
    fn address_of_an_image_also_applies_without_tls() -> Result<(), ConfigError> {
        let image = [("SERVER_WITHOUT_TLS", "true"), ("SERVER_BIND_ADDR", "0.0.0.0:7443")];
        for (added, addr) in [(None, "0.0.0.0:7443"), (Some(("SERVER_PLAINTEXT_WEBSOCKET", "0.0.0.0:9")), "0.0.0.0:9")]
        {
            let config = server(&Vec::from_iter(image.into_iter().chain(added)))?;
            assert_eq!(config.settings().listeners.web.plaintext_addr, addr.parse().ok());
        }
        Ok(())
    }

    #[test]
    fn incomplete_settings_of_a_deployment_are_errors() -> Result<(), ConfigError> {
        for variable in [("SERVER_BIND_ADDR", "0.0.0.0:9"), ("SERVER_DEVELOPMENT", "false"), ("SERVER_KEY", "a.pem")] {
            assert!(server(&[variable]).is_err(), "{variable:?}");
        }
        assert!(load_client(&input(&[("CLIENT_SERVER_NAME", "api.example")]))?.build().is_err());

        let empty_file = Input { file: Some(File { path: "a.toml".into(), text: String::new() }), ..input(&[]) };
        assert!(load_server(&empty_file, ADDR.into())?.build().is_err());
        assert!(load_client(&empty_file)?.build().is_err());
        Ok(())
    }
}
