//! Lists of cipher suites without AES-128-GCM, which protects the first packets of QUIC.

use rpcnet::{
    Client, ClientConfig, ClientConfigBuilder, Executed, Server,
    transport::{
        Carrier,
        CipherSuite::{self, Aes128Gcm, Aes256Gcm, ChaCha20Poly1305},
    },
};

use crate::common::{ProbeClient, development, probe};

async fn server(suites: &[CipherSuite]) -> Server {
    let config = development().with_cipher_suites(suites.to_vec()).with_tcp_fallback(true).build().expect("valid");
    Server::builder(config).service(probe().0).start().await.expect("a free port")
}

fn over_quic(suites: &[CipherSuite]) -> ClientConfigBuilder {
    ClientConfig::development().with_cipher_suites(suites.to_vec()).with_tcp_fallback(false)
}

#[tokio::test]
async fn ends_with_a_common_suite_connect_over_quic() {
    let pairs: [(&[_], &[_]); 4] = [
        (&[Aes256Gcm], &[Aes256Gcm]),
        (&[ChaCha20Poly1305], &[Aes128Gcm, Aes256Gcm, ChaCha20Poly1305]),
        (&[Aes256Gcm, ChaCha20Poly1305], &[ChaCha20Poly1305]),
        (&[Aes256Gcm, Aes128Gcm], &[Aes256Gcm]),
    ];
    for (of_server, of_client) in pairs {
        let server = server(of_server).await;
        let client = ProbeClient::connect(server.local_addr(), over_quic(of_client).build().expect("valid")).await;
        client.expect("a common suite").echo("hello".into()).await.expect("a response");
    }
}

#[tokio::test]
async fn server_refuses_a_client_that_has_only_the_excluded_suite() {
    let server = server(&[Aes256Gcm]).await;
    let config = over_quic(&[Aes128Gcm]).build().expect("valid");
    let error = Client::connect(server.local_addr(), config).await.expect_err("no common suite");
    assert!(error.to_string().contains("with_cipher_suites"), "{error}");
    Client::connect(server.local_addr(), over_quic(&[Aes256Gcm]).build().expect("valid")).await.expect("it still runs");
}

#[tokio::test]
async fn client_refuses_a_server_that_chooses_the_excluded_suite() {
    let server = server(&[Aes128Gcm, Aes256Gcm]).await;
    let config = over_quic(&[Aes256Gcm]).build().expect("valid");
    let error = Client::connect(server.local_addr(), config).await.expect_err("an excluded suite");
    assert_eq!(error.executed(), Executed::No);
    assert!(error.to_string().contains("which `with_cipher_suites` excludes"), "{error}");

    let config = over_quic(&[Aes256Gcm]).with_tcp_fallback(true).build().expect("valid");
    let client = Client::connect(server.local_addr(), config).await.expect("a common suite over TCP");
    assert_eq!(client.carrier(), Carrier::Tcp);
}
