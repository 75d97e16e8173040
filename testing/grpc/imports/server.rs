//! Serves the imported APIs with default settings, and without a type of its own. `run` builds it.

mod api;

use api::{
    inference::{grpc_inference_service_server::*, *},
    opentelemetry::proto::collector::trace::v1::{trace_service_server::*, *},
};
use rpcnet::prelude::*;
use rpcnet_grpc::{GrpcGateway, Status};
use tokio::sync::Barrier;

/// The number of inferences that must run at once before any of them ends.
const BURST: usize = 128;
/// The size of the reply of the model `large`, which is just below the limit.
const LARGE_BYTES: usize = 4_000_000;

struct Collector;

impl TraceService for Collector {
    async fn export(&self, request: ExportTraceServiceRequest) -> Result<ExportTraceServiceResponse, Status> {
        let scopes = request.resource_spans.iter().flat_map(|resource| &resource.scope_spans);
        println!("{}", scopes.map(|scope| scope.spans.len()).sum::<usize>());
        Ok(ExportTraceServiceResponse::default())
    }
}

/// Has the only method of Triton that the test calls.
#[rpcnet::service(name = "inference.GRPCInferenceService")]
trait Inference {
    async fn model_infer(&self, request: ModelInferRequest) -> Result<ModelInferResponse, Status>;
}

struct Model(Barrier);

impl Inference for Model {
    async fn model_infer(&self, request: ModelInferRequest) -> Result<ModelInferResponse, Status> {
        if request.model_name == "large" {
            return Ok(ModelInferResponse { raw_output_contents: vec![vec![1; LARGE_BYTES]], ..Default::default() });
        }
        self.0.wait().await;
        let bytes: usize = request.raw_input_contents.iter().map(Vec::len).sum();
        Ok(ModelInferResponse { id: bytes.to_string(), ..Default::default() })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::builder(ServerConfig::without_port().build()?)
        .service(TraceServiceServer::new(Collector))
        .service(InferenceServer::new(Model(Barrier::new(BURST))))
        .start()
        .await?;
    let gateway = GrpcGateway::builder(server.channel(), api::proto()?)
        .with_service(TraceServiceServer::forward)
        .with_service(GrpcInferenceServiceServer::forward)
        .start("127.0.0.1:0")
        .await?;
    println!("{}", gateway.local_addr());
    std::future::pending().await
}
