//! The identity of a caller, and the patterns that match it.

use std::{
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

/// The verified names of a caller: the DNS names and URIs in its certificate.
///
/// [`Context::peer_identity`](crate::Context::peer_identity) returns it if the server [verifies client
/// certificates](crate::ServerConfigBuilder::with_client_ca_cert). The subject and IP addresses of a certificate are
/// not among the names. Two identities are equal if their names are. Cloning is cheap.
///
/// A caller on a Unix socket has one name, which contains its user id, such as `uid:1000`. Such names
/// in certificates are ignored.
///
/// ```
/// # use rpcnet::PeerIdentity;
/// let peer = PeerIdentity::new(["billing.example.com", "spiffe://prod/billing"]);
/// assert!(peer.has_name("spiffe://prod/billing"));
/// assert!(peer.has_name("spiffe://prod/*"));
/// assert!(!peer.has_name("spiffe://test/*"));
/// ```
///
/// # Client certificates
///
/// The names come from the extension `subjectAltName`. If you issue a client certificate without `rpcnet cert`, set
/// `extendedKeyUsage=clientAuth`. In tests, set the names with
/// [`InProcess::with_peer_identity`](crate::InProcess::with_peer_identity).
///
/// # SPIFFE
///
/// A CA that you [bind to a trust domain](crate::ServerConfigBuilder::with_client_trust_domain) is the only issuer of
/// that domain's IDs. The CA can issue no other IDs, and DNS names in its certificates are ignored. rpcnet logs a
/// warning if it accepts a SPIFFE ID while several CAs are not bound to a domain.
///
/// A certificate with a SPIFFE ID is refused if it has a second URI, or the key usage `keyCertSign` or `cRLSign`.
#[derive(Clone)]
pub struct PeerIdentity(Arc<[String]>, Option<Arc<Proof>>);

/// The source of a caller's names.
enum Proof {
    Certificate(Box<[u8]>),
    Process(PeerProcess),
}

/// The process that has connected a Unix socket.
#[derive(Clone, Copy)]
pub(crate) struct PeerProcess {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) pid: Option<u32>,
}

impl PeerIdentity {
    /// Creates an identity, for example to [test a service in process](crate::InProcess::with_peer_identity).
    pub fn new<N: Into<String>>(names: impl IntoIterator<Item = N>) -> Self {
        Self(names.into_iter().map(Into::into).collect(), None)
    }

    pub(crate) fn with_certificate(self, certificate: &[u8]) -> Self {
        Self(self.0, Some(Arc::new(Proof::Certificate(certificate.into()))))
    }

    #[cfg_attr(not(tcp), allow(dead_code, reason = "only Unix sockets know a process"))]
    pub(crate) fn of_process(process: PeerProcess) -> Self {
        Self([format!("uid:{}", process.uid)].into(), Some(Arc::new(Proof::Process(process))))
    }

    /// Returns the caller's verified certificate in DER, without those of its issuers. `None` if it has shown none.
    ///
    /// A crate such as `x509-parser` reads its subject and its extensions.
    pub fn certificate(&self) -> Option<&[u8]> {
        match self.1.as_deref()? {
            Proof::Certificate(certificate) => Some(certificate),
            Proof::Process(_) => None,
        }
    }

    /// Returns the user id of a caller on a Unix socket.
    pub fn uid(&self) -> Option<u32> {
        Some(self.process()?.uid)
    }

    /// Returns the id of the primary group of a caller on a Unix socket.
    pub fn gid(&self) -> Option<u32> {
        Some(self.process()?.gid)
    }

    /// Returns the id of the process that has connected a Unix socket, unless the system or a container hides it.
    ///
    /// Use it for logs, and not to grant access: the process may have ended, and another one may have its id.
    pub fn pid(&self) -> Option<u32> {
        self.process()?.pid
    }

    fn process(&self) -> Option<&PeerProcess> {
        match self.1.as_deref()? {
            Proof::Process(process) => Some(process),
            Proof::Certificate(_) => None,
        }
    }

    /// Returns all names, in the order of the certificate.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Returns the first URI with the scheme `spiffe`, which identifies a workload (SPIFFE ID).
    pub fn spiffe_id(&self) -> Option<&str> {
        self.names().find(|name| name.starts_with("spiffe://"))
    }

    /// Returns whether one of the names matches `pattern`: a DNS name, a URI, or all URIs below a path, such as
    /// `spiffe://prod/*`. DNS names have no wildcards.
    pub fn has_name(&self, pattern: &str) -> bool {
        self.find_name(pattern).is_some()
    }

    /// Returns the first name that matches `pattern`.
    pub(crate) fn find_name(&self, pattern: &str) -> Option<&str> {
        self.names().find(|&name| match pattern.strip_suffix('*') {
            Some(parent) if parent.ends_with('/') => name.len() > parent.len() && name.starts_with(parent),
            _ if is_uri(pattern) => name == pattern,
            _ => name.eq_ignore_ascii_case(pattern),
        })
    }

    /// Returns whether `peer` matches any of `patterns`. Without patterns, every peer is allowed.
    pub(crate) fn is_allowed(peer: Option<&Self>, patterns: &[impl AsRef<str>]) -> bool {
        patterns.is_empty() || peer.is_some_and(|peer| patterns.iter().any(|pattern| peer.has_name(pattern.as_ref())))
    }
}

/// Returns whether `pattern` is valid: printable ASCII without spaces, and `*` only in a final `/*`.
pub(crate) fn is_pattern(pattern: &str) -> bool {
    let name = pattern.strip_suffix("/*").unwrap_or(pattern);
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'*')
}

/// Returns whether a name is a URI. DNS names contain no colon.
pub(crate) fn is_uri(name: &str) -> bool {
    name.contains(':')
}

impl PartialEq for PeerIdentity {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for PeerIdentity {}

impl Hash for PeerIdentity {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl fmt::Debug for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PeerIdentity").field(&self.0).finish()
    }
}

/// Formats the names as a list, with control characters escaped.
impl fmt::Display for PeerIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("without a name");
        }
        for (index, name) in self.names().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            write!(f, "{separator}`{}`", name.escape_debug())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(names: &[&str], pattern: &str, expected: bool) {
        assert_eq!(PeerIdentity::new(names.iter().copied()).has_name(pattern), expected, "{names:?} {pattern}");
    }

    #[test]
    fn a_pattern_without_a_star_matches_only_whole_names() {
        check(&["a.example", "spiffe://prod/billing"], "spiffe://prod/billing", true);
        check(&["spiffe://prod/billing/eu"], "spiffe://prod/billing", false);
        check(&["spiffe://prod/Billing"], "spiffe://prod/billing", false);
        check(&["API.example"], "api.example", true);
        check(&["api.example.com"], "api.example", false);
        check(&[], "", false);
    }

    #[test]
    fn a_star_stands_for_everything_below_a_path() {
        check(&["spiffe://prod/billing"], "spiffe://prod/*", true);
        check(&["spiffe://prod/billing/eu"], "spiffe://prod/*", true);
        check(&["spiffe://prod/"], "spiffe://prod/*", false);
        check(&["spiffe://production/billing"], "spiffe://prod/*", false);
        check(&["spiffe://prod/billing"], "spiffe://prod/bill*", false);
        check(&["api.example"], "*", false);
    }

    #[test]
    fn a_peer_without_identity_matches_no_pattern() {
        assert!(PeerIdentity::is_allowed(None, &[] as &[&str]));
        assert!(!PeerIdentity::is_allowed(None, &["a.example"]));
        assert!(PeerIdentity::is_allowed(Some(&PeerIdentity::new(["b.example"])), &["a.example", "b.example"]));
    }

    #[test]
    fn names_are_escaped_when_displayed() {
        assert_eq!(PeerIdentity::new(["a\n", "b"]).to_string(), "`a\\n`, `b`");
    }
}
