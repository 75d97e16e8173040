//! Serves the handler with tonic.

use bytes::Bytes;
use tokio::net::TcpListener;
use tonic::{
    Request, Response, Status,
    transport::{self, server::TcpIncoming},
};

use crate::echo::{Echo, EchoError};

#[allow(unreachable_pub, reason = "tonic generates public items")]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/example.Echo.rs"));
}

use generated::echo_server;

/// The message of `echo.proto`.
#[derive(Clone, prost::Message)]
#[allow(unreachable_pub, reason = "tonic's public items name it")]
pub struct Message {
    #[prost(bytes = "bytes", tag = "1")]
    pub data: Bytes,
}

/// Converts messages and errors. It calls the handler directly, so rpcnet's interceptors, limits and `Context` do not
/// apply to gRPC calls.
struct Adapter<H>(H);

#[tonic::async_trait]
impl<H: Echo> echo_server::Echo for Adapter<H> {
    async fn echo(&self, request: Request<Message>) -> Result<Response<Message>, Status> {
        match self.0.echo(request.into_inner().data).await {
            Ok(data) => Ok(Response::new(Message { data })),
            Err(error @ EchoError::Empty) => Err(Status::invalid_argument(error.to_string())),
        }
    }
}

pub(crate) async fn serve(handler: impl Echo, listener: TcpListener) -> Result<(), transport::Error> {
    let service = echo_server::EchoServer::new(Adapter(handler));
    transport::Server::builder()
        .serve_with_incoming(service, TcpIncoming::from(listener).with_nodelay(Some(true)))
        .await
}
