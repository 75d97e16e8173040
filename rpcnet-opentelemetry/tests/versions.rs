//! The warning about another version of OpenTelemetry. A process logs it once, so this test has its own program.

use std::{
    io,
    sync::{Arc, Mutex},
};

use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::trace::SdkTracerProvider;
use rpcnet::{Channel, InProcess};
use rpcnet_opentelemetry::trace_calls;
use tracing_subscriber::{Layer, Registry, layer::Identity, prelude::*};

#[rpcnet::service]
trait Stock {
    async fn count(&self) -> u8;
}

struct Handler;

impl Stock for Handler {
    async fn count(&self) -> u8 {
        1
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the number of warnings for the calls of two clients, with a subscriber that has `layer` and writes logs.
async fn warnings(layer: impl Layer<Registry> + Send + Sync) -> usize {
    let log = Log::default();
    let writer = log.clone();
    let formatter = tracing_subscriber::fmt::layer().with_writer(move || writer.clone());
    let _guard = tracing_subscriber::registry().with(layer).with(formatter).set_default();
    for _ in 0..2 {
        let client = StockClient::new(InProcess::new(StockServer::new(Handler)).with_interceptor(trace_calls()));
        for _ in 0..2 {
            client.count().await.expect("a response");
        }
    }
    String::from_utf8_lossy(&log.0.lock().expect("no panic")).matches("traces are not propagated").count()
}

#[tokio::test]
async fn warns_once_and_only_of_another_version() {
    assert_eq!(warnings(Identity::new()).await, 0, "only logs");
    assert_eq!(warnings(tracing_opentelemetry::layer()).await, 0, "a layer without a tracer");
    let tracer = SdkTracerProvider::builder().build().tracer("test");
    assert_eq!(warnings(tracing_opentelemetry::layer().with_tracer(tracer)).await, 0, "the supported version");
    assert_eq!(warnings(tracing_opentelemetry_0_33::layer()).await, 1, "another version");
}
