//! The handler for tonic.

use std::time::SystemTime;

use rpcnet::stream;
use tonic::{Code, Request, Response, Status, codegen::BoxStream, transport::Channel};
use tonic_types::{ErrorDetails, StatusExt};

use crate::tonic_api::{self, Message, echo_client::EchoClient, echo_server::Echo};

pub(crate) struct Handler {
    pub(crate) upstream: Channel,
}

#[tonic::async_trait]
impl Echo for Handler {
    async fn echo(&self, request: Request<Message>) -> Result<Response<Message>, Status> {
        let request = request.into_inner();
        if request.text.is_empty() {
            let details = ErrorDetails::with_bad_request_violation("text", "must not be empty");
            return Err(Status::with_error_details(Code::InvalidArgument, "the message is empty", details));
        }
        Ok(Response::new(Message { echoed_at: Some(SystemTime::now().into()), ..request }))
    }

    type SplitStream = BoxStream<Message>;

    async fn split(&self, request: Request<Message>) -> Result<Response<Self::SplitStream>, Status> {
        let request = request.into_inner();
        let word = |text: &str| Ok(Message { text: text.to_owned(), ..Default::default() });
        let words: Vec<_> = request.text.split(' ').map(word).collect();
        Ok(Response::new(Box::pin(stream::iter(words))))
    }

    async fn forward(&self, request: Request<Message>) -> Result<Response<Message>, Status> {
        let request = request.into_inner();
        let mut client = EchoClient::new(self.upstream.clone());
        let answer = client.echo(tonic_api::Message { text: request.text, ..Default::default() }).await?;
        Ok(Response::new(Message { text: answer.into_inner().text, ..Default::default() }))
    }
}
