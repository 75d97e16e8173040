//! QUIC endpoints on loopback.

use std::{net::SocketAddr, sync::Arc};

use rustls::{
    DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use s2n_quic::{Client, Connection, Server, client::Connect, provider::tls::rustls as tls};

use crate::Outcome;

const PROTOCOL: &str = "rpcnet/1";
const FREE_PORT: &str = "127.0.0.1:0";

pub(crate) fn listen() -> Outcome<Server> {
    let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
    let tls = tls::Server::builder()
        .with_certificate(pair.cert.pem().as_str(), pair.signing_key.serialize_pem().as_str())?
        .with_application_protocols([PROTOCOL].into_iter())?
        .build()?;
    Ok(Server::builder().with_tls(tls)?.with_io(FREE_PORT)?.start()?)
}

pub(crate) async fn connect(server: SocketAddr) -> Outcome<Connection> {
    let mut config = rustls::ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    config.alpn_protocols = vec![PROTOCOL.into()];
    let client = Client::builder().with_tls(tls::Client::from(config))?.with_io(FREE_PORT)?.start()?;
    Ok(client.connect(Connect::new(server).with_server_name("localhost")).await?)
}

/// Accepts the certificate that a child process has generated for itself.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("QUIC needs TLS 1.3".into()))
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider().signature_verification_algorithms.supported_schemes()
    }
}
