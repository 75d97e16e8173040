//! Registers and finds workers in etcd.

mod client;
mod identity;
mod messages;
mod record;
mod registration;
mod source;

use std::{fmt, sync::Arc};

use hyper::Uri;
use rpcnet::{
    __internal::input::{PemRole, PemText, read_pem},
    ConfigError, Pem,
};
use rustls::{
    ClientConfig, DEFAULT_VERSIONS, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, pem::PemObject},
};

use client::EtcdClient;
use identity::Identity;
pub use registration::EtcdRegistration;
pub use source::EtcdWorkers;

/// The members of an etcd cluster (version 3.4 or later), and how to connect to them. Cloning is cheap.
///
/// rpcnet uses etcd's JSON interface, which a configuration file of etcd must enable with `enable-grpc-gateway: true`.
/// It does not support etcd's users and roles: restrict access by client certificates or a firewall.
///
/// With `--client-cert-auth`, etcd's server certificate must be valid for both `serverAuth` and `clientAuth`.
#[derive(Clone, Debug)]
pub struct Etcd {
    client: EtcdClient,
}

/// A builder for [`Etcd`], created by [`Etcd::builder`].
#[derive(Clone, Debug)]
#[must_use = "call `build`"]
pub struct EtcdBuilder {
    members: Vec<String>,
    ca_certs: Vec<Pem>,
    cert_and_key: Option<(Pem, Pem)>,
}

impl Etcd {
    /// Returns a builder for a connection to the members with these URLs, such as `http://10.0.0.1:2379`. After a
    /// failure, the next member is used.
    pub fn builder(members: impl IntoIterator<Item = impl Into<String>>) -> EtcdBuilder {
        EtcdBuilder { members: members.into_iter().map(Into::into).collect(), ca_certs: Vec::new(), cert_and_key: None }
    }
}

impl EtcdBuilder {
    /// Trusts the CAs in `certificates`, which have issued the members' certificates (default: none). Required for
    /// `https`.
    ///
    /// `certificates` is a PEM file or PEM text (see [`Pem`]). This method may be called several times.
    pub fn with_ca_cert(mut self, certificates: impl Into<Pem>) -> Self {
        self.ca_certs.push(certificates.into());
        self
    }

    /// Sets the certificate and the key that identify this program to etcd (default: none), each as a PEM file or PEM
    /// text (see [`Pem`]). Files are read again for each connection, so they can be replaced while the program runs.
    pub fn with_cert_and_key(mut self, cert: impl Into<Pem>, key: impl Into<Pem>) -> Self {
        self.cert_and_key = Some((cert.into(), key.into()));
        self
    }

    /// Reads the certificates and the key, but does not connect to etcd yet.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no member, a URL is invalid, or a certificate or key cannot be used.
    pub fn build(self) -> Result<Etcd, ConfigError> {
        let members: Result<Arc<[_]>, _> = self.members.iter().map(|url| member(url)).collect();
        let members = members?;
        if members.is_empty() {
            return Err(invalid("no etcd member is configured: pass at least one URL"));
        }
        Ok(Etcd { client: EtcdClient::new(members, self.tls()?) })
    }

    fn tls(&self) -> Result<ClientConfig, ConfigError> {
        let mut roots = RootCertStore::empty();
        for pem in &self.ca_certs {
            let text = read_pem(pem, PemRole::CaCertificate)?;
            for cert in certificates(&text)? {
                roots.add(cert).map_err(|error| unusable(&text, &error))?;
            }
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_protocol_versions(DEFAULT_VERSIONS)
            .map_err(|error| ConfigError::Certificate { reason: format!("cannot use TLS: {error}") })?
            .with_root_certificates(roots);
        let Some((cert, key)) = &self.cert_and_key else { return Ok(builder.with_no_client_auth()) };
        Ok(builder.with_client_cert_resolver(Arc::new(Identity::new(cert.clone(), key.clone())?)))
    }
}

/// Parses the URL of a member. A URL with a path is invalid.
fn member(url: &str) -> Result<Uri, ConfigError> {
    if url.contains('@') {
        return Err(invalid("the URL of an etcd member contains a user: remove it, and use `with_cert_and_key`"));
    }
    let is_member = |uri: &Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some()
            && uri.path() == "/"
            && uri.query().is_none()
    };
    let reason = || format!("invalid URL of an etcd member: {url:?}: use one like https://10.0.0.1:2379");
    url.parse().ok().filter(is_member).ok_or_else(|| invalid(reason()))
}

fn invalid(reason: impl Into<String>) -> ConfigError {
    ConfigError::setting("Etcd::builder", reason)
}

fn certificates(text: &PemText) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    let certs: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text.bytes).collect();
    match certs {
        Ok(certs) if certs.is_empty() => Err(unusable(text, &"it contains no certificate")),
        certs => certs.map_err(|_| unusable(text, &"a section is damaged")),
    }
}

fn unusable(text: &PemText, reason: &dyn fmt::Display) -> ConfigError {
    ConfigError::Certificate { reason: format!("cannot use {}: {reason}", text.origin) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_invalid_urls() {
        let build = |urls: &[&str]| Etcd::builder(urls.iter().copied()).build().map(drop);
        assert!(build(&["http://10.0.0.1:2379", "https://etcd.internal:2379/"]).is_ok());
        let error = |urls: &[&str]| build(urls).expect_err("invalid").to_string();
        assert!(!error(&["https://root:hunter2@etcd"]).contains("hunter2"));
        assert!(error(&[]).contains("no etcd member is configured"));
        for url in ["10.0.0.1:2379", "/etcd", "ftp://etcd", "http://etcd/v3"] {
            assert!(error(&["http://etcd", url]).contains(&format!("invalid URL of an etcd member: {url:?}")), "{url}");
        }
    }

    #[test]
    fn reports_unusable_certificates() {
        let error = Etcd::builder(["https://etcd"]).with_ca_cert("Cargo.toml").build().expect_err("no certificate");
        assert_eq!(error.to_string(), "cannot use `Cargo.toml`: it contains no certificate");
        let error = Etcd::builder(["https://etcd"]).with_ca_cert("missing.pem").build().expect_err("no file");
        assert!(error.to_string().contains("CA certificate file `missing.pem`"), "{error}");
    }

    #[test]
    fn certificates_can_be_passed_as_text() {
        let own = rcgen::generate_simple_self_signed(["etcd".to_owned()]).expect("random bytes");
        let cert = own.cert.pem();
        let key = own.signing_key.serialize_pem();
        let builder = Etcd::builder(["https://etcd"]).with_ca_cert(&cert).with_cert_and_key(&cert, key);
        builder.build().expect("valid certificates");
    }
}
