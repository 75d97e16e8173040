//! The settings of TLS, and the verification of certificates, for all carriers.

use std::sync::Arc;

use rustls::{
    NamedGroup, SignatureScheme,
    client::ResolvesClientCert,
    crypto::{CryptoProvider, aws_lc_rs},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use crate::{
    ConfigError,
    config::{CipherSuite, ClientConfig, CurrentCertificates, ServerConfig},
};
use client_auth::ClientVerifier;

mod client_auth;
mod initial_suite;
mod verification_error;
mod verifier;

pub(crate) use client_auth::{ClientCertificate, Rejection, explain_alert};
pub(crate) use initial_suite::{INITIAL_SUITE, quic_client_tls, quic_server_tls};
pub(crate) use verification_error::VerificationLog;
pub(crate) use verifier::ServerCertificate;

/// Returns the TLS configuration of a server, and a [`Rejection`] in which it records why it rejected the latest client
/// certificate.
pub(crate) fn server_tls(
    config: &ServerConfig,
    protocols: &[&[u8]],
) -> Result<(Arc<rustls::ServerConfig>, Rejection), ConfigError> {
    server_tls_with(config, protocols, Versions::Tls13, &[])
}

/// Like [`server_tls`], with a choice of versions, for a client that offers `client_groups` for the key exchange.
pub(crate) fn server_tls_with(
    config: &ServerConfig,
    protocols: &[&[u8]],
    versions: Versions,
    client_groups: &[NamedGroup],
) -> Result<(Arc<rustls::ServerConfig>, Rejection), ConfigError> {
    let suites = &config.settings().connection.cipher_suites;
    let (tls, rejection) = server_tls_of(config, protocols, versions, suites, client_groups)?;
    Ok((Arc::new(tls), rejection))
}

fn server_tls_of(
    config: &ServerConfig,
    protocols: &[&[u8]],
    versions: Versions,
    suites: &[CipherSuite],
    client_groups: &[NamedGroup],
) -> Result<(rustls::ServerConfig, Rejection), ConfigError> {
    let settings = config.settings();
    let (mut provider, versions) = provider_for(versions, suites);
    // rustls ranks P-384 above the other curves, and asks for a second hello if the client has sent no key for it.
    if !prefers_p384(client_groups) {
        Arc::make_mut(&mut provider).kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
    }
    let rejection = Rejection::default();
    let builder = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(versions)
        .map_err(refused)?;
    let builder = if settings.verifies_clients() {
        builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(config, provider, rejection.clone())))
    } else {
        builder.with_no_client_auth()
    };
    let mut tls = builder.with_cert_resolver(Arc::new(CurrentIdentity(Arc::clone(&settings.certificates))));
    tls.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    tls.ignore_client_order = true;
    // rustls need not split handshake messages, because QUIC does so itself.
    tls.max_fragment_size = None;
    // s2n-quic does not support resumption with rustls, so tickets would be useless.
    tls.send_tls13_tickets = 0;
    tls.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
    tls.max_early_data_size = 0;
    Ok((tls, rejection))
}

/// Returns the TLS configuration of a client, and a log that tells why it has rejected certificates. s2n-quic itself
/// only reports "invalid certificate".
pub(crate) fn client_tls(
    config: &ClientConfig,
    protocol: &[u8],
) -> Result<(Arc<rustls::ClientConfig>, VerificationLog), ConfigError> {
    client_tls_with(config, protocol, Versions::Tls13)
}

/// The versions of TLS that a client offers, or a server accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Versions {
    Tls13,
    #[cfg(any(feature = "gateway", feature = "websocket"))]
    Tls12And13,
}

/// Like [`client_tls`], with a choice of versions.
pub(crate) fn client_tls_with(
    config: &ClientConfig,
    protocol: &[u8],
    versions: Versions,
) -> Result<(Arc<rustls::ClientConfig>, VerificationLog), ConfigError> {
    client_tls_of(config, protocol, versions, &config.settings().connection.cipher_suites)
}

fn client_tls_of(
    config: &ClientConfig,
    protocol: &[u8],
    versions: Versions,
    suites: &[CipherSuite],
) -> Result<(Arc<rustls::ClientConfig>, VerificationLog), ConfigError> {
    let settings = config.settings();
    if settings.transport.is_without_tls {
        return Err(ConfigError::certificate(
            "this target needs TLS, but the client is `without_tls`: use `ClientConfig::builder()` and `with_ca_cert`",
        ));
    }
    let (provider, versions) = provider_for(versions, suites);
    let verifier = verifier::ServerVerifier::new(settings);
    let log = verifier.log.clone();
    let mut tls = rustls::ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .map_err(refused)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_cert_resolver(Arc::new(CurrentIdentity(Arc::clone(&settings.transport.certificates))));
    tls.alpn_protocols = vec![protocol.to_vec()];
    tls.max_fragment_size = None;
    tls.resumption = rustls::client::Resumption::disabled();
    tls.enable_early_data = false;
    Ok((Arc::new(tls), log))
}

fn provider_for(
    versions: Versions,
    suites: &[CipherSuite],
) -> (Arc<CryptoProvider>, &'static [&'static rustls::SupportedProtocolVersion]) {
    static ONLY_TLS13: [&rustls::SupportedProtocolVersion; 1] = [&rustls::version::TLS13];
    match versions {
        Versions::Tls13 => (provider(suites), &ONLY_TLS13),
        #[cfg(any(feature = "gateway", feature = "websocket"))]
        Versions::Tls12And13 => (provider_with_tls12(suites), rustls::ALL_VERSIONS),
    }
}

/// Returns the algorithms of TLS. A provider that the program has installed as rustls's default has no effect on them.
fn provider(suites: &[CipherSuite]) -> Arc<CryptoProvider> {
    use aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519, X25519MLKEM768};
    Arc::new(CryptoProvider {
        cipher_suites: suites.iter().map(supported).collect(),
        // A client sends keys for the first two groups. The second key is a part of the first, and so costs no time.
        kx_groups: vec![X25519MLKEM768, X25519, SECP256R1, SECP384R1],
        ..aws_lc_rs::default_provider()
    })
}

/// Returns whether a client lists P-384 before the other supported curves.
fn prefers_p384(client_groups: &[NamedGroup]) -> bool {
    const CURVES: [NamedGroup; 3] = [NamedGroup::X25519, NamedGroup::secp256r1, NamedGroup::secp384r1];
    client_groups.iter().find(|group| CURVES.contains(group)) == Some(&NamedGroup::secp384r1)
}

fn supported(suite: &CipherSuite) -> rustls::SupportedCipherSuite {
    match suite {
        CipherSuite::Aes128Gcm => aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256,
        CipherSuite::Aes256Gcm => aws_lc_rs::cipher_suite::TLS13_AES_256_GCM_SHA384,
        CipherSuite::ChaCha20Poly1305 => aws_lc_rs::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    }
}

#[cfg(any(feature = "gateway", feature = "websocket"))]
fn provider_with_tls12(suites: &[CipherSuite]) -> Arc<CryptoProvider> {
    use aws_lc_rs::cipher_suite as all;
    let with_same_cipher = |suite: &CipherSuite| match suite {
        CipherSuite::Aes128Gcm => {
            [all::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, all::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
        }
        CipherSuite::Aes256Gcm => {
            [all::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, all::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]
        }
        CipherSuite::ChaCha20Poly1305 => {
            [all::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, all::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256]
        }
    };
    let mut provider = Arc::unwrap_or_clone(provider(suites));
    provider.cipher_suites.extend(suites.iter().flat_map(with_same_cipher));
    Arc::new(provider)
}

/// Describes, for a server's log, the alert with which a client has ended its handshake.
pub(crate) fn describe_client_alert(alert: u8) -> String {
    let alert = rustls::AlertDescription::from(alert);
    format!("the client sent the alert {alert:?}; check that it trusts this server's certificate and expects its name")
}

fn refused(error: rustls::Error) -> ConfigError {
    ConfigError::certificate(format!("the TLS library refused the configuration: {error}"))
}

/// Selects the current identity for each handshake.
#[derive(Debug)]
struct CurrentIdentity(Arc<CurrentCertificates>);

impl CurrentIdentity {
    fn certified(&self) -> Option<Arc<CertifiedKey>> {
        self.0.load().identity.as_ref().map(|identity| Arc::clone(identity.key_pair().certified()))
    }
}

impl ResolvesServerCert for CurrentIdentity {
    fn resolve(&self, _client_hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.certified()
    }
}

impl ResolvesClientCert for CurrentIdentity {
    fn resolve(&self, _root_hint_subjects: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.certified()
    }

    fn has_certs(&self) -> bool {
        self.certified().is_some()
    }
}

// The tests need the feature `development`, because most of them generate an identity.
#[cfg(all(test, feature = "development"))]
mod tests;
