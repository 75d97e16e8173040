//! The handler of `before.rs` for rpcnet. Only the wrappers differ.

use std::time::SystemTime;

use rpcnet::stream::{self, Stream};
use rpcnet_grpc::{Status, propagate};
use tonic::transport::Channel;

use crate::{
    api::example::{Message, echo_server::Echo},
    details::google::rpc::{BadRequest, bad_request::FieldViolation},
    tonic_api::{self, echo_client::EchoClient},
};

pub(crate) struct Handler {
    pub(crate) upstream: Channel,
}

impl Echo for Handler {
    async fn echo(&self, request: Message) -> Result<Message, Status> {
        if request.text.is_empty() {
            let violation = FieldViolation { field: "text".into(), description: "must not be empty".into() };
            let detail = BadRequest { field_violations: vec![violation] };
            return Err(Status::invalid_argument("the message is empty").with_detail(&detail)?);
        }
        Ok(Message { echoed_at: Some(SystemTime::now().into()), ..request })
    }

    async fn split(&self, request: Message) -> Result<impl Stream<Item = Result<Message, Status>>, Status> {
        let word = |text: &str| Ok(Message { text: text.to_owned(), ..Default::default() });
        let words: Vec<_> = request.text.split(' ').map(word).collect();
        Ok(stream::iter(words))
    }

    async fn forward(&self, request: Message) -> Result<Message, Status> {
        let mut client = EchoClient::with_interceptor(self.upstream.clone(), propagate);
        let answer = client.echo(tonic_api::Message { text: request.text, ..Default::default() }).await?;
        Ok(Message { text: answer.into_inner().text, ..Default::default() })
    }
}
