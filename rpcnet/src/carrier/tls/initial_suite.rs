//! The TLS settings for QUIC, whose first packets are always protected with AES-128-GCM (RFC 9001, section 5.2).
//!
//! rustls refuses a session for QUIC whose suites lack that one, and s2n-quic then panics. So it is added as the last
//! choice, and a handshake that would end with it is refused.

use std::sync::Arc;

use rustls::{
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use super::{Rejection, VerificationLog, Versions, client_tls, client_tls_of, server_tls, server_tls_of, supported};
use crate::{
    ConfigError,
    config::{CipherSuite, ClientConfig, ServerConfig},
    wire::ALPN,
};

/// The suite of the first packets.
pub(crate) const INITIAL_SUITE: CipherSuite = CipherSuite::Aes128Gcm;

/// Like [`server_tls`], for QUIC.
pub(crate) fn quic_server_tls(config: &ServerConfig) -> Result<(Arc<rustls::ServerConfig>, Rejection), ConfigError> {
    let suites = &config.settings().connection.cipher_suites;
    if suites.contains(&INITIAL_SUITE) {
        return server_tls(config, &[ALPN]);
    }
    let (mut tls, rejection) = server_tls_of(config, &[ALPN], Versions::Tls13, &with_initial(suites), &[])?;
    let suites = suites.iter().map(|suite| supported(suite).suite()).collect();
    tls.cert_resolver = Arc::new(WithCommonSuite { suites, identity: tls.cert_resolver });
    Ok((Arc::new(tls), rejection))
}

/// Like [`client_tls`], for QUIC. rustls offers all of its suites, so the caller checks the server's choice.
pub(crate) fn quic_client_tls(
    config: &ClientConfig,
) -> Result<(Arc<rustls::ClientConfig>, VerificationLog), ConfigError> {
    let suites = &config.settings().connection.cipher_suites;
    if suites.contains(&INITIAL_SUITE) {
        return client_tls(config, ALPN);
    }
    client_tls_of(config, ALPN, Versions::Tls13, &with_initial(suites))
}

fn with_initial(suites: &[CipherSuite]) -> Vec<CipherSuite> {
    [suites, &[INITIAL_SUITE]].concat()
}

/// Ends the handshake of a client that offers none of the configured suites. For any other, rustls chooses one of them,
/// because it follows the server's order.
#[derive(Debug)]
struct WithCommonSuite {
    suites: Vec<rustls::CipherSuite>,
    identity: Arc<dyn ResolvesServerCert>,
}

impl ResolvesServerCert for WithCommonSuite {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let has_common = hello.cipher_suites().iter().any(|suite| self.suites.contains(suite));
        if has_common { self.identity.resolve(hello) } else { None }
    }
}
