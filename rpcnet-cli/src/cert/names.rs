//! Parses the names of a certificate, as people type them.

use std::{fmt, net::IpAddr};

use rustls::pki_types::DnsName;

/// The schemes of addresses to which clients connect.
const ADDRESS_SCHEMES: [&str; 9] = ["grpc", "grpcs", "http", "https", "quic", "tcp", "udp", "ws", "wss"];
const SPIFFE: &str = "spiffe://";

/// An entry of `subjectAltName`, in ASCII.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Name {
    Dns(String),
    Ip(IpAddr),
    Uri(String),
}

impl Name {
    pub(super) fn is_spiffe_id(&self) -> bool {
        matches!(self, Self::Uri(uri) if uri.starts_with(SPIFFE))
    }

    pub(super) fn identifies_a_client(&self) -> bool {
        match self {
            Self::Dns(name) => !name.starts_with('*'),
            Self::Ip(_) => false,
            Self::Uri(_) => true,
        }
    }

    pub(super) fn is_loopback(&self) -> bool {
        match self {
            Self::Dns(name) => name == "localhost",
            Self::Ip(ip) => ip.is_loopback(),
            Self::Uri(_) => false,
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dns(text) | Self::Uri(text) => f.write_str(text),
            Self::Ip(ip) => write!(f, "{ip}"),
        }
    }
}

/// Parses a server's name. An address such as `wss://host:443/rpc` stands for its host.
pub(super) fn of_server(text: &str) -> Result<Name, String> {
    check_form(text)?;
    parse(host_of_address(text).unwrap_or(text))
}

/// Parses a client's name. It is never shortened, because two clients could end up with one identity.
pub(super) fn of_client(text: &str) -> Result<Name, String> {
    check_form(text)?;
    match host_of_address(text) {
        Some(host) => Err(format!("a client has a name, not an address: write `{host}`, or put `URI:` before a URI")),
        None => parse(text),
    }
}

fn check_form(text: &str) -> Result<(), &'static str> {
    if text.contains('@') {
        return Err("a name contains `@`: write a host or a URI, without a user, password or email address");
    }
    if text.contains(';') || text.contains(char::is_whitespace) {
        return Err("a name contains a space or semicolon: separate names by commas");
    }
    if ["unix:", "uid:"].iter().any(|prefix| strip_prefix(text, prefix).is_some()) {
        return Err("`unix:` and `uid:` belong to Unix sockets, which need no certificate");
    }
    Ok(())
}

/// Returns the host if `text` has a port, or the scheme of an address.
fn host_of_address(text: &str) -> Option<&str> {
    let Some((scheme, rest)) = text.split_once("://") else { return without_port(text) };
    let authority = rest.split(['/', '?', '#']).next()?;
    let is_address = ADDRESS_SCHEMES.iter().any(|known| scheme.eq_ignore_ascii_case(known));
    is_address.then(|| without_port(authority).unwrap_or(authority))
}

fn without_port(text: &str) -> Option<&str> {
    let (host, port) = text.rsplit_once(':')?;
    (port.parse::<u16>().is_ok() && (host.ends_with(']') || !host.contains(':'))).then_some(host)
}

/// Parses a name, which may have one of OpenSSL's prefixes.
fn parse(text: &str) -> Result<Name, String> {
    let name = if let Some(rest) = strip_prefix(text, "URI:") {
        check_form(rest).and_then(|()| uri(rest))
    } else if let Some(rest) = strip_prefix(text, "DNS:").or_else(|| strip_prefix(text, "IP:")) {
        host(rest)
    } else if text.contains("://") || ["urn:", "spiffe:"].iter().any(|scheme| strip_prefix(text, scheme).is_some()) {
        uri(text)
    } else {
        host(text)
    };
    name.map_err(|reason| format!("`{text}` {reason}"))
}

fn host(text: &str) -> Result<Name, &'static str> {
    let unbracketed = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    match unbracketed.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err("is only for listening: pass the address by which clients connect"),
        Ok(ip) => Ok(Name::Ip(ip.to_canonical())),
        Err(_) => dns_name(text),
    }
}

fn dns_name(text: &str) -> Result<Name, &'static str> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let domain = name.strip_prefix("*.").filter(|domain| domain.contains('.')).unwrap_or(&name);
    if !domain.is_ascii() {
        Err("is not ASCII: write its Punycode form, such as `xn--bcher-kva.example` for `bücher.example`")
    } else if domain.contains(['/', '\\']) {
        Err("contains a path separator: pass single hosts, and choose the files with --dir and --name")
    } else if domain.contains('*') {
        Err("has a wildcard that clients refuse: it must be the first of three or more labels, as in `*.api.example`")
    } else if domain.contains([':', '[', ']']) {
        Err("has an invalid port or IPv6 address: write it as in `api.example` or `2001:db8::7`, without an interface")
    } else if domain.ends_with('.') || DnsName::try_from(domain).is_err() {
        Err("is neither an IP address nor a DNS name, which has 1 to 63 letters, digits or hyphens between its dots")
    } else {
        Ok(Name::Dns(name))
    }
}

fn uri(text: &str) -> Result<Name, &'static str> {
    if text.contains('*') {
        return Err("has a wildcard, which belongs in `allow`: a certificate has one complete URI");
    }
    let (scheme, rest) = text.split_once(':').unwrap_or_default();
    if scheme.eq_ignore_ascii_case("spiffe") {
        let invalid = "is not a SPIFFE ID: write a domain without a port, and a path, as in `spiffe://prod/billing`, \
                       with only ASCII letters, digits, `.`, `-` and `_`";
        return spiffe_id(text).ok_or(invalid);
    }
    if !consists_of(scheme, "+-.") || !consists_of(rest.trim_start_matches('/'), "-._~:/?#[]!$&'()+=%") {
        return Err("is not a URI: write a scheme and a name in ASCII, such as `urn:shop:billing`");
    }
    Ok(Name::Uri(format!("{}:{rest}", scheme.to_ascii_lowercase())))
}

/// Returns a workload's ID. Only its path is case-sensitive (SPIFFE ID, section 2).
fn spiffe_id(text: &str) -> Option<Name> {
    let id = strip_prefix(text, SPIFFE)?.trim_end_matches('/');
    let (domain, path) = id.split_once('/')?;
    let is_valid = id.split('/').all(|part| consists_of(part, ".-_") && !matches!(part, "." | ".."));
    is_valid.then(|| Name::Uri(format!("{SPIFFE}{}/{path}", domain.to_ascii_lowercase())))
}

/// Returns whether `text` is not empty, and has only ASCII letters, digits and the given punctuation.
pub(super) fn consists_of(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|next| next.is_ascii_alphanumeric() || punctuation.contains(next))
}

/// Removes a prefix in upper or lower case.
fn strip_prefix<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}
