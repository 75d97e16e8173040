//! Decides which web pages may call a gateway.

use std::net::IpAddr;

/// The origins and host names that a gateway accepts.
#[derive(Clone, Debug, Default)]
pub struct BrowserPolicy {
    origins: Vec<String>,
    /// The names of this host, besides `localhost`.
    hosts: Vec<String>,
}

impl BrowserPolicy {
    /// Adds an origin in the form that browsers send: without a final slash or the default port.
    pub fn allow_origin(&mut self, origin: &str) {
        let origin = origin.trim_end_matches('/').to_ascii_lowercase();
        let default_port = if origin.starts_with("https:") { ":443" } else { ":80" };
        self.origins.push(origin.strip_suffix(default_port).unwrap_or(&origin).to_owned());
    }

    /// Adds a name of this host.
    pub fn allow_host(&mut self, name: String) {
        self.hosts.push(name);
    }

    /// Returns whether the pages of an origin may make calls.
    pub fn allows_origin(&self, origin: &[u8]) -> bool {
        self.origins.iter().any(|allowed| allowed.as_bytes().eq_ignore_ascii_case(origin))
    }

    /// Returns whether a request may name this host. `is_local` tells whether the gateway listens on loopback.
    ///
    /// This prevents DNS rebinding, where the domain of a web page resolves to the gateway's address.
    pub fn allows_host(&self, host: &str, is_local: bool) -> bool {
        if !is_local && self.hosts.is_empty() {
            return true;
        }
        let name = match host.strip_prefix('[') {
            Some(rest) => rest.split(']').next().unwrap_or_default(),
            None => host.split(':').next().unwrap_or_default(),
        };
        let mut known = self.hosts.iter().map(String::as_str).chain(["localhost"]);
        known.any(|known| name.eq_ignore_ascii_case(known))
            || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }
}
