//! A multi-threaded runtime for a server, apart from that of its test.

use rpcnet::{Server, ServerBuilder};
use tokio::runtime::{Builder, Runtime};

/// A runtime that can be dropped by a task of another one.
pub struct Application(Option<Runtime>);

impl Application {
    pub fn with_workers(workers: usize) -> Self {
        let runtime =
            Builder::new_multi_thread().worker_threads(workers).thread_name("application").enable_all().build();
        Self(Some(runtime.expect("a runtime")))
    }

    pub async fn run<T: Send + 'static>(&self, future: impl Future<Output = T> + Send + 'static) -> T {
        self.0.as_ref().expect("not dropped").spawn(future).await.expect("no panic")
    }

    pub async fn start(&self, server: ServerBuilder) -> Server {
        self.run(server.start()).await.expect("a free port")
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.0.take().expect("dropped once").shutdown_background();
    }
}
