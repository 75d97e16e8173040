//! Explains why a client has rejected a server's certificate.

use std::collections::VecDeque;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error};

use super::{spiffe::InvalidSvid, utc};

/// Records why certificates were rejected: the latest reason for each server name.
///
/// s2n-quic reduces the verifier's error to "invalid certificate". The log passes the reason to the caller of
/// `connect`. Clones share the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct VerificationLog(Arc<Mutex<VecDeque<(String, String)>>>);

impl VerificationLog {
    /// Returns why the latest certificate for `server_name` was rejected, if it was. The reason stays recorded, since
    /// several attempts to connect to the name may fail at the same time.
    pub(crate) fn reason(&self, server_name: &str) -> Option<String> {
        let key = key(&ServerName::try_from(server_name).ok()?);
        self.0.lock().iter().find(|(name, _)| *name == key).map(|(_, reason)| reason.clone())
    }

    /// Records that a certificate for `server_name` was accepted.
    pub(super) fn clear(&self, server_name: &ServerName<'_>) {
        let mut entries = self.0.lock();
        if !entries.is_empty() {
            let key = key(server_name);
            entries.retain(|(name, _)| *name != key);
        }
    }

    pub(super) fn record(&self, server_name: &ServerName<'_>, reason: String) {
        let key = key(server_name);
        let mut entries = self.0.lock();
        entries.retain(|(name, _)| *name != key);
        if entries.len() == ENTRIES_MAX {
            entries.pop_front();
        }
        entries.push_back((key, reason));
    }
}

/// Normalizes the spelling of a name, such as `LOCALHOST` and `0:0::1`.
fn key(server_name: &ServerName<'_>) -> String {
    server_name.to_str().to_ascii_lowercase()
}

/// Describes the problem, the certificate and the solution.
pub(super) fn explain(error: &Error, end_entity: &CertificateDer<'_>, server_name: &str, now: UnixTime) -> String {
    let certificate = describe(end_entity);
    let refused = |reason: &dyn Display| format!("the server's certificate ({certificate}) was refused: {reason}");
    let Error::InvalidCertificate(reason) = error else { return refused(error) };
    match reason {
        CertificateError::UnknownIssuer => format!(
            "the issuer of the server's certificate ({certificate}) is not trusted; pass the certificate of the issuing \
             authority to `with_ca_cert`, or the server's own if it is self-signed; if that was done, configure the server \
             to send the intermediate certificates as well"
        ),
        CertificateError::BadSignature => format!(
            "the server's certificate ({certificate}) was signed with another key than that of the trusted certificate \
             of the same name; if the authority or the self-signed certificate was replaced, pass the new one to \
             `with_ca_cert`"
        ),
        CertificateError::ExpiredContext { not_after, .. } => format!(
            "the server's certificate ({certificate}) or its issuer's expired on {} (the current time is {}); renew it \
             and restart the server, or correct this machine's clock",
            utc::text(*not_after),
            utc::text(now)
        ),
        CertificateError::NotValidYetContext { not_before, .. } => format!(
            "the server's certificate ({certificate}) or its issuer's is not valid before {} (the current \
             time is {}); correct this machine's clock, or replace the certificate",
            utc::text(*not_before),
            utc::text(now)
        ),
        CertificateError::NotValidForNameContext { .. } | CertificateError::NotValidForName => format!(
            "the server's certificate ({certificate}) is not for `{server_name}`; pass one of its names or its SPIFFE \
             ID to `with_server_name`, or issue a certificate with this name in its subjectAltName, as \
             `rpcnet cert --server NAME` does"
        ),
        CertificateError::InvalidPurposeContext { .. } | CertificateError::InvalidPurpose => format!(
            "the server's certificate ({certificate}) is not meant for servers; issue one with \
             `extendedKeyUsage=serverAuth`, as `rpcnet cert --server` does"
        ),
        other if is_authority(other) => format!(
            "the server's certificate ({certificate}) is marked as an authority, so it is accepted only if the client \
             trusts the certificate itself; pass it to `with_ca_cert`, or replace it with one that has \
             `basicConstraints=CA:FALSE`"
        ),
        other => InvalidSvid::of(error).map_or_else(|| refused(other), |reason| refused(reason)),
    }
}

fn is_authority(error: &CertificateError) -> bool {
    matches!(error, CertificateError::Other(other)
        if matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)))
}

/// Returns a certificate's names and issuer, such as ``for `localhost`, `127.0.0.1`; issued by `Example CA` ``.
pub(super) fn describe(certificate: &CertificateDer<'_>) -> String {
    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else {
        return "which cannot be read".to_owned();
    };
    let mut names: Vec<_> = presented(&parsed).iter().map(|name| quoted(&bare(name))).collect();
    let more = names.len().saturating_sub(NAMES_MAX);
    names.truncate(NAMES_MAX);
    let mut text = match names.as_slice() {
        [] => "without a name in its subjectAltName".to_owned(),
        names => format!("for {}", names.join(", ")),
    };
    if more > 0 {
        text.push_str(&format!(" and {more} more"));
    }
    if parsed.issuer() == parsed.subject() {
        text.push_str("; self-signed");
    } else if let Some(issuer) = common_name(parsed.issuer()) {
        text.push_str(&format!("; issued by {}", quoted(issuer)));
    }
    text
}

/// Describes a certificate by the common names of its subject and issuer. CA certificates usually have no other names.
pub(super) fn subject(certificate: &CertificateDer<'_>) -> String {
    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else {
        return "which cannot be read".to_owned();
    };
    let name = |name| common_name(name).map_or_else(|| "without a common name".to_owned(), quoted);
    format!("{}, issued by {}", name(parsed.subject()), name(parsed.issuer()))
}

/// Returns whether a certificate contains a DNS name or an IP address.
pub(super) fn has_host_names(certificate: &CertificateDer<'_>) -> bool {
    let is_host = |name: &String| name.starts_with("DnsName") || name.starts_with("IpAddress");
    webpki::EndEntityCert::try_from(certificate).is_ok_and(|parsed| presented(&parsed).iter().any(is_host))
}

/// Returns all names of a certificate with their kinds, such as `DnsName("localhost")`.
fn presented(certificate: &webpki::EndEntityCert<'_>) -> Vec<String> {
    // webpki lists all kinds of names only in its error for a name that does not match.
    let Ok(nobody) = ServerName::try_from("nobody.invalid") else { return Vec::new() };
    match certificate.verify_is_valid_for_subject_name(&nobody) {
        Err(webpki::Error::CertNotValidForName(context)) => context.presented,
        _ => certificate.valid_dns_names().map(|name| format!("DnsName({name:?})")).collect(),
    }
}

/// Extracts the name from `DnsName("localhost")` or `IpAddress(0::1)`, and formats addresses as usual.
fn bare(presented: &str) -> String {
    let inner = presented.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    let name = inner.unwrap_or(presented).trim_matches('"');
    name.parse::<IpAddr>().map_or_else(|_| name.to_owned(), |address| address.to_string())
}

/// Returns the last common name in a DER-encoded X.501 name, if it is plain text.
fn common_name(name: &[u8]) -> Option<&str> {
    /// The DER encoding of the object identifier of common names, 2.5.4.3.
    const COMMON_NAME: [u8; 5] = [0x06, 0x03, 0x55, 0x04, 0x03];
    let start = name.windows(COMMON_NAME.len()).rposition(|window| window == COMMON_NAME)? + COMMON_NAME.len();
    let [_tag, length @ 0..0x80, text @ ..] = name.get(start..)? else { return None };
    std::str::from_utf8(text.get(..usize::from(*length))?).ok()
}

/// Formats text from a peer for a log line, by shortening it and escaping control characters.
fn quoted(text: &str) -> String {
    let short: String = text.chars().take(NAME_CHARS_MAX).collect();
    format!("`{}`", short.escape_debug())
}

/// The maximum number of server names in the log. Clients usually connect to fewer servers.
const ENTRIES_MAX: usize = 64;

const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> ServerName<'_> {
        ServerName::try_from(text).expect("a name")
    }

    #[test]
    fn finds_the_latest_rejection_by_any_spelling_of_the_server_name() {
        let log = VerificationLog::default();
        log.record(&name("LocalHost"), "old".to_owned());
        log.record(&name("localhost"), "new".to_owned());
        log.record(&name("::1"), "six".to_owned());
        assert_eq!(log.reason("LOCALHOST").as_deref(), Some("new"));
        log.clear(&name("localhost"));
        assert_eq!(log.reason("localhost"), None);
        assert_eq!(log.clone().reason("0:0::1").as_deref(), Some("six"));
        assert_eq!(log.reason("not a name"), None);
    }

    #[test]
    fn removes_the_oldest_entry() {
        let log = VerificationLog::default();
        for index in 0..=ENTRIES_MAX {
            log.record(&name(&format!("host{index}")), index.to_string());
        }
        assert_eq!(log.reason("host0"), None);
        assert_eq!(log.reason("host1").as_deref(), Some("1"));
        assert_eq!(log.0.lock().len(), ENTRIES_MAX);
    }

    #[test]
    fn escapes_text_from_peers() {
        assert_eq!(quoted("a\nERROR b"), "`a\\nERROR b`");
        assert_eq!(quoted(&"x".repeat(1000)).len(), NAME_CHARS_MAX + 2);
    }

    #[test]
    fn ignores_truncated_common_name() {
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x02ab"), Some("ab"));
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x05ab"), None);
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c"), None);
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x82\x00\x00"), None);
    }
}
