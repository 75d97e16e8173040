//! The settings of a client for sockets and TLS. In a web page, the browser decides these.

use std::{
    any::Any,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use super::{
    ClientConfig, ClientConfigBuilder, ConnectionSettings,
    bind::{IpAndPort, is_loopback},
    connection::transport_setters,
    macros::setters,
};
use crate::{
    ConfigError,
    config::certificates::{
        CurrentCertificates, Identity, IdentitySource, PeerKind, Pem, Sources, TrustSources, check_server_name, spiffe,
    },
};

/// The validated settings.
#[derive(Clone, Debug)]
pub(crate) struct TransportSettings {
    pub(crate) certificates: Arc<CurrentCertificates>,
    /// The name that the server's certificate must have, or `None` for the target's name or address.
    pub(crate) server_name: Option<String>,
    /// The SPIFFE ID that the server's certificate must have instead of a name.
    pub(crate) server_spiffe_id: Option<String>,
    /// The local address, or `None` for any free port of the target's address family.
    pub(crate) bind_addr: Option<SocketAddr>,
    #[cfg(feature = "tcp")]
    pub(crate) has_tcp_fallback: bool,
    #[cfg(feature = "websocket")]
    pub(crate) web: super::web_client::WebClientSettings,
    /// Whether the client trusts no certificate, and only connects to targets without TLS.
    pub(crate) is_without_tls: bool,
    /// The socket that connections share if the bind address has a fixed port.
    pub(crate) fixed_port: Arc<FixedPort>,
}

/// The settings of a builder.
#[derive(Clone, Debug, Default)]
pub(super) struct TransportDraft {
    identity: Option<IdentitySource>,
    pub(super) trusted: TrustSources,
    #[cfg(feature = "development")]
    trust_any_on_loopback: bool,
    server_name: Option<String>,
    bind_addr: Option<IpAndPort>,
    #[cfg(feature = "tcp")]
    has_tcp_fallback: Option<bool>,
    #[cfg(feature = "websocket")]
    pub(super) web: super::web_client::WebClientDraft,
    is_without_tls: bool,
}

impl ClientConfig {
    /// Returns a builder for a client that trusts the certificates of `identity`.
    ///
    /// This is meant for self-signed servers whose identity is available, as in tests.
    pub fn trusting(identity: &Identity) -> ClientConfigBuilder {
        Self::builder().with_ca_cert(identity.certificate_pem())
    }

    /// Returns a builder for experiments on one machine. The client trusts any certificate, and only connects to
    /// loopback addresses.
    ///
    /// Requires the feature `development`, which is enabled by default.
    ///
    /// ```
    /// # fn main() -> Result<(), rpcnet::ConfigError> {
    /// let config = rpcnet::ClientConfig::development().build()?;
    /// # let _ = config; Ok(()) }
    /// ```
    #[cfg(feature = "development")]
    pub fn development() -> ClientConfigBuilder {
        let mut builder = Self::builder();
        builder.transport.trust_any_on_loopback = true;
        builder
    }

    /// Returns a builder for a client that trusts no certificate, for `unix:` and `ws://` targets and for
    /// [`Target::from_streams`](crate::Target::from_streams). Other configurations work with these targets, too.
    ///
    /// Requires the feature `tcp`.
    #[cfg(feature = "tcp")]
    pub fn without_tls() -> ClientConfigBuilder {
        let mut builder = Self::builder();
        builder.transport.is_without_tls = true;
        builder
    }

    /// Returns the client's current identity, or `None` if it has no certificate.
    pub fn identity(&self) -> Option<Identity> {
        self.settings().transport.certificates.load().identity.clone()
    }

    /// Reads all certificate and key files again, and uses them for new connections. Returns whether they have changed.
    ///
    /// See [`ServerConfig::reload_certificates`](crate::ServerConfig::reload_certificates).
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] if any of the files is invalid. All previous certificates then stay in use.
    pub fn reload_certificates(&self) -> Result<bool, ConfigError> {
        self.settings().transport.certificates.reload()
    }

    /// Uses the identity and the trusted certificates of `new` for new connections. All other settings stay the same.
    ///
    /// See [`ServerConfig::replace_certificates`](crate::ServerConfig::replace_certificates).
    ///
    /// # Errors
    ///
    /// Returns an error if only one of the two configurations verifies the server's certificate.
    pub fn replace_certificates(&self, new: &Self) -> Result<(), ConfigError> {
        self.settings().transport.certificates.replace(&new.settings().transport.certificates)
    }

    /// Returns an error if this configuration must not connect to `addr`. Call it for every resolved address.
    #[doc(hidden)]
    pub fn check_target(&self, addr: SocketAddr) -> Result<(), ConfigError> {
        if self.settings().transport.certificates.load().trust.is_for_loopback() && !is_loopback(addr.ip()) {
            return Err(ConfigError::certificate(format!(
                "`ClientConfig::development()` trusts any certificate and only connects to this machine, not to {addr}: \
                 use `ClientConfig::builder()` and `with_ca_cert`"
            )));
        }
        Ok(())
    }
}

impl ClientConfigBuilder {
    /// Trusts the certificates in `certificates`, and all certificates that were issued by one of them (default: none).
    ///
    /// `certificates` is a PEM file or PEM text (see [`Pem`]). It usually contains the certificate of the CA that
    /// issued the server's certificate. For a self-signed server, it is the server's own certificate. To replace a CA,
    /// trust the old and the new one for a while: a file may contain several certificates, and this method may be
    /// called several times. The system's CAs are trusted only on request (`with_system_roots`).
    #[doc(alias = "with_server_cert")]
    pub fn with_ca_cert(mut self, certificates: impl Into<Pem>) -> Self {
        self.places.override_list("ca_cert", &mut self.transport.trusted.general);
        self.transport.trusted.general.push(certificates.into());
        self
    }

    /// Trusts the CAs in `certificates` for the SPIFFE IDs of one trust domain, and for nothing else (default: none).
    ///
    /// `domain` is the host of the IDs, such as `prod` for `spiffe://prod/ledger`. No other CA can then issue an ID of
    /// this domain. Pass the server's ID to [`with_server_name`](Self::with_server_name).
    pub fn with_trust_domain(mut self, domain: impl Into<String>, certificates: impl Into<Pem>) -> Self {
        self.places.override_list("trust_domains", &mut self.transport.trusted.domains);
        self.transport.trusted.domains.push((domain.into(), certificates.into()));
        self
    }

    setters! {
        /// Sets whether the CAs of the operating system are trusted as well (default: `false`).
        ///
        /// Enable it for servers with a certificate of a public CA. The variables `SSL_CERT_FILE` and `SSL_CERT_DIR`
        /// replace the system's CAs. Requires the feature `system-roots`.
        #[cfg(feature = "system-roots")]
        pub fn with_system_roots(trusted: bool) => transport.trusted.system_roots = trusted;

        /// Sets the certificate chain and private key with which the client authenticates itself, each as a PEM file or
        /// PEM text (default: none). See [`Pem`] for the format.
        ///
        /// Servers require this if they are configured using
        /// [`with_client_ca_cert`](crate::ServerConfigBuilder::with_client_ca_cert). [`build`](Self::build) reads and
        /// validates both like [`Identity::from_pem`].
        ///
        /// ```no_run
        /// # fn main() -> Result<(), rpcnet::ConfigError> {
        /// let config = rpcnet::ClientConfig::builder()
        ///     .with_ca_cert("certs/ca.pem")
        ///     .with_cert_and_key("certs/billing.pem", "certs/billing-key.pem")
        ///     .build()?;
        /// # let _ = config; Ok(()) }
        /// ```
        pub fn with_cert_and_key(certificate: impl Into<Pem>, key: impl Into<Pem>)
            => transport.identity = Some(IdentitySource::Pem(certificate.into(), key.into()));

        /// Sets the identity with which the client authenticates itself (default: none).
        pub fn with_identity(identity: Identity) => transport.identity = Some(IdentitySource::Loaded(identity));

        /// Sets the DNS name, IP address or SPIFFE ID that the server's certificate must have (default: the name or
        /// address to which the client connects).
        ///
        /// Use this to connect to an address that the certificate does not contain. `spiffe://prod/*` accepts all IDs
        /// below a path.
        pub fn with_server_name(name: impl Into<String>) => transport.server_name = Some(name.into());

        /// Sets whether the client also tries TCP if a target has no scheme (default: `true`).
        ///
        /// QUIC starts first. TCP follows on the same port number after a short delay, or when QUIC has failed, and is
        /// used unless QUIC connects about as fast. Each reconnection starts with QUIC again. The server needs
        /// [`with_tcp_fallback`](crate::ServerConfigBuilder::with_tcp_fallback). Requires the feature `tcp`.
        #[cfg(feature = "tcp")]
        pub fn with_tcp_fallback(enabled: bool) => transport.has_tcp_fallback = Some(enabled);

        /// Sets the local address (default: any address and a free port).
        ///
        /// With port 0, each connection has its own port. With another port, all connections of this configuration and
        /// its clones share one socket, which is closed with the last connection. One task processes the packets of all
        /// connections on a shared socket. TCP connections use the IP address with a free port.
        pub fn with_bind_addr(addr: impl Into<IpAndPort>) => transport.bind_addr = Some(addr.into());
    }

    transport_setters!();
}

impl TransportDraft {
    /// Validates the settings, and reads the certificates.
    pub(super) fn check(mut self, connection: &ConnectionSettings) -> Result<TransportSettings, ConfigError> {
        let server_spiffe_id = self.server_name.take_if(|name| spiffe::is_id(name));
        if let Some(name) = &self.server_name {
            check_server_name(name)?;
        }
        let bind_addr = self.bind_addr.as_ref().map(IpAndPort::check).transpose()?;
        let peer = self.peer()?;
        if server_spiffe_id.is_none() && !self.trusted.domains.is_empty() && self.trusted.has_only_domains() {
            let reason = "a trust domain only has SPIFFE IDs: pass the ID of the server to `with_server_name`";
            return Err(ConfigError::setting("with_trust_domain", reason));
        }
        let sources = Sources { peer, identity: self.identity, trusted: self.trusted };
        let certificates = CurrentCertificates::new(sources.load()?, connection.certificate_reload_interval);
        Ok(TransportSettings {
            certificates: Arc::new(certificates),
            server_name: self.server_name,
            server_spiffe_id,
            bind_addr,
            #[cfg(feature = "tcp")]
            has_tcp_fallback: self.has_tcp_fallback.unwrap_or(true),
            #[cfg(feature = "websocket")]
            web: self.web.check()?,
            is_without_tls: self.is_without_tls,
            fixed_port: Arc::default(),
        })
    }

    fn peer(&self) -> Result<PeerKind, ConfigError> {
        #[cfg(feature = "development")]
        if self.trust_any_on_loopback {
            if self.trusted.is_empty() {
                return Ok(PeerKind::ServerOnLoopback);
            }
            let reason = "`ClientConfig::development()` trusts any certificate: use `ClientConfig::builder()` to verify \
                          certificates";
            return Err(ConfigError::setting("with_ca_cert", reason));
        }
        if self.is_without_tls && !self.trusted.is_empty() {
            let reason = "a client `without_tls` verifies no certificates: remove one of the two settings";
            return Err(ConfigError::setting("with_ca_cert", reason));
        }
        if self.trusted.is_empty() && !self.is_without_tls {
            return Err(ConfigError::certificate(
                "a client needs a trusted certificate: call `with_ca_cert` with the certificate of the CA that issued \
                 the server's certificate, or with the server's own certificate if it is self-signed, or use \
                 `ClientConfig::development()` for experiments on this machine; the command `rpcnet cert` creates \
                 certificates",
            ));
        }
        Ok(PeerKind::Server)
    }
}

/// The state that all connections from a fixed local port share. The carrier defines its type, and creates it.
#[derive(Debug, Default)]
pub(crate) struct FixedPort(OnceLock<Arc<dyn Any + Send + Sync>>);

impl FixedPort {
    /// Returns the state, and creates it on the first call. All calls must use the same type.
    pub(crate) fn state<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let state = self.0.get_or_init(|| Arc::new(T::default()));
        debug_assert!(state.is::<T>(), "only one carrier keeps state for a fixed port");
        Arc::clone(state).downcast().unwrap_or_default()
    }
}
