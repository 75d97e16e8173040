//! Calls of raw handlers.

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, ErrorKind, Executed, RpcError, Server, ServerConfig};

async fn echo_server() -> (Server, Client) {
    let server = Server::builder(ServerConfig::development().build().expect("a valid configuration"))
        .register("echo", |bytes| async move { Ok(bytes) })
        .register("fail", |_| async move { Err::<Bytes, _>(RpcError::application("no")) })
        .register("big", |_| async move { Ok(vec![7_u8; 1 << 20]) })
        .start()
        .await
        .expect("a free port");
    let config = ClientConfig::development().build().expect("a valid configuration");
    let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
    (server, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echoes_bytes() {
    let (_server, client) = echo_server().await;
    assert_eq!(client.call("echo", "hello").await.expect("a response"), "hello");
    assert_eq!(client.call("echo", "").await.expect("an empty message is a message"), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echoes_large_messages() {
    let (_server, client) = echo_server().await;
    for length in [65_535, 65_536, 65_537, 1 << 20, 4 << 20] {
        let message = vec![5_u8; length];
        assert_eq!(client.call("echo", message.clone()).await.expect("a response"), message, "{length}");
    }
    assert_eq!(client.call("big", "").await.expect("a response").len(), 1 << 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_handler_error_reaches_the_caller() {
    let (_server, client) = echo_server().await;
    let error = client.call("fail", "x").await.expect_err("it always fails");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Application, Executed::Yes));
    assert_eq!(error.body(), "no");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_of_an_unknown_method_is_reported_as_not_executed() {
    let (_server, client) = echo_server().await;
    let error = client.call("wave", "x").await.expect_err("unknown method");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::UnknownMethod, Executed::No));
    assert!(error.to_string().starts_with("wave: "), "{error}");
}
