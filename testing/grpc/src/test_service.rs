//! The service of gRPC's interoperability cases, as a trait that binds to `grpc/testing/test.proto`.

use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use rpcnet::{Context, RpcError, prelude::*, stream};
use rpcnet_grpc::{Code, Proto, Status};
use serde::{Deserialize, Serialize};

/// The parts of the file that must stay unimplemented, or that belong to cases which the README lists as left out.
const EXCLUDED: &[&str] = &[
    "LoadBalancerStatsService",
    "ReconnectService",
    "UnimplementedService",
    "XdsUpdateClientConfigureService",
    "XdsUpdateHealthService",
    "TestService.CacheableUnaryCall",
    "TestService.HalfDuplexCall",
    "TestService.UnimplementedCall",
    "ResponseParameters.compressed",
    "SimpleRequest.expect_compressed",
    "SimpleRequest.fill_grpclb_route_type",
    "SimpleRequest.fill_oauth_scope",
    "SimpleRequest.fill_server_id",
    "SimpleRequest.fill_username",
    "SimpleRequest.orca_oob_report",
    "SimpleRequest.orca_per_query_report",
    "SimpleRequest.response_compressed",
    "SimpleResponse.grpclb_route_type",
    "SimpleResponse.hostname",
    "SimpleResponse.oauth_scope",
    "SimpleResponse.server_id",
    "SimpleResponse.username",
    "StreamingInputCallRequest.expect_compressed",
    "StreamingOutputCallRequest.orca_oob_report",
];

pub(crate) fn exclude_unused_parts(proto: Proto) -> Proto {
    EXCLUDED.iter().fold(proto, |proto, name| proto.exclude(format!("grpc.testing.{name}")))
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum PayloadType {
    Compressable,
}

#[derive(Serialize, Deserialize)]
struct Payload {
    r#type: PayloadType,
    body: Bytes,
}

#[derive(Serialize, Deserialize)]
struct EchoStatus {
    code: i32,
    message: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SimpleRequest {
    response_type: PayloadType,
    response_size: i32,
    payload: Option<Payload>,
    response_status: Option<EchoStatus>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct InputRequest {
    payload: Option<Payload>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct InputResponse {
    aggregated_payload_size: i32,
}

#[derive(Serialize, Deserialize)]
struct ResponseParameters {
    size: i32,
    interval_us: i32,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct OutputRequest {
    response_type: PayloadType,
    response_parameters: Vec<ResponseParameters>,
    payload: Option<Payload>,
    response_status: Option<EchoStatus>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Response {
    payload: Payload,
}

#[rpcnet::service]
pub(crate) trait TestService {
    async fn empty_call(&self) -> Result<(), Status>;
    async fn unary_call(&self, request: SimpleRequest) -> Result<Response, Status>;
    async fn streaming_input_call(&self, requests: Streaming<InputRequest>) -> Result<InputResponse, Status>;
    async fn streaming_output_call(
        &self,
        request: OutputRequest,
    ) -> Result<impl Stream<Item = Result<Response, Status>>, Status>;
    async fn full_duplex_call(
        &self,
        requests: Streaming<OutputRequest>,
    ) -> Result<impl Stream<Item = Result<Response, Status>>, Status>;
}

pub(crate) struct Handler;

impl TestService for Handler {
    async fn empty_call(&self) -> Result<(), Status> {
        Ok(())
    }

    async fn unary_call(&self, request: SimpleRequest) -> Result<Response, Status> {
        echo_metadata()?;
        echo_status(request.response_status)?;
        zeros(request.response_type, request.response_size)
    }

    async fn streaming_input_call(&self, mut requests: Streaming<InputRequest>) -> Result<InputResponse, Status> {
        let mut bytes = 0;
        while let Some(request) = requests.next().await {
            bytes += request.map_err(internal)?.payload.map_or(0, |payload| payload.body.len());
        }
        Ok(InputResponse { aggregated_payload_size: in_range(bytes)? })
    }

    async fn streaming_output_call(
        &self,
        request: OutputRequest,
    ) -> Result<impl Stream<Item = Result<Response, Status>>, Status> {
        responses(request)
    }

    async fn full_duplex_call(
        &self,
        requests: Streaming<OutputRequest>,
    ) -> Result<impl Stream<Item = Result<Response, Status>>, Status> {
        echo_metadata()?;
        Ok(requests.map(|request| responses(request.map_err(internal)?)).try_flatten())
    }
}

fn responses(request: OutputRequest) -> Result<impl Stream<Item = Result<Response, Status>>, Status> {
    echo_status(request.response_status)?;
    Ok(stream::iter(request.response_parameters).then(move |parameters| async move {
        tokio::time::sleep(Duration::from_micros(in_range(parameters.interval_us)?)).await;
        zeros(request.response_type, parameters.size)
    }))
}

fn zeros(r#type: PayloadType, size: i32) -> Result<Response, Status> {
    Ok(Response { payload: Payload { r#type, body: vec![0; in_range(size)?].into() } })
}

fn echo_status(status: Option<EchoStatus>) -> Result<(), Status> {
    match status {
        None | Some(EchoStatus { code: 0, .. }) => Ok(()),
        Some(EchoStatus { code, message }) => Err(Status::new(Code::from_i32(code), message)),
    }
}

fn echo_metadata() -> Result<(), Status> {
    let context = Context::current().ok_or_else(|| Status::new(Code::Internal, "not called as a handler"))?;
    for (name, prefix) in [("x-grpc-test-echo-initial", ""), ("x-grpc-test-echo-trailing-bin", "trailer-")] {
        if let Some(value) = context.metadata().get(name) {
            context.insert_response_metadata(format!("{prefix}{name}"), value.clone()).map_err(internal)?;
        }
    }
    Ok(())
}

fn in_range<T>(number: impl TryInto<T>) -> Result<T, Status> {
    number.try_into().map_err(|_| Status::new(Code::InvalidArgument, "a size or an interval is out of range"))
}

fn internal(error: RpcError) -> Status {
    Status::new(Code::Internal, error.to_string())
}
