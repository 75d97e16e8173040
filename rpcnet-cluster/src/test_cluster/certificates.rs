//! The certificates of a [`TestCluster`](super::TestCluster)'s hosts.

use std::net::IpAddr;

use rpcnet::{ClientConfig, ClientConfigBuilder, ConfigError, Identity, ServerConfig, ServerConfigBuilder};

pub(super) enum Certificates {
    /// All servers have this identity, and clients have none.
    Shared(Identity),
    /// Each host has an identity, for its server and its clients.
    Mutual {
        identities: Vec<Identity>,
        /// The certificates of all hosts, as PEM text.
        trusted: String,
    },
}

impl Certificates {
    pub(super) fn shared() -> Result<Self, ConfigError> {
        Identity::self_signed([SHARED_NAME]).map(Self::Shared)
    }

    /// Creates certificates for the names and addresses of `hosts`.
    pub(super) fn mutual<'a>(hosts: impl Iterator<Item = (&'a str, IpAddr)>) -> Result<Self, String> {
        let mut identities = Vec::new();
        for (name, address) in hosts {
            if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
                return Err(format!("the host `{name}` needs a DNS name: use only letters, digits, `-` and `.`"));
            }
            let identity = Identity::self_signed([name.to_owned(), address.to_string()]);
            identities.push(identity.map_err(|error| format!("the host `{name}` gets no certificate: {error}"))?);
        }
        let trusted = identities.iter().map(Identity::certificate_pem).collect();
        Ok(Self::Mutual { identities, trusted })
    }

    pub(super) fn server_config(&self, host: usize) -> ServerConfigBuilder {
        match self {
            Self::Shared(identity) => ServerConfig::builder().with_identity(identity.clone()),
            Self::Mutual { identities, trusted } => {
                ServerConfig::builder().with_identity(identities[host].clone()).with_client_ca_cert(trusted.clone())
            }
        }
    }

    pub(super) fn client_config(&self, host: usize) -> ClientConfigBuilder {
        match self {
            Self::Shared(identity) => ClientConfig::trusting(identity).with_server_name(SHARED_NAME),
            Self::Mutual { identities, trusted } => {
                ClientConfig::builder().with_identity(identities[host].clone()).with_ca_cert(trusted.clone())
            }
        }
    }
}

/// The name in the shared certificate.
const SHARED_NAME: &str = "cluster.test";
