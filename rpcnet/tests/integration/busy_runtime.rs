//! Clients whose runtime is suspended, busy or not running.

use std::{thread, time::Duration};

use rpcnet::{ClientConfigBuilder, ServerConfigBuilder, prelude::*, stream};
use tokio::{
    runtime::{Builder, Runtime},
    time::timeout,
};

use crate::common::executor::block_on;

const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts a server on a separate runtime.
fn serve(config: ServerConfigBuilder) -> (Runtime, Server) {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread");
    let server = runtime.block_on(async {
        Server::builder(config.build().expect("valid"))
            .register("echo", |message| async move { Ok(message) })
            .register_streaming("streams", |_| async {
                Ok(stream::iter([Ok::<_, RpcError>(bytes::Bytes::from("an item"))]))
            })
            .start()
            .await
            .expect("a free port")
    });
    (runtime, server)
}

fn current_thread() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

#[test]
fn first_call_after_a_long_suspension_succeeds() {
    let (server, client) = (ServerConfig::development(), ClientConfig::development());
    call_after_pauses(server.clone(), client.clone().with_idle_timeout(IDLE_TIMEOUT));
    // With these settings, only the server's idle timeout expires during the pauses.
    call_after_pauses(server.with_idle_timeout(IDLE_TIMEOUT), client);
}

fn call_after_pauses(server: ServerConfigBuilder, client: ClientConfigBuilder) {
    let (_runtime, server) = serve(server);
    current_thread().block_on(async {
        let config = client.build().expect("valid");
        let client = Client::connect(server.local_addr(), config).await.expect("the server is there");
        let pause = || thread::sleep(2 * IDLE_TIMEOUT);
        for length in [1, 1 << 20, 1] {
            pause();
            let answer = client.call("echo", vec![7; length]).await.expect("over a new connection");
            assert_eq!(answer.len(), length);
        }
        pause();
        let mut items = client.call_server_streaming("streams", "").await.expect("over a new connection");
        assert_eq!(items.next().await.expect("an item").expect("an item"), "an item");
    });
}

#[test]
fn client_of_another_runtime_works_in_a_main_future_that_blocks_its_own() {
    let (runtime, server) = serve(ServerConfig::development());
    let config = ClientConfig::development().build().expect("valid");
    let client = runtime.block_on(Client::connect(server.local_addr(), config)).expect("the server is there");
    current_thread().block_on(async {
        assert_eq!(block_on(client.call("echo", "small")).expect("a response"), "small");
        let mut items = block_on(client.call_server_streaming("streams", "")).expect("a stream");
        assert_eq!(block_on(items.next()).expect("an item").expect("an item"), "an item");
    });
}

#[test]
fn calls_time_out_even_if_the_runtime_of_their_connection_does_not_run() {
    let (runtime, server) = serve(ServerConfig::development());
    let undriven = current_thread();
    let config = ClientConfig::development().with_timeout(Duration::from_millis(50)).build().expect("valid");
    let client = undriven.block_on(Client::connect(server.local_addr(), config)).expect("the server is there");
    runtime.block_on(async {
        let test_timeout = Duration::from_secs(60);
        let small =
            timeout(test_timeout, client.call("echo", "small")).await.expect("it ends").expect_err("no response");
        assert_eq!((small.kind(), small.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        let large = timeout(test_timeout, client.call("echo", vec![7; 1 << 20])).await.expect("it ends");
        assert_eq!(large.expect_err("no response").kind(), ErrorKind::DeadlineExceeded);
        let streaming = timeout(test_timeout, client.call_server_streaming("streams", "")).await.expect("it ends");
        assert_eq!(streaming.expect_err("no response").kind(), ErrorKind::DeadlineExceeded);
    });
}
