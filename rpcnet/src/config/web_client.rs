//! The settings of a client for `ws://` and `wss://`: own headers, an HTTP proxy, and TLS 1.2.

use hyper::{
    HeaderMap,
    header::{
        CONNECTION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, PROXY_AUTHORIZATION, TRANSFER_ENCODING, UPGRADE,
    },
    http::uri::Authority,
};

use super::{
    ClientConfig, ClientConfigBuilder,
    macros::setters,
    proxy::{Proxies, Proxy, is_this_machine},
};
use crate::ConfigError;
use crate::config::target::TargetRoute;

/// The settings as given. They are parsed at once, so that the builder's `Debug` output has no secret.
#[derive(Clone, Debug, Default)]
pub(super) struct WebClientDraft {
    headers: Vec<Result<(HeaderName, HeaderValue), String>>,
    /// `None` unless the program has set it.
    proxies: Option<Result<Proxies, &'static str>>,
    allows_tls12: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct WebClientSettings {
    pub(crate) headers: HeaderMap,
    proxies: Proxies,
    pub(crate) allows_tls12: bool,
}

impl ClientConfigBuilder {
    /// Adds a header to the HTTP request that opens a WebSocket, for a proxy or a gateway in front of the server
    /// (default: only `User-Agent`). You can add up to 64 headers. Requires the feature `websocket`.
    ///
    /// Handlers do not see these headers. `User-Agent` replaces the default, `rpcnet/` and the version. The headers of
    /// the handshake itself, such as `Host` and `Upgrade`, cannot be set. Values never appear in errors or logs, but
    /// `ws://` sends them unencrypted.
    ///
    /// ```
    /// # fn main() -> Result<(), rpcnet::ConfigError> {
    /// let config = rpcnet::ClientConfig::without_tls().with_websocket_header("x-api-key", "k-123").build()?;
    /// # let _ = config; Ok(()) }
    /// ```
    pub fn with_websocket_header(mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Self {
        self.places.override_list("websocket_headers", &mut self.transport.web.headers);
        self.transport.web.headers.push(header(name.as_ref(), value.as_ref()));
        self
    }

    /// Sets the HTTP proxy for `ws://` and `wss://` targets, or `None` for direct connections (default: the proxy in
    /// `HTTPS_PROXY` and similar variables). Requires the feature `websocket`.
    ///
    /// The URL is `http://host:port` or `http://user:password@host:port`. The client asks the proxy for a tunnel, and
    /// the proxy resolves the server's name. TLS still ends at the server.
    ///
    /// By default, [`build`](Self::build) reads `HTTPS_PROXY` for `wss://`, `HTTP_PROXY` for `ws://`, `ALL_PROXY` for
    /// both, and the exceptions in `NO_PROXY`. These variables do not apply to `localhost`, `127.0.0.1` and `[::1]`.
    /// A variable with another kind of proxy, such as SOCKS, is ignored with a warning.
    pub fn with_websocket_proxy(mut self, url: Option<&str>) -> Self {
        self.transport.web.proxies = Some(match url {
            Some(url) => Proxy::parse(url, "with_websocket_proxy").map(Box::new).map(Proxies::Chosen),
            None => Ok(Proxies::None),
        });
        self
    }

    setters! {
        /// Sets whether `wss://` also accepts TLS 1.2, for a proxy that terminates TLS and lacks TLS 1.3 (default:
        /// `false`).
        ///
        /// TLS 1.3 is still preferred, and QUIC and `tcp://` always use it. TLS 1.2 uses ECDHE with the ciphers of
        /// [`with_cipher_suites`](Self::with_cipher_suites), and does not encrypt certificates. Requires the feature
        /// `websocket`.
        pub fn with_websocket_tls12(allowed: bool) => transport.web.allows_tls12 = allowed;
    }
}

impl WebClientDraft {
    pub(super) fn check(self) -> Result<WebClientSettings, ConfigError> {
        let mut headers = HeaderMap::new();
        let invalid_header = |reason| ConfigError::setting("with_websocket_header", reason);
        if self.headers.len() > HEADERS_MAX {
            return Err(invalid_header(format!("more than {HEADERS_MAX} headers are set: remove some")));
        }
        for header in self.headers {
            let (name, value) = header.map_err(invalid_header)?;
            headers.append(name, value);
        }
        let proxies = match self.proxies {
            Some(chosen) => chosen.map_err(|reason| ConfigError::setting("with_websocket_proxy", reason))?,
            None => Proxies::from_variables(|name| std::env::var(name).ok()),
        };
        Ok(WebClientSettings { headers, proxies, allows_tls12: self.allows_tls12 })
    }
}

impl ClientConfig {
    /// Returns the proxy for a route, or `None` for a direct connection.
    pub(crate) fn proxy_for(&self, route: &TargetRoute) -> Option<&Proxy> {
        let TargetRoute::WebSocket { is_secure, host, .. } = route else { return None };
        let authority: Authority = host.parse().ok()?;
        let settings = self.settings();
        // A client that trusts any certificate must not leave this machine through a local proxy.
        if settings.transport.certificates.load().trust.is_for_loopback() && !is_this_machine(authority.host()) {
            return None;
        }
        settings.transport.web.proxies.for_server(&authority, *is_secure)
    }
}

fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), String> {
    // An invalid name is not shown, because it may be a whole header with its secret.
    let name = HeaderName::try_from(name)
        .map_err(|_| "a name is invalid: use letters, digits and hyphens, without a colon or the value")?;
    if name == PROXY_AUTHORIZATION {
        return Err(format!("`{name}` would reach the server: put the credentials into the proxy's URL"));
    }
    let is_reserved = [CONNECTION, CONTENT_LENGTH, HOST, TRANSFER_ENCODING, UPGRADE].contains(&name);
    if is_reserved || name.as_str().starts_with("sec-websocket-") {
        return Err(format!("`{name}` belongs to the handshake: remove it"));
    }
    let mut value = HeaderValue::try_from(value.trim())
        .map_err(|_| format!("the value of `{name}` has a line break or another control character: remove it"))?;
    value.set_sensitive(true);
    Ok((name, value))
}

/// The maximum number of own headers. Servers usually accept 100 in total, and proxies add some.
const HEADERS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use crate::ClientConfig;

    #[test]
    fn invalid_settings_are_named_without_their_secrets() {
        let base = ClientConfig::without_tls;
        for (builder, cause) in [
            (base().with_websocket_header("authorization: secret", ""), "with_websocket_header: a name is invalid"),
            (base().with_websocket_header("cookie", "secret\r\nhost: b"), "the value of `cookie` has a line break"),
            (base().with_websocket_header("Host", "secret"), "`host` belongs to the handshake"),
            (base().with_websocket_header("Sec-WebSocket-Key", "secret"), "belongs to the handshake"),
            (base().with_websocket_header("Proxy-Authorization", "secret"), "the proxy's URL"),
            (base().with_websocket_proxy(Some("socks5://ada:secret@p")), "with_websocket_proxy: only `http://`"),
        ] {
            let shown = format!("{builder:?} {}", builder.clone().build().expect_err(cause));
            assert!(shown.contains(cause) && !shown.contains("secret"), "{shown}");
        }
    }

    #[test]
    fn debug_output_has_no_secret() {
        let builder = ClientConfig::without_tls()
            .with_websocket_header("cookie", "secret")
            .with_websocket_proxy(Some("http://ada:secret@proxy.example:3128"));
        let shown = format!("{builder:?} {:?}", builder.clone().build().expect("valid"));
        let encoded_credentials = "YWRhOnNlY3JldA";
        assert!(shown.contains("proxy.example") && !shown.contains("secret") && !shown.contains(encoded_credentials));
    }

    #[cfg(feature = "development")]
    #[test]
    fn development_client_reaches_no_other_machine_through_a_proxy() {
        let config = ClientConfig::development().with_websocket_proxy(Some("localhost:3128")).build().expect("valid");
        let has_proxy = |url| config.proxy_for(crate::Target::from(url).route()).is_some();
        assert_eq!(["wss://localhost", "wss://a.example", "tcp://localhost:1"].map(has_proxy), [true, false, false]);
    }
}
