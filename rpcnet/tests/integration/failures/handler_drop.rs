//! The server drops the handler, because the application runtime is shut down.
//!
//! These tests do not apply to in-process calls, whose handlers run on the caller's runtime.

use rpcnet::{ErrorKind::Internal, Executed};
use tokio::runtime::{Builder, Runtime};

use super::{
    service::Event::*,
    table::{Shape, served_on},
};

for_each_shape! { caller_gets_internal_error }

fn handlers() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread")
}

/// Shuts the runtime down, and checks that the handler is dropped and that its caller gets an error.
async fn caller_gets_internal_error(shape: Shape) {
    let runtime = handlers();
    let mut table = served_on(&runtime).await;
    let caller = table.running(shape, false).await;
    runtime.shutdown_background();
    table.expect([Dropped]).await;
    let ended = caller.await.expect("no panic");
    ended.of(shape, Internal, Executed::Yes);
    table.expect_all_released().await;
}
