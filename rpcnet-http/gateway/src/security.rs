//! Chooses the TLS and the balancers of a listener, and checks that it protects the server.

use std::net::SocketAddr;

use rpcnet::{
    __internal::gateway::{TlsServer, TrustedProxies},
    Channel, ServerConfig,
};

use crate::LocalServer;

/// The settings of a gateway's builder that concern TLS and balancers.
#[derive(Default)]
pub struct Security {
    /// Whether the listener uses TLS.
    pub encryption: Encryption,
    /// Whether clients may use TLS 1.2 besides 1.3.
    pub allows_tls12: bool,
    /// The addresses and networks whose connections begin with a PROXY header.
    pub proxy_protocol_from: Vec<String>,
}

/// Whether a listener uses TLS.
#[derive(Default)]
pub enum Encryption {
    /// The program has made no choice, so only loopback is safe.
    #[default]
    Unchosen,
    /// A proxy ends TLS.
    Plaintext,
    /// The listener has the certificates of this configuration.
    Tls(ServerConfig),
}

impl Security {
    /// Returns whether the listener uses TLS.
    pub fn has_tls(&self) -> bool {
        matches!(self.encryption, Encryption::Tls(_))
    }

    /// Returns whether a listener on `addr` is one that DNS rebinding could reach.
    pub fn is_local(&self, addr: SocketAddr) -> bool {
        !self.has_tls() && is_loopback(addr)
    }

    /// Fails if a gateway without a listener has settings for one.
    pub fn check_for_service(&self) -> Result<(), String> {
        if self.has_tls() {
            return Err("`with_tls` has no effect with `into_service`: configure TLS in the HTTP server".to_owned());
        }
        if !self.proxy_protocol_from.is_empty() {
            let advice = "read the header in the HTTP server, and pass a `RemoteCaller`";
            return Err(format!("`with_proxy_protocol_from` has no effect with `into_service`: {advice}"));
        }
        Ok(())
    }

    /// Fails if the gateway `name` would bypass the login of the local server behind `channel`.
    pub fn check_login(&self, name: &'static str, channel: &impl Channel) -> Result<(), String> {
        let Some(server) = LocalServer::of(channel) else { return Ok(()) };
        let tls = if let Encryption::Tls(config) = &self.encryption { Some(config) } else { None };
        server.add_entrance(name, tls).map_err(|error| error.to_string())
    }

    /// Returns the balancers that name their clients, or the reason why an entry is invalid.
    pub fn balancers(&self) -> Result<TrustedProxies, String> {
        TrustedProxies::parse("with_proxy_protocol_from", &self.proxy_protocol_from).map_err(|error| error.to_string())
    }

    /// Returns the TLS of a listener on `addr` that offers `protocols` by ALPN.
    ///
    /// # Errors
    ///
    /// Returns the reason if the listener would not protect `server`.
    pub fn tls(
        &self,
        addr: SocketAddr,
        protocols: &'static [&'static [u8]],
        server: Option<&LocalServer>,
    ) -> Result<Option<TlsServer>, String> {
        let tls = match &self.encryption {
            Encryption::Tls(config) => {
                let tls = TlsServer::new(config.clone(), protocols, self.allows_tls12);
                Some(tls.ok_or("`with_tls` needs a configuration with a certificate")?)
            }
            Encryption::Unchosen if !is_loopback(addr) => {
                return Err(format!(
                    "{addr} is reachable from other machines: call `with_tls`, or `without_tls` if a proxy ends TLS"
                ));
            }
            Encryption::Unchosen | Encryption::Plaintext => None,
        };
        let is_for_development = server.is_some_and(LocalServer::is_for_development)
            || tls.as_ref().is_some_and(TlsServer::is_for_development);
        if is_for_development && !is_loopback(addr) {
            return Err(format!(
                "{addr} is reachable from other machines, which `ServerConfig::development()` does not allow: use \
                 `ServerConfig::builder()` or `ServerConfig::without_port()`"
            ));
        }
        if server.is_some_and(LocalServer::requires_identity) && !tls.as_ref().is_some_and(TlsServer::verifies_clients)
        {
            return Err("the server requires client certificates: pass its configuration to `with_tls`".to_owned());
        }
        Ok(tls)
    }
}

fn is_loopback(addr: SocketAddr) -> bool {
    addr.ip().to_canonical().is_loopback()
}
