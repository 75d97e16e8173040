//! The options for connecting to a server.
//!
//! The certificate options can also be set with the environment variables that `ClientConfig::from_env` reads. If a
//! container sets these variables for its program, a health check in the container needs no certificate options.

use std::{error::Error, ffi::OsString, fmt::Debug, path::Path, time::Duration};

use rpcnet::{
    __config::Value, CallError, Client, ClientConfig, ClientConfigBuilder, ConfigError, ErrorKind, Executed, Metadata,
    Pem, RpcError,
};
use tokio::time::Instant;

use crate::{duration, failure::Failure, metadata::MetadataArgs};

#[derive(Debug, clap::Args)]
pub(crate) struct ConnectionArgs {
    /// Address of the server, such as `localhost:7443`, `tcp://host:7443`, `wss://host/rpc` or `unix:/run/rpc.sock`
    #[arg(value_name = "HOST:PORT")]
    target: String,

    #[command(flatten)]
    options: ConnectionOptions,
}

// Not a doc comment, because clap would use it as the description of the command.
// The values may be PEM text, which starts with hyphens and may contain a private key. clap must not print them.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("trust").multiple(true))]
pub(crate) struct ConnectionOptions {
    /// PEM files with the trusted certificates, separated by commas, or PEM text; without trusted certificates, the
    /// server must be on this machine, and any certificate is accepted
    #[arg(long, value_name = "FILE", group = "trust", allow_hyphen_values = true)]
    #[arg(env = "RPCNET_CLIENT_CA_CERT", hide_env_values = true)]
    ca: Option<OsString>,

    /// SPIFFE trust domains with the PEM files of their CAs, separated by commas
    #[arg(long, value_name = "DOMAIN=FILE", group = "trust")]
    #[arg(env = "RPCNET_CLIENT_TRUST_DOMAINS", hide_env_values = true)]
    trust_domains: Option<String>,

    /// Trust the certificate authorities (CAs) of the operating system
    #[arg(long, group = "trust", env = "RPCNET_CLIENT_SYSTEM_ROOTS")]
    #[arg(value_parser = |text: &str| Value::from_variable(text).parse::<bool>())]
    system_roots: bool,

    /// PEM file or text with the client's certificate, for servers that require one
    #[arg(long, value_name = "FILE", requires = "key", allow_hyphen_values = true)]
    #[arg(env = "RPCNET_CLIENT_CERT", hide_env_values = true)]
    cert: Option<OsString>,

    /// PEM file or text with the client's private key
    #[arg(long, value_name = "FILE", requires = "cert", allow_hyphen_values = true)]
    #[arg(env = "RPCNET_CLIENT_KEY", hide_env_values = true)]
    key: Option<OsString>,

    /// Name or SPIFFE ID that the server's certificate must have [default: the host]
    #[arg(long, value_name = "NAME", requires = "trust", env = "RPCNET_CLIENT_SERVER_NAME")]
    server_name: Option<String>,

    /// HTTP headers for a proxy in front of a `ws://` or `wss://` server, separated by commas; put secrets into the
    /// variable, because other users can see command lines
    #[arg(long, value_name = "NAME=VALUE", env = "RPCNET_CLIENT_WEBSOCKET_HEADERS", hide_env_values = true)]
    websocket_headers: Option<String>,

    /// HTTP proxy for `ws://` and `wss://`, or `none` [default: from `HTTPS_PROXY` and similar variables]
    #[arg(long, value_name = "URL", env = "RPCNET_CLIENT_WEBSOCKET_PROXY", hide_env_values = true)]
    websocket_proxy: Option<String>,

    /// Also accept TLS 1.2 for `wss://`
    #[arg(long, env = "RPCNET_CLIENT_WEBSOCKET_TLS12")]
    #[arg(value_parser = |text: &str| Value::from_variable(text).parse::<bool>())]
    websocket_tls12: bool,

    /// Timeout for the whole run, such as `500ms` or `1m 30s`
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    timeout: Duration,

    #[command(flatten)]
    metadata: MetadataArgs,
}

/// A connection to the server, and the deadline of the command.
pub(crate) struct Connection {
    pub(crate) client: Client,
    /// The metadata of all requests, such as a token.
    pub(crate) metadata: Metadata,
    deadline: Instant,
}

impl Connection {
    /// Returns the remaining time for a call. This is at least a millisecond, because a call's timeout must not be
    /// zero.
    pub(crate) fn timeout(&self) -> Duration {
        self.deadline.duration_since(Instant::now()).max(Duration::from_millis(1))
    }
}

impl ConnectionArgs {
    pub(crate) async fn connect(&self) -> Result<Connection, Box<dyn Error>> {
        self.options.connect(&self.target).await
    }

    /// Returns the server address that was given on the command line.
    pub(crate) fn target(&self) -> &str {
        &self.target
    }

    /// Returns the timeout of the command.
    pub(crate) fn timeout(&self) -> Duration {
        self.options.timeout
    }

    pub(crate) fn config(&self) -> Result<ClientConfig, ConfigError> {
        self.options.config()
    }
}

/// The functions that the errors of a handshake suggest, and the options that have the same effect.
const OPTION_OF_FUNCTION: [(&str, &str); 3] = [
    ("`with_ca_cert`", "`--ca`"),
    ("`with_cert_and_key`", "`--cert FILE --key FILE`"),
    ("`with_server_name`", "`--server-name`"),
];

impl ConnectionOptions {
    pub(crate) async fn connect(&self, target: &str) -> Result<Connection, Box<dyn Error>> {
        let deadline = Instant::now() + self.timeout;
        let metadata = self.metadata.read()?;
        let config = self.config()?;
        let client = Client::connect(target, config).await.map_err(|error| self.explain(target, error))?;
        Ok(Connection { client, metadata, deadline })
    }

    /// Rewrites errors that suggest functions of the library, so that they suggest options of the command.
    fn explain(&self, target: &str, error: RpcError) -> Box<dyn Error> {
        let is_untrusted = error.kind() == ErrorKind::Configuration && error.to_string().contains("with_ca_cert");
        if !self.verifies_server() && is_untrusted {
            let message = format!("{target} is not on this machine: pass the certificates to trust with `--ca FILE`");
            return Failure::new(error.kind(), Executed::No, message).into();
        }
        let mut message = error.to_string();
        for (function, option) in OPTION_OF_FUNCTION {
            message = message.replace(function, option);
        }
        Failure::new(error.kind(), Executed::No, message).into()
    }

    fn verifies_server(&self) -> bool {
        self.ca.is_some() || self.trust_domains.is_some() || self.system_roots
    }

    fn config(&self) -> Result<ClientConfig, ConfigError> {
        if self.server_name.is_some() && !self.verifies_server() {
            return Err(invalid("--server-name")("no certificate is trusted: pass `--ca FILE`".to_owned()));
        }
        let mut builder = if self.verifies_server() { ClientConfig::builder() } else { ClientConfig::development() };
        builder = builder.with_system_roots(self.system_roots);
        if let Some(ca) = &self.ca {
            let pems = ca.to_str().map_or_else(|| Ok(vec![Path::new(ca).into()]), |ca| Value::from_variable(ca).pems());
            let pems = pems.map_err(invalid("--ca or RPCNET_CLIENT_CA_CERT"))?;
            builder = pems.into_iter().fold(builder, ClientConfigBuilder::with_ca_cert);
        }
        if let Some(domains) = self.trust_domains.as_deref().map(Value::from_variable) {
            let domains = domains.named_pems().map_err(invalid("--trust-domains or RPCNET_CLIENT_TRUST_DOMAINS"))?;
            builder = domains.into_iter().fold(builder, |builder, (name, pem)| builder.with_trust_domain(name, pem));
        }
        if let (Some(cert), Some(key)) = (&self.cert, &self.key) {
            let cert = pem(cert).map_err(invalid("--cert or RPCNET_CLIENT_CERT"))?;
            builder = builder.with_cert_and_key(cert, pem(key).map_err(invalid("--key or RPCNET_CLIENT_KEY"))?);
        }
        if let Some(name) = self.server_name.as_deref().map(Value::from_variable) {
            builder = builder.with_server_name(name.string().map_err(invalid("--server-name"))?);
        }
        if let Some(headers) = self.websocket_headers.as_deref().map(Value::from_variable) {
            let headers =
                headers.headers().map_err(invalid("--websocket-headers or RPCNET_CLIENT_WEBSOCKET_HEADERS"))?;
            for (name, value) in headers {
                builder = builder.with_websocket_header(name, value);
            }
        }
        if let Some(proxy) = self.websocket_proxy.as_deref().map(Value::from_variable) {
            let url = proxy.string().map_err(invalid("--websocket-proxy"))?;
            builder = builder.with_websocket_proxy(Some(url).filter(|url| *url != "none"));
        }
        builder = builder.with_websocket_tls12(self.websocket_tls12);
        builder.with_connect_timeout(self.timeout).with_timeout(self.timeout).build()
    }
}

fn pem(given: &OsString) -> Result<Pem, String> {
    given.to_str().map_or_else(|| Ok(Path::new(given).into()), |text| Value::from_variable(text).pem())
}

fn invalid(option: &str) -> impl FnOnce(String) -> ConfigError {
    move |reason| ConfigError::setting(option, reason)
}

/// Returns the error of a call, or `advice` if the server does not have the called method.
pub(crate) fn explain<E: Debug + 'static>(error: CallError<E>, advice: &str) -> Box<dyn Error> {
    let (kind, executed) = (error.kind(), error.executed());
    let message = match error {
        _ if kind == ErrorKind::UnknownMethod => advice.to_owned(),
        CallError::Rpc(error) if kind == ErrorKind::Unauthenticated => {
            format!("{error}; the token is missing or was refused: check `RPCNET_TOKEN` or `--token-file`")
        }
        error => error.to_string(),
    };
    Failure::new(kind, executed, message).into()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        options: ConnectionOptions,
    }

    #[test]
    fn requires_trusted_certificates_for_other_machines() -> Result<(), Box<dyn Error>> {
        let target = "192.0.2.1:7443";
        let options = Command::try_parse_from(["rpcnet"])?.options;
        let refusal = options.config()?.check_target(target.parse()?).expect_err("another machine");
        let message = options.explain(target, refusal.into()).to_string();
        assert!(message.contains("--ca FILE"), "{message}");
        Ok(())
    }
}
