//! The trait and the handler that replace the tonic server. Their names bind them to `echo.proto`.

use bytes::Bytes;
use rpcnet_grpc::{Code, Status};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) data: Bytes,
}

#[rpcnet::service]
pub(crate) trait Echo {
    /// Returns the message, which must not be empty.
    async fn echo(&self, message: Message) -> Result<Message, Status>;
}

pub(crate) struct Handler;

impl Echo for Handler {
    async fn echo(&self, message: Message) -> Result<Message, Status> {
        if message.data.is_empty() {
            // Any error type works. `Status` keeps the exact code and text that existing clients expect.
            return Err(Status::new(Code::InvalidArgument, "the message is empty"));
        }
        Ok(message)
    }
}
