//! Describes certificates for errors and logs.

use std::{
    net::IpAddr,
    time::{Duration, UNIX_EPOCH},
};

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

/// Returns a certificate's names and issuer, such as ``for `localhost`, `127.0.0.1`; issued by `Example CA` ``.
pub(crate) fn names_and_issuer(certificate: &CertificateDer<'_>) -> String {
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
    let name = |name| common_name(name).or_else(|| attribute(name, ORGANIZATION)).map(quoted);
    let subject = name(parsed.subject()).unwrap_or_else(|| "without a common name".to_owned());
    match name(parsed.issuer()) {
        Some(issuer) => format!("{subject}, issued by {issuer}"),
        None => subject,
    }
}

/// Explains why rustls has refused a signature, given the content of its `AlgorithmIdentifier`.
pub(crate) fn unsupported_signature(algorithm: &[u8]) -> String {
    /// The DER encodings of the object identifiers 1.2.840.113549.1.1.5, 1.2.840.10045.4.1 and 1.3.14.3.2.29.
    const WITH_SHA1: [&[u8]; 3] = [
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x05",
        b"\x06\x07\x2a\x86\x48\xce\x3d\x04\x01",
        b"\x06\x05\x2b\x0e\x03\x02\x1d",
    ];
    let is_sha1 = WITH_SHA1.iter().any(|id| algorithm.starts_with(id));
    let algorithm = if is_sha1 { "SHA-1, which is insecure" } else { "an unsupported algorithm" };
    format!(
        "it or its issuer's certificate is signed with {algorithm}; issue it again with SHA-256, and with a key for \
         ECDSA, Ed25519, or RSA of 2048 bits or more"
    )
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
    attribute(name, COMMON_NAME)
}

/// The DER encodings of the object identifiers 2.5.4.3 and 2.5.4.10.
const COMMON_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x03];
const ORGANIZATION: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x0a];

/// Returns the last attribute with this identifier in a DER-encoded X.501 name, if it is plain text.
fn attribute<'a>(name: &'a [u8], id: &[u8]) -> Option<&'a str> {
    let start = name.windows(id.len()).rposition(|window| window == id)? + id.len();
    let [_tag, length @ 0..0x80, text @ ..] = name.get(start..)? else { return None };
    std::str::from_utf8(text.get(..usize::from(*length))?).ok()
}

/// Formats text from a peer for a log line, by shortening it and escaping control characters.
fn quoted(text: &str) -> String {
    let short: String = text.chars().take(NAME_CHARS_MAX).collect();
    format!("`{}`", short.escape_debug())
}

/// Returns a time such as `2026-11-21T02:45:00Z`.
pub(crate) fn utc_text(time: UnixTime) -> String {
    let since_epoch = Duration::from_secs(time.as_secs().min(END_OF_YEAR_9999));
    humantime::format_rfc3339_seconds(UNIX_EPOCH + since_epoch).to_string()
}

/// The last second that certificates and RFC 3339 can express.
const END_OF_YEAR_9999: u64 = 253_402_300_799;

const NAMES_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_text_from_peers() {
        assert_eq!(quoted("a\nERROR b"), "`a\\nERROR b`");
        assert_eq!(quoted(&"x".repeat(1000)).len(), NAME_CHARS_MAX + 2);
    }

    #[test]
    fn a_certificate_without_a_common_name_is_named_by_its_organization() {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(rcgen::DnType::CountryName, "JP");
        assert_eq!(subject(params.self_signed(&key).expect("signed").der()), "without a common name");
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "Shop");
        assert_eq!(subject(params.self_signed(&key).expect("signed").der()), "`Shop`, issued by `Shop`");
    }

    #[test]
    fn ignores_truncated_common_name() {
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x02ab"), Some("ab"));
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x05ab"), None);
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c"), None);
        assert_eq!(common_name(b"\x06\x03\x55\x04\x03\x0c\x82\x00\x00"), None);
    }

    #[test]
    fn formats_any_time() {
        let text = |seconds| utc_text(UnixTime::since_unix_epoch(Duration::from_secs(seconds)));
        assert_eq!(text(951_827_696), "2000-02-29T12:34:56Z");
        assert_eq!(text(u64::MAX), "9999-12-31T23:59:59Z");
    }
}
