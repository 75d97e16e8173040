//! TLS for the systems that use TCP.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use super::Setup;
use crate::certificates::{CertificatePaths, SERVER_NAME};

pub(super) type ClientSocket = client::TlsStream<TcpStream>;
pub(super) type ServerSocket = server::TlsStream<TcpStream>;

/// Listens, and runs `serve` in a task for each connection.
pub(super) async fn listen<F>(
    setup: &Setup,
    serve: impl Fn(ServerSocket) -> F + Copy + Send + 'static,
) -> Result<SocketAddr>
where
    F: Future<Output: Send> + Send,
{
    let acceptor = TlsAcceptor::from(Arc::new(server(&setup.certificates)?));
    let listener = TcpListener::bind(setup.local).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        loop {
            let Ok((tcp, _)) = listener.accept().await else {
                continue;
            };
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                match accept(tcp, acceptor).await {
                    Ok(socket) => drop(serve(socket).await),
                    Err(error) => eprintln!("a server could not accept a connection: {error:#}"),
                }
            });
        }
    });
    Ok(address)
}

async fn accept(tcp: TcpStream, acceptor: TlsAcceptor) -> Result<ServerSocket> {
    tcp.set_nodelay(true)?;
    Ok(acceptor.accept(tcp).await?)
}

pub(super) async fn connect(server: SocketAddr, setup: &Setup) -> Result<ClientSocket> {
    let tcp = TcpStream::connect(server).await?;
    tcp.set_nodelay(true)?;
    let connector = TlsConnector::from(Arc::new(client(&setup.certificates)?));
    connector.connect(SERVER_NAME.try_into()?, tcp).await.context("TLS handshake of a client")
}

/// Returns the configuration of a server with the certificate of this run.
pub(super) fn server(files: &CertificatePaths) -> Result<ServerConfig> {
    let chain = CertificateDer::pem_file_iter(&files.certificate)?.collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_file(&files.key)?;
    let builder = ServerConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions()?;
    Ok(builder.with_no_client_auth().with_single_cert(chain, key)?)
}

/// Returns the configuration of a client that trusts the CA of this run.
pub(super) fn client(files: &CertificatePaths) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(&files.authority)? {
        roots.add(certificate?)?;
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions()?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

/// Returns a crypto provider that prefers AES-128-GCM.
///
/// By default, rustls prefers AES-256-GCM. QUIC implementations prefer AES-128-GCM, which is faster, so the other
/// systems use it, too.
fn provider() -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    provider.cipher_suites.sort_by_key(|suite| *suite != aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256);
    provider
}

/// Makes [`provider`] the default of the process, which tonic uses.
pub(super) fn prefer_aes_128() {
    // Installing the provider fails only if the process already has a default provider.
    let _ = CryptoProvider::install_default(provider());
}
