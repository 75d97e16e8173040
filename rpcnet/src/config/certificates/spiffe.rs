//! The rules of SPIFFE for certificates (X509-SVID, section 5).

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error, OtherError};
use webpki::EndEntityCert;
use yasna::{BERReader, Tag, parse_ber};

use crate::call::is_pattern;

/// The reason why a certificate with a SPIFFE ID is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidSvid {
    #[error("a certificate with a SPIFFE ID must not have a second URI: issue one for each ID")]
    SeveralUris,
    #[error("a certificate with a SPIFFE ID must not sign certificates: issue one without `keyCertSign` and `cRLSign`")]
    SignsCertificates,
    #[error("no authority that is trusted for the trust domain `{}` has issued it", .0.escape_debug())]
    OtherDomain(String),
}

impl InvalidSvid {
    /// Returns the reason that `error` contains, if it is of this type.
    pub(crate) fn of(error: &Error) -> Option<&Self> {
        let Error::InvalidCertificate(CertificateError::Other(other)) = error else { return None };
        other.0.downcast_ref()
    }
}

impl From<InvalidSvid> for Error {
    fn from(reason: InvalidSvid) -> Self {
        CertificateError::Other(OtherError(std::sync::Arc::new(reason))).into()
    }
}

/// Returns the SPIFFE ID of a workload's certificate, or `None` if it has none.
pub(crate) fn id(certificate: &CertificateDer<'_>) -> Result<Option<String>, InvalidSvid> {
    let Ok(parsed) = EndEntityCert::try_from(certificate) else { return Ok(None) };
    let Some(id) = parsed.valid_uri_names().find(|uri| trust_domain(uri).is_some()) else { return Ok(None) };
    if parsed.valid_uri_names().count() > 1 {
        return Err(InvalidSvid::SeveralUris);
    }
    match key_usage(certificate) {
        Some(usage) if usage & (KEY_CERT_SIGN | CRL_SIGN) == 0 => Ok(Some(id.to_owned())),
        _ => Err(InvalidSvid::SignsCertificates),
    }
}

/// Returns the trust domain of a SPIFFE ID, or `None` for any other name.
pub(crate) fn trust_domain(name: &str) -> Option<&str> {
    name.strip_prefix("spiffe://")?.split('/').next()
}

/// Returns whether `name` is valid as the name of a trust domain (SPIFFE ID, section 2.1).
pub(super) fn is_trust_domain(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_'))
}

/// Returns whether `name` is a SPIFFE ID, or a pattern for all IDs below a path.
pub(crate) fn is_id(name: &str) -> bool {
    trust_domain(name).is_some_and(is_trust_domain) && is_pattern(name)
}

/// Returns the first eight bits of the extension `keyUsage`, which are zero if there is none (RFC 5280, section
/// 4.2.1.3). Returns `None` if the extensions can't be read.
///
/// webpki must have accepted the certificate, because yasna 0.6 panics if it skips an element with a huge length.
fn key_usage(certificate: &[u8]) -> Option<u8> {
    let read = |reader: BERReader<'_, '_>| reader.read_der();
    let elements = |sequence: &[u8]| parse_ber(sequence, |reader| reader.collect_sequence_of(read)).ok();
    let fields = elements(elements(certificate)?.first()?)?;
    let extensions = parse_ber(fields.last()?, |reader| reader.read_tagged(Tag::context(3), read)).ok()?;
    for extension in elements(&extensions)? {
        let parts = elements(&extension)?;
        if *parts.first()? == KEY_USAGE {
            let value = parse_ber(parts.last()?, |reader| reader.read_bytes()).ok()?;
            let (bits, _) = parse_ber(&value, |reader| reader.read_bitvec_bytes()).ok()?;
            return bits.first().copied();
        }
    }
    Some(0)
}

/// The DER encoding of the object identifier of `keyUsage`, 2.5.29.15.
const KEY_USAGE: [u8; 5] = [0x06, 0x03, 0x55, 0x1d, 0x0f];
const KEY_CERT_SIGN: u8 = 0x04;
const CRL_SIGN: u8 = 0x02;
