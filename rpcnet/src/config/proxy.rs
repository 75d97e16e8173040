//! Chooses the HTTP proxy through which a client reaches a WebSocket server. This module does no I/O.

use std::{fmt, net::IpAddr, sync::Arc};

use hyper::{Uri, header::HeaderValue, http::uri::Authority};
use hyper_util::client::proxy::matcher::Matcher;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{bind::is_loopback, no_proxy::Exceptions};
use crate::{Target, sys::LogLimit};

/// An HTTP proxy that opens tunnels with the method `CONNECT`.
#[derive(Clone, Debug)]
pub(crate) struct Proxy {
    pub(crate) target: Target,
    /// The value of the header `Proxy-Authorization`.
    pub(crate) credentials: Option<HeaderValue>,
    /// The setting or the variable that names the proxy.
    source: &'static str,
    is_on_this_machine: bool,
}

/// The proxies of a client.
#[derive(Clone, Debug)]
pub(super) enum Proxies {
    None,
    Chosen(Box<Proxy>),
    Environment { plain: Option<Box<Variable>>, secure: Option<Box<Variable>> },
}

/// An environment variable that names a proxy.
#[derive(Clone)]
pub(super) struct Variable {
    name: &'static str,
    proxy: Result<Proxy, &'static str>,
    exceptions: Arc<Exceptions>,
}

/// Returns a matcher that sends all hosts to the proxy at `url`.
fn matcher_of(url: &str) -> Matcher {
    Matcher::builder().all(url).build_lossy()
}

/// Adds the default scheme, and percent-encodes the credentials. Returns `None` if their end is unclear.
fn normalize(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let Some((credentials, host)) = rest.rsplit_once('@') else { return Some(format!("{scheme}://{rest}")) };
    // These characters end the host, so a part of the credentials would be taken for it.
    if credentials.contains(['/', '?', '#']) {
        return None;
    }
    // The user may have encoded some characters already.
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'%').remove(b':');
    Some(format!("{scheme}://{}@{host}", utf8_percent_encode(credentials, ENCODED)))
}

impl Proxy {
    /// Parses a URL. The error omits it, because it may contain a password.
    pub(super) fn parse(url: &str, source: &'static str) -> Result<Self, &'static str> {
        const INVALID: &str = "the URL is invalid: write `http://host:port` or `http://user:password@host:port`, and \
                               percent-encode special characters in the password";
        let matcher = matcher_of(&normalize(url.trim()).ok_or(INVALID)?);
        let parsed = matcher.intercept(&Uri::from_static("http://any/")).ok_or(INVALID)?;
        let authority = parsed.uri().authority().ok_or(INVALID)?;
        if parsed.uri().scheme_str() != Some("http") {
            return Err("only `http://` proxies are supported");
        }
        let host = authority.host();
        let port = match authority.port_u16() {
            Some(port) => port,
            None if authority.as_str().trim_end_matches(':') == host => HTTP_PORT,
            None => return Err(INVALID),
        };
        if ip(host).is_none() && !is_host_name(host) {
            return Err(INVALID);
        }
        Ok(Self {
            target: (host, port).into(),
            credentials: parsed.basic_auth().cloned(),
            source,
            is_on_this_machine: is_this_machine(host),
        })
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proxy {} (from `{}`)", self.target, self.source)
    }
}

impl Proxies {
    /// Reads the usual variables with `lookup`.
    pub(super) fn from_variables(lookup: impl Fn(&str) -> Option<String>) -> Self {
        let first_of = |names: &[&'static str]| {
            names.iter().find_map(|name| Some((*name, lookup(name).filter(|value| !value.trim().is_empty())?)))
        };
        // In a CGI program, the header `Proxy` of a request sets `HTTP_PROXY`.
        if lookup("REQUEST_METHOD").is_some() {
            return Self::None;
        }
        let lists = ["NO_PROXY", "no_proxy"].map(|name| lookup(name).unwrap_or_default());
        let exceptions = Arc::new(Exceptions::parse(&lists.join(",")));
        let variable = |upper, lower| {
            let (name, url) = first_of(&[upper, lower, "ALL_PROXY", "all_proxy"])?;
            Some(Box::new(Variable { name, proxy: Proxy::parse(&url, name), exceptions: Arc::clone(&exceptions) }))
        };
        Self::Environment {
            plain: variable("HTTP_PROXY", "http_proxy"),
            secure: variable("HTTPS_PROXY", "https_proxy"),
        }
    }

    /// Returns the proxy for the host and port of a URL, or `None` for a direct connection.
    pub(super) fn for_server(&self, server: &Authority, is_secure: bool) -> Option<&Proxy> {
        let host = server.host();
        let port = server.port_u16().unwrap_or(if is_secure { HTTPS_PORT } else { HTTP_PORT });
        match self {
            Self::None => None,
            Self::Chosen(proxy) => Some(proxy),
            Self::Environment { secure, .. } if is_secure => secure.as_ref()?.for_server(host, port),
            Self::Environment { plain, .. } => plain.as_ref()?.for_server(host, port),
        }
    }
}

/// Reads `text` as the URL of a proxy, and as the exceptions of a valid one.
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) fn fuzz_variables(text: &str) {
    for url in [text, "http://proxy.example:3128"] {
        let proxies = Proxies::from_variables(|name| match name {
            "ALL_PROXY" => Some(url.to_owned()),
            "NO_PROXY" => Some(text.to_owned()),
            _ => None,
        });
        for server in ["api.example:443", "10.0.0.1", "[2001:db8::1]:80"] {
            proxies.for_server(&Authority::from_static(server), true);
        }
    }
}

impl Variable {
    fn for_server(&self, host: &str, port: u16) -> Option<&Proxy> {
        static LOG: LogLimit = LogLimit::new();
        // Machines that have these variables often lack `NO_PROXY`.
        if is_localhost(host) || self.exceptions.contains(host, port) {
            return None;
        }
        match &self.proxy {
            // Another machine has loopback addresses of its own.
            Ok(proxy) if is_this_machine(host) && !proxy.is_on_this_machine => None,
            Ok(proxy) => Some(proxy),
            Err(reason) => {
                if LOG.permits_line("connecting without a proxy") {
                    tracing::warn!("connecting without a proxy: {} is ignored: {reason}", self.name);
                }
                None
            }
        }
    }
}

impl fmt::Debug for Variable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.proxy.fmt(f)
    }
}

/// Returns whether the host of a URL is `localhost` or a loopback address.
pub(super) fn is_this_machine(host: &str) -> bool {
    is_localhost(host) || ip(host).is_some_and(is_loopback)
}

/// Returns whether the host of a URL is one of the usual ways to write `localhost`.
fn is_localhost(host: &str) -> bool {
    match ip(host) {
        Some(ip) if ip.is_unspecified() => true,
        Some(IpAddr::V4(ip)) => ip == std::net::Ipv4Addr::LOCALHOST,
        Some(IpAddr::V6(ip)) => ip.is_loopback(),
        None => host.trim_end_matches('.').rsplit('.').next().is_some_and(|top| top.eq_ignore_ascii_case("localhost")),
    }
}

fn is_host_name(host: &str) -> bool {
    !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

/// Returns the address that the host of a URL spells, if it is no name.
pub(super) fn ip(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};

    use super::*;
    use crate::sys::{network_cases, text, texts};

    /// Returns the proxies for `ws://host` and `wss://host`.
    fn chosen(variables: &[(&str, &str)], host: &str) -> [String; 2] {
        let lookup = |name: &str| variables.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned());
        let proxies = Proxies::from_variables(lookup);
        assert!(!format!("{proxies:?}").contains("secret"));
        [false, true].map(|is_secure| match proxies.for_server(&host.parse().expect("a host"), is_secure) {
            Some(proxy) => proxy.target.to_string(),
            None => "direct".to_owned(),
        })
    }

    const DIRECT: [&str; 2] = ["direct"; 2];

    #[test]
    fn variables_match_the_shared_cases() {
        for case in network_cases("variables") {
            let variables = case["variables"].as_object().expect("a map");
            let variables: Vec<_> = variables.iter().map(|(name, value)| (name.as_str(), text(value))).collect();
            let (scheme, host) = text(&case["target"]).split_once("://").expect("a URL");
            let [plain, secure] = chosen(&variables, host);
            let proxy = if scheme == "wss" { secure } else { plain };
            assert_eq!(proxy, case["proxy"].as_str().unwrap_or("direct"), "{case}");
        }
    }

    #[test]
    fn urls_match_the_shared_cases() {
        for case in network_cases("proxy_urls") {
            let (url, expected) = (text(&case["url"]), case["proxy"].as_str());
            let [_, of_variable] = chosen(&[("HTTPS_PROXY", url)], "a.example");
            assert_eq!(of_variable.to_lowercase(), expected.unwrap_or("direct"), "{case}");
            let proxy = Proxy::parse(url, "test").ok();
            assert_eq!(proxy.as_ref().map(|proxy| proxy.target.to_string().to_lowercase()).as_deref(), expected);
            let header = proxy.and_then(|proxy| Some(proxy.credentials?.to_str().ok()?.to_owned()));
            let credentials = case["credentials"].as_str();
            assert_eq!(header, credentials.map(|plain| format!("Basic {}", BASE64_STANDARD.encode(plain))), "{case}");
        }
    }

    #[test]
    fn exceptions_match_the_shared_cases() {
        for case in network_cases("exceptions") {
            let list = text(&case["no_proxy"]);
            for (hosts, expected) in [("direct", "direct"), ("proxied", "p:8")] {
                for host in texts(&case[hosts]) {
                    let [_, proxy] = chosen(&[("HTTPS_PROXY", "p:8"), ("NO_PROXY", list)], host);
                    assert_eq!(proxy, expected, "{host} with {list:?}");
                }
            }
        }
    }

    #[test]
    fn each_scheme_has_its_variable_and_all_proxy_is_the_default() {
        assert_eq!(chosen(&[], "a.example"), DIRECT);
        assert_eq!(chosen(&[("HTTPS_PROXY", "http://ada:secret@s:3128/")], "a.example"), ["direct", "s:3128"]);
        assert_eq!(chosen(&[("HTTP_PROXY", ""), ("http_proxy", "p:8")], "a.example"), ["p:8", "direct"]);
        assert_eq!(chosen(&[("all_proxy", "http://a"), ("https_proxy", "[::1]:8")], "a.example"), ["a:80", "[::1]:8"]);
        assert_eq!(chosen(&[("HTTP_PROXY", "p:8"), ("REQUEST_METHOD", "GET")], "a.example"), DIRECT);
    }

    #[test]
    fn no_proxy_lists_domains_and_networks() {
        let variables = [("ALL_PROXY", "p:8"), ("no_proxy", ".corp.example, 10.0.0.0/8,fd00::1")];
        for host in ["corp.example", "a.corp.example", "10.1.2.3", "[fd00::1]"] {
            assert_eq!(chosen(&variables, host), DIRECT, "{host}");
        }
        assert_eq!(chosen(&variables, "othercorp.example"), ["p:8"; 2]);
        assert_eq!(chosen(&[("ALL_PROXY", "p:8"), ("NO_PROXY", "*")], "10.1.2.3"), DIRECT);
    }

    #[test]
    fn variables_do_not_apply_to_localhost() {
        for host in ["localhost", "app.LOCALHOST.", "127.0.0.1", "[::1]", "0.0.0.0", "[::ffff:127.0.0.1]"] {
            assert_eq!(chosen(&[("ALL_PROXY", "localhost:8")], host), DIRECT, "{host}");
        }
        assert_eq!(chosen(&[("ALL_PROXY", "p:8")], "127.0.1.1"), DIRECT);
        assert_eq!(chosen(&[("ALL_PROXY", "localhost:8")], "127.0.1.1"), ["localhost:8"; 2]);
    }

    #[test]
    fn unusable_urls_are_errors_and_such_variables_are_ignored() {
        for url in [
            "socks5://ada:secret@p:1080",
            "https://p",
            "http://secret:1/x@p:8",
            "http://ada:a#secret@p:8",
            "http://ada:secret",
            "http://:8",
            "a secret",
            "a,b",
        ] {
            Proxy::parse(url, "test").expect_err(url);
            assert_eq!(chosen(&[("ALL_PROXY", url)], "a.example"), DIRECT);
        }
    }
}
