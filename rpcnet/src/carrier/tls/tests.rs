//! Handshakes over loopback, and the reasons for rejected certificates.

use std::net::SocketAddr;
use std::time::Duration;

use rustls::pki_types::{ServerName, UnixTime};
use s2n_quic::provider::limits::Limits;
use s2n_quic::provider::tls::rustls::{Client as TlsClient, Server as TlsServer};
use s2n_quic::{Client, Server, client::Connect};

use super::*;
use crate::config::{self, Authority, CertifiedKey, self_signed};
use crate::wire::ALPN;
use crate::{ClientConfigBuilder, Identity};

/// Accepts connections until the runtime ends.
fn serve(tls: Arc<rustls::ServerConfig>) -> SocketAddr {
    let mut server = Server::builder()
        .with_tls(TlsServer::from(tls))
        .expect("tls")
        .with_io("127.0.0.1:0")
        .expect("io")
        .start()
        .expect("started");
    let addr = server.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Some(connection) = server.accept().await {
            connections.push(connection);
        }
    });
    addr
}

/// Connects, and returns the reason from the log if the handshake fails.
async fn shake(server: Arc<rustls::ServerConfig>, client: ClientConfigBuilder, name: &str) -> Result<(), String> {
    let (tls, log) = client_tls(&client.build().expect("a valid client"), ALPN).expect("tls");
    shake_with(server, tls, name, LONG).await.map_err(|_| log.reason(name).unwrap_or_default())
}

async fn shake_with(
    server: Arc<rustls::ServerConfig>,
    client: Arc<rustls::ClientConfig>,
    name: &str,
    patience: Duration,
) -> Result<(), s2n_quic::connection::Error> {
    let limits = Limits::new().with_max_handshake_duration(patience).expect("a duration");
    let client = Client::builder()
        .with_tls(TlsClient::from(client))
        .expect("tls")
        .with_io("127.0.0.1:0")
        .expect("io")
        .with_limits(limits)
        .expect("limits")
        .start()
        .expect("started");
    client.connect(Connect::new(serve(server)).with_server_name(name)).await.map(drop)
}

/// Returns the configuration of a server with this certificate, which [`Identity`] must accept.
fn server(certified: &CertifiedKey) -> Arc<rustls::ServerConfig> {
    let config = ServerConfig::builder().with_cert_and_key(certified.certificate.as_str(), certified.key.as_str());
    server_tls(&config.build().expect("a valid server"), &[ALPN]).expect("tls").0
}

/// Returns the configuration of a server with a certificate that [`Identity`] would reject.
fn unchecked_server(certified: &CertifiedKey) -> Arc<rustls::ServerConfig> {
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
    let chain =
        CertificateDer::pem_slice_iter(certified.certificate.as_bytes()).collect::<Result<_, _>>().expect("pem");
    let key = PrivateKeyDer::from_pem_slice(certified.key.as_bytes()).expect("pem");
    let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("a pair");
    tls.alpn_protocols = vec![ALPN.to_vec()];
    Arc::new(tls)
}

fn trusting(pem: impl Into<crate::Pem>) -> ClientConfigBuilder {
    ClientConfig::builder().with_ca_cert(pem)
}

fn check(outcome: Result<(), String>, parts: &[&str]) {
    let reason = outcome.expect_err("the handshake succeeded");
    for part in parts {
        assert!(reason.contains(part), "no {part:?} in: {reason}");
    }
}

#[tokio::test]
async fn accepts_certificate_of_trusted_authority() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::localhost());
    for name in ["localhost", "127.0.0.1"] {
        assert_eq!(shake(server(&certified), trusting(authority.certificate()), name).await, Ok(()));
    }
}

#[tokio::test]
async fn trusts_every_certificate_of_a_bundle() {
    let old = Authority::new("Old CA");
    let new = Authority::new("New CA");
    let bundle = format!("{}{}", old.certificate(), new.certificate());
    for authority in [&old, &new] {
        let certified = authority.issue(&config::localhost());
        assert_eq!(shake(server(&certified), trusting(bundle.as_str()), "localhost").await, Ok(()));
        let client = trusting(old.certificate()).with_ca_cert(new.certificate());
        assert_eq!(shake(server(&certified), client, "localhost").await, Ok(()));
    }
}

#[test]
fn searches_only_the_first_four_issuers_of_a_chain() {
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::{CertificateDer, pem::PemObject};
    use rustls::server::danger::ClientCertVerifier;
    let root = Authority::new("Root CA");
    let issuing = root.subordinate("Issuing CA");
    let own = issuing.issue(&config::localhost()).certificate;
    let client = trusting(root.certificate()).build().expect("valid");
    let server = ServerConfig::development().with_client_ca_cert(root.certificate()).build().expect("valid");
    let provider = Arc::new(aws_lc_rs::default_provider());
    let for_servers = verifier::ServerVerifier::new(client.settings());
    let for_clients = ClientVerifier::new(&server, provider, Rejection::default());
    let name = ServerName::try_from("localhost").expect("a name");
    for (others, is_accepted) in [(3, true), (4, false)] {
        let others = Authority::new("Other CA").certificate().repeat(others);
        let pem = format!("{own}{others}{}", issuing.certificate());
        let chain: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().expect("pem");
        let (own, issuers) = chain.split_first().expect("a certificate");
        let now = UnixTime::now();
        assert_eq!(for_servers.verify_server_cert(own, issuers, &name, &[], now).is_ok(), is_accepted);
        assert_eq!(for_clients.verify_client_cert(own, issuers, now).is_ok(), is_accepted);
    }
}

#[tokio::test]
async fn accepts_directly_trusted_certificate_of_any_issuer() {
    let authority = Authority::new("Example CA");
    for certified in [
        authority.issue(&config::localhost()),
        self_signed(&config::localhost()),
        self_signed(&config::marked_as_authority()),
    ] {
        let client = || trusting(certified.certificate.as_str());
        assert_eq!(shake(server(&certified), client(), "localhost").await, Ok(()));
        check(shake(server(&certified), client(), "example.com").await, &["is not for `example.com`"]);
    }
}

#[tokio::test]
async fn accepts_trusted_self_signed_identity() {
    let identity = Identity::self_signed(["localhost"]).expect("made");
    let config = ServerConfig::builder().with_identity(identity.clone()).build().expect("valid");
    let tls = server_tls(&config, &[ALPN]).expect("tls").0;
    assert_eq!(shake(tls, ClientConfig::trusting(&identity), "localhost").await, Ok(()));
}

#[tokio::test]
async fn development_configurations_need_no_certificates() {
    let tls = server_tls(&ServerConfig::development().build().expect("valid"), &[ALPN]).expect("tls").0;
    assert_eq!(shake(tls, ClientConfig::development(), "any.name").await, Ok(()));
}

#[tokio::test]
async fn the_error_names_the_unknown_issuer() {
    let certified = Authority::new("Their CA").issue(&config::localhost());
    let outcome = shake(server(&certified), trusting(Authority::new("Our CA").certificate()), "localhost").await;
    check(outcome, &["for `localhost`, `127.0.0.1`", "issued by `Their CA`", "not trusted", "with_ca_cert"]);
}

#[tokio::test]
async fn error_says_that_an_authority_of_the_same_name_has_another_key() {
    let certified = Authority::new("Same CA").issue(&config::localhost());
    let outcome = shake(server(&certified), trusting(Authority::new("Same CA").certificate()), "localhost").await;
    check(outcome, &["issued by `Same CA`", "another key", "was replaced"]);
}

#[tokio::test]
async fn error_contains_expiry_date() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::expired());
    let outcome = shake(unchecked_server(&certified), trusting(authority.certificate()), "localhost").await;
    check(outcome, &["expired on 2020-02-29T00:00:00Z", "renew it"]);
}

#[test]
fn loading_fails_if_all_trusted_certificates_have_expired() {
    let expired = config::self_signed(&config::expired()).certificate;
    let error = trusting(expired.as_str()).build().expect_err("no valid certificate");
    assert!(error.to_string().contains("expired on 2020-02-29T00:00:00Z"), "{error}");
    let bundle = format!("{expired}{}", Authority::new("Example CA").certificate());
    trusting(bundle.as_str()).build().expect("one is valid");
}

#[tokio::test]
async fn error_contains_start_of_validity() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::not_yet_valid());
    let outcome = shake(unchecked_server(&certified), trusting(authority.certificate()), "localhost").await;
    check(outcome, &["not valid before 3000-01-01T00:00:00Z", "clock"]);
}

#[tokio::test]
async fn name_mismatch_error_lists_valid_names() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::localhost());
    for name in ["example.com", "127.0.0.2", "::1"] {
        let outcome = shake(server(&certified), trusting(authority.certificate()), name).await;
        check(outcome, &["for `localhost`, `127.0.0.1`", &format!("not for `{name}`"), "with_server_name"]);
    }
}

#[tokio::test]
async fn rejects_server_whose_certificate_is_only_for_clients() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::for_clients_only());
    let outcome = shake(unchecked_server(&certified), trusting(authority.certificate()), "localhost").await;
    check(outcome, &["not meant for servers"]);
}

#[tokio::test]
async fn rejects_server_whose_certificate_is_marked_as_authority() {
    let authority = Authority::new("Example CA");
    let certified = authority.issue(&config::marked_as_authority());
    let outcome = shake(server(&certified), trusting(authority.certificate()), "localhost").await;
    check(outcome, &["marked as an authority", "CA:FALSE"]);
}

#[tokio::test]
async fn rejects_server_of_another_protocol() {
    let certified = self_signed(&config::localhost());
    let mut other = rustls::ServerConfig::clone(&server(&certified));
    other.alpn_protocols = vec![b"h3".to_vec()];
    let (tls, log) = client_tls(&trusting(certified.certificate.as_str()).build().expect("valid"), ALPN).expect("tls");
    assert!(shake_with(Arc::new(other), tls, "localhost", SHORT).await.is_err());
    assert_eq!(log.reason("localhost"), None);
}

#[tokio::test]
async fn uses_only_configured_cipher_suites() {
    let certified = self_signed(&config::localhost());
    let server = |suite| {
        let config = ServerConfig::builder()
            .with_cert_and_key(certified.certificate.as_str(), certified.key.as_str())
            .with_cipher_suites([suite]);
        quic_server_tls(&config.build().expect("valid")).expect("tls").0
    };
    let client = || {
        let client = trusting(certified.certificate.as_str()).with_cipher_suites([CipherSuite::ChaCha20Poly1305]);
        quic_client_tls(&client.build().expect("valid")).expect("tls").0
    };
    shake_with(server(CipherSuite::ChaCha20Poly1305), client(), "localhost", LONG).await.expect("a suite in common");
    assert!(shake_with(server(CipherSuite::Aes256Gcm), client(), "localhost", SHORT).await.is_err());
}

const LONG: Duration = Duration::from_secs(60);

/// The timeout of a client whose first packet is rejected. In that case, s2n-quic sends no error, so the client has to
/// wait for the timeout.
const SHORT: Duration = Duration::from_secs(2);
