//! Repeated structs travel without their field names between typed clients and services, and with them otherwise.

use bytes::Bytes;
use futures::TryStreamExt;
use rpcnet::{Channel, ErrorKind, prelude::*, stream};
use serde::{Deserialize, Serialize};

use crate::common::{development, raw_client, until};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Reading {
    position_in_the_list: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    remark_of_the_sensor: Option<String>,
}

#[rpcnet::service]
trait Sensors {
    async fn repeat(&self, readings: Vec<Reading>, times: u8) -> Result<Vec<Reading>, String>;
    async fn refuse(&self, readings: Vec<Reading>) -> Result<(), Vec<Reading>>;
    async fn echo(&self, readings: Streaming<Reading>) -> Result<impl Stream<Item = Result<Reading, String>>, String>;
}

struct MySensors;

impl Sensors for MySensors {
    async fn repeat(&self, readings: Vec<Reading>, times: u8) -> Result<Vec<Reading>, String> {
        Ok(vec![readings; times.into()].concat())
    }

    async fn refuse(&self, readings: Vec<Reading>) -> Result<(), Vec<Reading>> {
        Err(readings)
    }

    async fn echo(&self, readings: Streaming<Reading>) -> Result<impl Stream<Item = Result<Reading, String>>, String> {
        Ok(readings.map_err(|error| error.to_string()))
    }
}

fn readings(count: u32) -> Vec<Reading> {
    let remark = |position: u32| position.is_multiple_of(3).then(|| "low".to_owned());
    (0..count)
        .map(|position| Reading { position_in_the_list: position, remark_of_the_sensor: remark(position) })
        .collect()
}

/// A size that 100 readings only fit into as rows.
const MESSAGE_BYTES_MAX: usize = 2_000;

async fn serve() -> Server {
    let config = development().with_max_message_size(MESSAGE_BYTES_MAX).build().expect("a valid configuration");
    let server = Server::builder(config).service(SensorsServer::new(MySensors));
    server.register("version", |_| async { Ok("1") }).start().await.expect("a free port")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_and_responses_contain_each_field_name_once() {
    let server = serve().await;
    let config = ClientConfig::development().with_max_message_size(MESSAGE_BYTES_MAX).build().expect("valid");
    let client = SensorsClient::connect(server.local_addr(), config).await.expect("the server runs");
    assert_eq!(client.repeat(readings(100), 2).await.expect("rows fit"), vec![readings(100); 2].concat());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_contain_each_field_name_once() {
    let server = serve().await;
    let client = SensorsClient::new(raw_client(&server).await);
    let echoed = client.echo(stream::iter(readings(1_000))).await.expect("a stream");
    assert_eq!(echoed.try_collect::<Vec<_>>().await.expect("all items"), readings(1_000));
    let bytes = || [server.monitor().total_request_bytes(), server.monitor().total_response_bytes()];
    until("the call has ended", || server.calls_in_flight() == 0 && bytes().iter().all(|bytes| *bytes > 5_000)).await;
    assert!(bytes().iter().all(|bytes| *bytes < 10_000), "{:?}", bytes());
}

#[derive(Serialize, Deserialize)]
struct Arguments {
    readings: Vec<Reading>,
    times: u8,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_callers_get_plain_messagepack() {
    let server = serve().await;
    let request = rmp_serde::to_vec_named(&Arguments { readings: readings(5), times: 1 }).expect("encodable");
    let response = raw_client(&server).await.call("Sensors.repeat", request).await.expect("a response");
    assert_eq!(response, rmp_serde::to_vec_named(&readings(5)).expect("encodable"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_handlers_of_typed_calls_get_plain_messagepack() {
    let repeat = |request: Bytes| async move {
        let arguments: Arguments = rmp_serde::from_slice(&request).expect("plain MessagePack");
        Ok(rmp_serde::to_vec_named(&arguments.readings).expect("encodable"))
    };
    let server = Server::builder(development().build().expect("a valid configuration"))
        .register("Sensors.repeat", repeat)
        .register_streaming("Sensors.echo", |requests| async move {
            let check = |request: &Bytes| drop(rmp_serde::from_slice::<Reading>(request).expect("plain MessagePack"));
            // The first message contains the other arguments.
            Ok(requests.skip(1).inspect_ok(check))
        });
    let server = server.start().await.expect("a free port");
    let client = SensorsClient::new(raw_client(&server).await);
    assert_eq!(client.repeat(readings(5), 1).await.expect("a response"), readings(5));
    let echoed = client.echo(stream::iter(readings(5))).await.expect("a stream");
    assert_eq!(echoed.try_collect::<Vec<_>>().await.expect("all items"), readings(5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_see_errors_as_plain_messagepack() {
    let (sender, bodies) = std::sync::mpsc::channel();
    let observe = rpcnet::interceptors::ObserveCalls::new(move |end: &rpcnet::interceptors::CallEnd<'_>| {
        let error = end.error.filter(|error| error.kind() == ErrorKind::Application);
        sender.send(error.map(|error| error.body().to_vec())).expect("the test waits");
    });
    let server = serve().await;
    let client = SensorsClient::new(raw_client(&server).await.with_interceptor(observe));
    let error = client.refuse(readings(5)).await.expect_err("refused");
    assert_eq!(error.into_application(), Some(readings(5)));
    assert_eq!(bodies.try_recv(), Ok(rmp_serde::to_vec_named(&readings(5)).ok()));
}
