//! Sends spans with hyper.
//!
//! You don't need this file if `opentelemetry-otlp` has its default features. They use reqwest instead, which has many
//! dependencies.

use std::time::Duration;

use async_trait::async_trait;
use axum::{
    body::Bytes,
    http::{Request, Response},
};
use opentelemetry_http::{HttpClient, HttpError, hyper::HyperClient};
use tokio::runtime::Handle;

/// An HTTP client that sends its requests on the program's tokio runtime, because the exporter calls it from a thread
/// without a tokio runtime.
#[derive(Debug)]
pub(crate) struct OnRuntime {
    client: HyperClient,
    runtime: Handle,
}

impl OnRuntime {
    /// Creates a client for the current tokio runtime.
    pub(crate) fn new() -> Self {
        let client = HyperClient::with_default_connector(Duration::from_secs(10), None);
        Self { client, runtime: Handle::current() }
    }
}

#[async_trait]
impl HttpClient for OnRuntime {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let client = self.client.clone();
        self.runtime.spawn(async move { client.send_bytes(request).await }).await?
    }
}
