//! Clients that outlive their runtime, for example when `main` returns. Their servers are notified at once.

use std::time::Duration;

use rpcnet::{Client, ClientConfig, Server, ShutdownOutcome};
use tokio::runtime::{Builder, Runtime};

use crate::common::{TEST_TIMEOUT, development, probe};

/// The owner of the client when the client's runtime ends.
#[derive(Clone, Copy, Debug)]
enum Held {
    /// Code outside of the runtime, such as a static variable.
    Outside,
    /// A task of the runtime.
    Inside,
    /// Nothing, because the client is dropped immediately before the runtime ends.
    DroppedBefore,
}

fn current_thread() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

fn multi_thread() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_closes_its_connection_when_its_runtime_ends() {
    for runtime in [current_thread, multi_thread] {
        for held in [Held::Outside, Held::Inside, Held::DroppedBefore] {
            // Without a close frame, the connection would stay open for too long.
            let config = development().with_idle_timeout(2 * TEST_TIMEOUT).build().expect("valid");
            let server = Server::builder(config).service(probe().0).start().await.expect("a free port");
            let addr = server.local_addr();
            let client = std::thread::spawn(move || {
                let runtime = runtime();
                let config = ClientConfig::development().with_idle_timeout(2 * TEST_TIMEOUT).build().expect("valid");
                let client = runtime.block_on(Client::connect(addr, config)).expect("connected");
                match held {
                    Held::Outside => return Some(client),
                    Held::Inside => drop(runtime.spawn(async move {
                        let _client = client;
                        std::future::pending::<()>().await;
                    })),
                    Held::DroppedBefore => drop(client),
                }
                None
            });
            let client = tokio::task::spawn_blocking(|| client.join()).await.expect("no panic").expect("no panic");
            let ended = server.shutdown(TEST_TIMEOUT - Duration::from_secs(1)).await;
            assert_eq!(ended, ShutdownOutcome::Complete, "{held:?}");
            drop(client);
        }
    }
}
