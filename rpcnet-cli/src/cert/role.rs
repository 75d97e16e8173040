//! The uses of a certificate, and the names and settings that each needs.

use std::net::IpAddr;

use serde::Serialize;

use super::names::{self, Name};

/// The port of a new project.
pub(super) const PORT: u16 = 7443;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Role {
    Server,
    Client,
    /// Both a server and a client.
    Worker,
}

impl Role {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Client => "client",
            Self::Worker => "worker",
        }
    }

    pub(super) fn serves(self) -> bool {
        self != Self::Client
    }

    pub(super) fn calls(self) -> bool {
        self != Self::Server
    }

    /// Parses a list of names, and checks that peers accept them for this role.
    pub(super) fn parse_names(self, list: &str) -> Result<Vec<Name>, String> {
        let mut names = Vec::new();
        for text in list.split(',').map(str::trim).filter(|text| !text.is_empty()) {
            let name = if self.serves() { names::of_server(text)? } else { names::of_client(text)? };
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let uris = names.iter().filter(|name| matches!(name, Name::Uri(_))).count();
        let has_spiffe_id = names.iter().any(Name::is_spiffe_id);
        let reason = if names.is_empty() {
            "the list of names is empty: pass a name such as `api.example`"
        } else if has_spiffe_id && uris > 1 {
            "a certificate with a SPIFFE ID must not have a second URI: create one for each ID"
        } else if self.serves() && !has_spiffe_id && uris == names.len() {
            "clients cannot verify a server by this URI: add a DNS name or an IP address"
        } else if self == Self::Client && !names.iter().any(Name::identifies_a_client) {
            "servers do not know a client by an IP address or a wildcard: pass a name such as `billing`, or a URI"
        } else {
            return Ok(names);
        };
        Err(reason.to_owned())
    }

    /// Returns a warning if the certificate is valid, but has no name for access rules.
    pub(super) fn warning(self, names: &[Name]) -> Option<String> {
        let is_nameless = self.calls() && !names.iter().any(Name::identifies_a_client);
        is_nameless.then(|| "`allow` and `allowed_clients` cannot match a worker without a DNS name or URI".to_owned())
    }

    /// Returns a settings file for mutual TLS, which lies beside the certificate.
    pub(super) fn settings(self, stem: &str, names: &[Name], port: u16) -> String {
        let identity = format!("cert = \"{stem}.pem\"\nkey = \"{stem}-key.pem\"\n");
        let mut text = "# Set RPCNET_CONFIG to the path of this file. Its paths start at its folder.\n".to_owned();
        if self.serves() {
            text += &format!("\n[server]\n{}\n{identity}", bind_line(names, port));
            text += "client_ca_cert = \"ca.pem\" # without this line, clients need no certificate\n";
            text += "tcp_fallback = true # for Python, Node and networks without UDP; needs the feature `tcp`\n";
        }
        if self.calls() {
            text += &format!("\n[client]\nca_cert = \"ca.pem\"\n{identity}");
        }
        text
    }
}

/// Returns the line of the settings with the address on which a server listens.
pub(super) fn bind_line(names: &[Name], port: u16) -> String {
    format!("bind_addr = \"{}:{port}\"", bind_host(names))
}

/// Returns the address on which a server with these names listens.
fn bind_host(names: &[Name]) -> &'static str {
    let is_ipv6 = |name: &Name| matches!(name, Name::Ip(IpAddr::V6(_)));
    if names.iter().all(Name::is_loopback) {
        return if names.iter().all(is_ipv6) { "[::1]" } else { "127.0.0.1" };
    }
    if names.iter().any(|name| is_ipv6(name) && !name.is_loopback()) { "[::]" } else { "0.0.0.0" }
}
