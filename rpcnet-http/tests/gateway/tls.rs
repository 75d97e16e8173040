//! The gateway's own TLS.

use std::sync::Arc;

use rpcnet::{Server, ServerConfig};
use rpcnet_http::Gateway;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, rustls};

use crate::TestResult;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_12_is_served_only_if_it_is_allowed() -> TestResult {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let config = ServerConfig::builder().with_cert_and_key(own.cert.pem(), own.signing_key.serialize_pem());
    let config = config.with_bind_addr("127.0.0.1:0").build()?;
    let server = Server::builder(config.clone()).reflection().start().await?;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(own.cert.der().clone())?;
    for (version, allows_tls12, is_served) in [
        (&rustls::version::TLS13, false, true),
        (&rustls::version::TLS12, false, false),
        (&rustls::version::TLS12, true, true),
    ] {
        let gateway = Gateway::builder(server.channel()).with_tls(config.clone()).with_tls12(allows_tls12);
        let gateway = gateway.with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
        let client =
            rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let client =
            client.with_protocol_versions(&[version])?.with_root_certificates(roots.clone()).with_no_client_auth();
        let socket = TcpStream::connect(gateway.local_addr()).await?;
        let stream = TlsConnector::from(Arc::new(client)).connect("localhost".try_into()?, socket).await;
        assert_eq!(stream.is_ok(), is_served);
        if let Ok(mut stream) = stream {
            stream.write_all(b"GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await?;
            let mut response = String::new();
            stream.read_to_string(&mut response).await?;
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_for_other_machines_does_not_start_without_a_choice_of_tls() -> TestResult {
    let server = Server::builder(ServerConfig::without_port().build()?).reflection().start().await?;
    let started = Gateway::builder(server.channel()).with_bind_addr(([0, 0, 0, 0], 0)).start().await;
    let error = started.err().ok_or("the gateway has started")?.to_string();
    assert!(error.contains("`with_tls`") && error.contains("`without_tls`"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_need_one_hello_whichever_group_they_prefer() -> TestResult {
    use rustls::crypto::{
        CryptoProvider,
        aws_lc_rs::{
            default_provider,
            kx_group::{SECP256R1, SECP384R1, X25519, X25519MLKEM768},
        },
    };

    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let config = ServerConfig::builder().with_cert_and_key(own.cert.pem(), own.signing_key.serialize_pem());
    let config = config.with_bind_addr("127.0.0.1:0").build()?;
    let server = Server::builder(config.clone()).reflection().start().await?;
    let gateway = Gateway::builder(server.channel()).with_tls(config).with_bind_addr(([127, 0, 0, 1], 0));
    let gateway = gateway.start().await?;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(own.cert.der().clone())?;
    for kx_groups in [
        vec![X25519, SECP256R1, SECP384R1],
        vec![SECP256R1, SECP384R1],
        vec![SECP384R1, X25519],
        vec![SECP384R1],
        vec![X25519MLKEM768, SECP384R1, X25519, SECP256R1],
    ] {
        let preferred = kx_groups[0].name();
        let provider = Arc::new(CryptoProvider { kx_groups, ..default_provider() });
        let client = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let client = client.with_root_certificates(roots.clone()).with_no_client_auth();
        let socket = TcpStream::connect(gateway.local_addr()).await?;
        let stream = TlsConnector::from(Arc::new(client)).connect("localhost".try_into()?, socket).await?;
        let session = stream.get_ref().1;
        assert_eq!(session.handshake_kind(), Some(rustls::HandshakeKind::Full), "{preferred:?}");
        assert_eq!(session.negotiated_key_exchange_group().map(|group| group.name()), Some(preferred));
    }
    Ok(())
}
