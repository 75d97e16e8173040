//! The settings that all programs of the shop share.

use std::{path::Path, time::Duration};

use rpcnet::{ClientConfig, ConfigError, ServerConfig};

/// Returns the configuration of the server `name`, which only accepts clients with a certificate issued by the shop's
/// CA.
pub fn server(certificates: &Path, name: &str) -> Result<ServerConfig, ConfigError> {
    let own = certificates.join(name).with_extension("pem");
    ServerConfig::builder()
        .with_cert_and_key(own.as_path(), own.as_path())
        .with_client_ca_cert(certificates.join("ca.pem"))
        .with_certificate_reload_interval(CERTIFICATE_RELOAD_INTERVAL)
        .with_max_connection_age(CONNECTION_AGE_MAX)
        .build()
}

/// Returns the configuration with which the program `name` calls `server`.
pub fn client(certificates: &Path, name: &str, server: &str) -> Result<ClientConfig, ConfigError> {
    let own = certificates.join(name).with_extension("pem");
    ClientConfig::builder()
        .with_cert_and_key(own.as_path(), own.as_path())
        .with_ca_cert(certificates.join("ca.pem"))
        // The demo connects by address. Without this setting, the server's certificate would have to be valid for that
        // address.
        .with_server_name(server)
        .with_certificate_reload_interval(CERTIFICATE_RELOAD_INTERVAL)
        .build()
}

// Both times are short, so that the demo can replace certificates within seconds. In production, use about a minute for
// the interval and an hour for the age.
const CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_millis(200);
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(1);
