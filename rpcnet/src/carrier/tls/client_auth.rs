//! Verifies the certificates of clients.

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{AlertDescription, CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::verifier::{signature_methods, verify_directly_trusted};
use crate::call::PeerIdentity;
use crate::config::{self, InvalidSvid, TrustedCertificates, first_issuers};
use crate::config::{ServerConfig, Trust};

/// The certificate chain of a connected client, and the names in it.
#[derive(Debug)]
pub(crate) struct ClientCertificate {
    pub(crate) identity: PeerIdentity,
    /// The client's own certificate, and the certificates of issuers that it has sent.
    chain: Vec<CertificateDer<'static>>,
}

impl ClientCertificate {
    /// Takes a verified chain of DER-encoded certificates. Returns `None` if it is empty.
    pub(crate) fn new(config: &ServerConfig, chain: Vec<Vec<u8>>) -> Option<Self> {
        let certificates = config.settings().certificates.load();
        let Trust::Certificates(trusted) = &certificates.trust else { return None };
        let chain: Vec<_> = chain.into_iter().map(CertificateDer::from).collect();
        Some(Self { identity: identity(trusted, chain.first()?), chain })
    }

    /// Returns the reason why the server would reject the certificate now, or `None` if it would accept it. Authorities
    /// may have been replaced since the handshake.
    pub(crate) fn rejection(&self, config: &ServerConfig) -> Option<String> {
        let (own, issuers) = self.chain.split_first()?;
        let settings = config.settings();
        let now = UnixTime::now();
        let provider = super::provider(&settings.connection.cipher_suites);
        let error = verify(config, &provider, own, issuers, now).err()?;
        Some(explain(&error, own, now))
    }
}

/// The reason why a server's endpoint has rejected the latest client certificate.
///
/// rustls passes only an alert to s2n-quic, and the verifier does not know the client's address. However, s2n-quic
/// reports the failed handshake in the same poll of the endpoint's task in which the verifier has rejected the
/// certificate. So the stored reason belongs to the next failed handshake that s2n-quic reports.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rejection(Arc<Mutex<Option<String>>>);

impl Rejection {
    /// Returns why a handshake has failed with `alert`, or `None` if the client's certificate was not the reason.
    pub(crate) fn take(&self, alert: u8) -> Option<String> {
        if alert == u8::from(AlertDescription::CertificateRequired) {
            return Some("it has no certificate: configure one in the client with `with_cert_and_key`".to_owned());
        }
        self.0.lock().take()
    }
}

/// Verifies clients against the certificates that the server currently trusts.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    config: ServerConfig,
    provider: Arc<CryptoProvider>,
    rejection: Rejection,
}

impl ClientVerifier {
    pub(super) fn new(config: &ServerConfig, provider: Arc<CryptoProvider>, rejection: Rejection) -> Self {
        Self { config: config.clone(), provider, rejection }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.config.settings().client_auth.optional
    }

    /// Returns no hints about trusted issuers, because a client has only one certificate to choose from. If it is the
    /// wrong one, the reason is logged.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let chain_bytes = intermediates.iter().fold(end_entity.len(), |bytes, issuer| bytes + issuer.len());
        if chain_bytes > CHAIN_BYTES_MAX {
            return Err(Error::General(format!("the client's certificate chain exceeds {CHAIN_BYTES_MAX} bytes")));
        }
        let verified = verify(&self.config, &self.provider, end_entity, intermediates, now);
        *self.rejection.0.lock() = verified.as_ref().err().map(|error| explain(error, end_entity, now));
        verified.map(|()| ClientCertVerified::assertion())
    }

    signature_methods!();
}

fn verify(
    config: &ServerConfig,
    provider: &Arc<CryptoProvider>,
    end_entity: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(), Error> {
    let certificates = config.settings().certificates.load();
    let auth = &config.settings().client_auth;
    let Trust::Certificates(trusted) = &certificates.trust else {
        return Err(Error::General("no client CA certificates are configured; use `with_client_ca_cert`".to_owned()));
    };
    trusted.verify(config::spiffe_id(end_entity)?.as_deref(), |authorities| {
        if authorities.contains(end_entity) {
            return verify_directly_trusted(end_entity, webpki::KeyUsage::client_auth(), now);
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(authorities.roots_at(now)?, Arc::clone(provider));
        let verifier = verifier.build().map_err(|error| Error::General(error.to_string()))?;
        verifier.verify_client_cert(end_entity, &first_issuers(intermediates), now).map(drop)
    })?;
    if PeerIdentity::is_allowed(Some(&identity(trusted, end_entity)), auth.allowed.as_deref().unwrap_or_default()) {
        Ok(())
    } else {
        Err(CertificateError::ApplicationVerificationFailure.into())
    }
}

/// Returns the names of a verified certificate. The authority of a trust domain is not trusted for DNS names.
pub(super) fn identity(trusted: &TrustedCertificates, certificate: &CertificateDer<'_>) -> PeerIdentity {
    let names = config::peer_identity(certificate);
    let names = match names.spiffe_id() {
        Some(id) if trusted.is_bound(id) => PeerIdentity::new([id]),
        _ => names,
    };
    names.with_certificate(certificate)
}

/// Describes the problem, the certificate and the solution, for the server's log.
fn explain(error: &Error, end_entity: &CertificateDer<'_>, now: UnixTime) -> String {
    let certificate = config::names_and_issuer(end_entity);
    let reason = match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "its issuer is not trusted; pass the certificate of the issuing authority to `with_client_ca_cert` if the \
             client may connect"
                .to_owned()
        }
        Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => format!(
            "it or its issuer's certificate expired on {} (the current time is {})",
            config::utc_text(*not_after),
            config::utc_text(now)
        ),
        Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }) => format!(
            "it or its issuer's certificate is not valid before {} (the current time is {})",
            config::utc_text(*not_before),
            config::utc_text(now)
        ),
        Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure) => {
            "`with_allowed_clients` contains none of its names".to_owned()
        }
        Error::InvalidCertificate(
            CertificateError::InvalidPurposeContext { .. } | CertificateError::InvalidPurpose,
        ) => "it is not meant for clients (its extended key usage lacks clientAuth)".to_owned(),
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { signature_algorithm_id, .. },
        ) => config::unsupported_signature(signature_algorithm_id),
        other => InvalidSvid::of(other).map_or_else(|| other.to_string(), InvalidSvid::to_string),
    };
    format!("its certificate ({certificate}) was rejected: {reason}")
}

/// Returns the reason why a server has rejected the handshake with this alert, or `None` if the client's certificate
/// was not the reason. TLS does not transmit any details.
pub(crate) fn explain_alert(alert: u8) -> Option<&'static str> {
    Some(match AlertDescription::from(alert) {
        AlertDescription::CertificateRequired => {
            "the server requires a client certificate: configure one with `with_cert_and_key`"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "the server does not trust the issuer of the client's certificate: use a certificate of an authority that \
             the server accepts, or add the authority to the server's `with_client_ca_cert`"
        }
        AlertDescription::CertificateExpired => {
            "the client's certificate has expired or is not valid yet: renew it, or correct the clocks"
        }
        AlertDescription::AccessDenied => {
            "the server does not permit this client to connect: its `with_allowed_clients` contains none of the names \
             in the client's certificate, or its `with_cipher_suites` none of the client's suites"
        }
        AlertDescription::UnsupportedCertificate => {
            "the client's certificate is not meant for clients: issue one with `extendedKeyUsage=clientAuth`, as \
             `rpcnet cert --client` does"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateRevoked
        | AlertDescription::CertificateUnknown => {
            "the server rejected the client's certificate: the server's log contains the reason"
        }
        _ => return None,
    })
}

/// The maximum size of a client's certificate chain, which is kept for as long as the client is connected. The size of
/// a chain is usually 1 to 5 KB.
const CHAIN_BYTES_MAX: usize = 16 * 1024;
