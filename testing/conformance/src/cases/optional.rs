//! Optional parts of the protocol: compression, JSON and schemas.

use std::net::SocketAddr;

use futures::TryStreamExt;
use rpcnet::{
    JsonClient,
    prelude::*,
    reflection::{ReflectionClient, ServiceDescription},
    stream,
};
use serde::{Deserialize, Serialize};

use super::{client_config, connect, connection, error_of_kind, fails_with};
use crate::{
    Outcome,
    case::{Case, cases, ensure, equal},
    platform::own_description,
    samples::pattern,
    service::{ConformanceClient, Failure},
};

pub(super) const CASES: &[Case<SocketAddr>] =
    cases![compression, json_unary, json_streaming, schema_comparison, reflection];

async fn compression(server: SocketAddr) -> Outcome {
    const SIZE: u32 = 1 << 20;
    // Another server, so that only these calls count.
    let control = connect(server).await?;
    let port = control.start_server().await?;
    let client = ConformanceClient::new(compressed_connection(([127, 0, 0, 1], port).into()).await?);
    equal(client.upload(pattern(SIZE)).await?, u64::from(SIZE))?;
    equal(client.download(SIZE).await?, pattern(SIZE))?;
    let (received, sent) = control.message_bytes(port).await?;
    drop(client);
    control.shut_down(port).await?;
    let is_compressed = [received, sent].iter().all(|bytes| (1000..u64::from(SIZE) / 10).contains(bytes));
    ensure(is_compressed, format!("the server received {received} and sent {sent} bytes for {SIZE} each"))
}

async fn compressed_connection(server: SocketAddr) -> Outcome<Client> {
    #[cfg(not(target_family = "wasm"))]
    if crate::reverse::is_selected() {
        return crate::reverse::connection(server, true).await;
    }
    let config = client_config().with_mutual_compression(true).build()?;
    Ok(Client::connect(crate::carrier::target(server)?, config).await?)
}

async fn json_unary(server: SocketAddr) -> Outcome {
    let client = JsonClient::new(connection(server).await?);
    equal(client.unary("Conformance.greet", r#"{"person": {"name": "Ada"}}"#).await?, r#""Hello, Ada!""#)?;
    let failed = client.unary("Conformance.fail", r#"{"failure": {"Negative": -1}}"#).await;
    equal(failed.err().and_then(CallError::into_application).as_deref(), Some(r#"{"Negative":-1}"#))?;
    let refused = client.unary("Conformance.add", r#"{"a": 1, "b": 2, "c": 3}"#).await;
    equal(error_of_kind(refused, ErrorKind::Serialization)?.executed(), Executed::No)
}

async fn json_streaming(server: SocketAddr) -> Outcome {
    let client = JsonClient::new(connection(server).await?);
    let numbers: Vec<String> =
        client.server_streaming("Conformance.count", r#"{"to": 2}"#).await?.try_collect().await?;
    equal(&numbers, &["1", "2"])?;
    equal(client.client_streaming("Conformance.sum", r#"{"start": 7}"#, stream::iter(numbers)).await?, "10")
}

/// The service as a client knows it that has renamed a field of `Person`.
#[rpcnet::service(name = "Conformance")]
trait Revised {
    async fn greet(&self, person: Person) -> Result<String, Failure>;
    async fn fail(&self, failure: Failure) -> Result<(), Failure>;
}

#[derive(Serialize, Deserialize)]
struct Person {
    name: String,
    salutation: Option<String>,
}

async fn schema_comparison(server: SocketAddr) -> Outcome {
    let client = RevisedClient::new(connection(server).await?);
    let refused = client.greet(Person { name: "Ada".into(), salutation: Some("Dr.".into()) }).await;
    let error = error_of_kind(refused, ErrorKind::UnknownMethod)?;
    equal(error.executed(), Executed::No)?;
    ensure(error.to_string().contains("salutation"), format!("the error does not name the field: {error}"))?;
    fails_with(client.fail(Failure::Negative(-1)).await, Failure::Negative(-1))
}

async fn reflection(server: SocketAddr) -> Outcome {
    let client = ReflectionClient::new(connection(server).await?);
    let services = client.services().await?;
    ensure(services.iter().any(|name| name == "Conformance"), format!("the server lists only {services:?}"))?;
    let received = client.describe("Conformance".into()).await?;
    let own = own_description()?;
    let names = |service: &ServiceDescription| Vec::from_iter(service.methods.iter().map(|method| method.name.clone()));
    equal(names(&received), names(&own))?;
    let changes = [received.breaking_changes(&own), own.breaking_changes(&received)].concat();
    ensure(changes.is_empty(), format!("the descriptions are incompatible: {changes:?}"))
}
