//! A client that connects at its first call.

use std::time::Duration;

use rpcnet::{channels::ConnectionState, prelude::*};

use crate::common::{development, network, own_addr};

type Outcome = Result<(), Box<dyn std::error::Error>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_is_created_before_its_server() -> Outcome {
    let addr = own_addr();
    let client = Client::connect_lazy(addr, network::client().build()?)?;
    let early = tokio::spawn({
        let client = client.clone();
        async move { client.call("echo", "early").await }
    });
    let server = Server::builder(development().with_bind_addr(addr).build()?);
    let _server = server.register("echo", async |bytes| Ok(bytes)).start().await?;
    assert_eq!(early.await??, "early");
    assert_eq!(client.peer_addr(), addr);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn nothing_is_sent_before_the_first_call() -> Outcome {
    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    silent.set_nonblocking(true)?;
    let client = Client::connect_lazy(silent.local_addr()?, ClientConfig::development().build()?)?;
    tokio::time::sleep(Duration::from_secs(3600)).await;
    assert!(silent.recv(&mut [0; 2000]).is_err());
    assert!(matches!(client.connection_state(), ConnectionState::Reconnecting(_)));

    let error = client.call("echo", "").await.expect_err("no server");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No), "{error}");
    assert!(silent.recv(&mut [0; 2000]).is_ok());
    Ok(())
}

#[test]
fn client_needs_no_runtime() -> Outcome {
    let runtime = tokio::runtime::Runtime::new()?;
    let server = Server::builder(development().build()?).register("echo", async |bytes| Ok(bytes));
    let server = runtime.block_on(server.start())?;
    let client = Client::connect_lazy(server.local_addr(), network::client().build()?)?;
    assert_eq!(runtime.block_on(client.call("echo", "a"))?, "a");
    Ok(())
}

#[test]
fn invalid_target_is_refused_at_once() -> Outcome {
    let error = Client::connect_lazy("ftp://host:1", ClientConfig::development().build()?).expect_err("a scheme");
    assert_eq!(error.kind(), ErrorKind::Configuration);
    Ok(())
}
