//! The settings of all servers and clients.

use std::{
    sync::{Arc, LazyLock},
    time::Duration,
};

use rcgen::{CertifiedKey, KeyPair};
use rpcnet::{ClientConfig, Identity, ServerConfig, ServerConfigBuilder};
use rustls::{RootCertStore, crypto::aws_lc_rs, pki_types::PrivatePkcs8KeyDer};

use crate::columns::Start;

/// The time after which a cell counts as stuck.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const WORKER_THREADS: usize = 2;

/// Enough for one call of each kind, and more than [`WORKER_THREADS`].
pub(crate) const SLOTS: usize = 5;

/// The worker's limit. Directors, gateways and clients have their higher defaults.
pub(crate) const MESSAGE_BYTES_MAX: usize = 70_000;

/// The worker's budget.
pub(crate) const MEMORY_BUDGET: usize = 32 * MESSAGE_BYTES_MAX;

pub(crate) const ANY_PORT: &str = "127.0.0.1:0";

/// The name in the certificate that all servers and clients share.
pub(crate) const MEMBER: &str = "member.example";

static CERTIFICATE: LazyLock<CertifiedKey<KeyPair>> =
    LazyLock::new(|| rcgen::generate_simple_self_signed([MEMBER.to_owned()]).expect("a valid name"));

static IDENTITY: LazyLock<Identity> = LazyLock::new(|| {
    Identity::from_pem(CERTIFICATE.cert.pem(), CERTIFICATE.signing_key.serialize_pem()).expect("a valid certificate")
});

pub(crate) fn server(start: Start) -> ServerConfigBuilder {
    let config = ServerConfig::builder()
        .with_bind_addr(ANY_PORT)
        .with_tcp_fallback(true)
        .with_identity(IDENTITY.clone())
        .with_client_ca_cert(IDENTITY.certificate_pem())
        .with_client_auth_optional(true)
        .with_handshake_timeout(PATIENCE);
    match start {
        Start::Inline => config.__with_forced_inline_handlers(),
        Start::Task => config.with_inline_handlers(false),
    }
}

pub(crate) fn client() -> ClientConfig {
    let config = ClientConfig::trusting(&IDENTITY)
        .with_server_name(MEMBER)
        .with_identity(IDENTITY.clone())
        .with_tcp_fallback(false)
        .with_websocket_proxy(None)
        .with_connect_timeout(PATIENCE);
    config.build().expect("valid settings")
}

pub(crate) fn grpc_client() -> Arc<rustls::ClientConfig> {
    let certificate = CERTIFICATE.cert.der();
    let key = PrivatePkcs8KeyDer::from(CERTIFICATE.signing_key.serialize_der());
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).expect("a valid certificate");
    let mut config = rustls::ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("supported versions")
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate.clone()], key.into())
        .expect("a valid key");
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}
