//! Streams for tools that encode the messages themselves, and know the options of a method from its description.

use std::convert::Infallible;

use super::{
    Channel, ResponseStream,
    resume::{Position, Resumer},
    streaming::server_streaming,
};
use crate::{CallError, RpcError, call::StreamingCall};

/// Returns the request with which a stream continues after an item, or `None` if it cannot continue.
pub type NextRequest = Box<dyn FnMut(&[u8]) -> Option<Vec<u8>> + Send>;

/// Calls a method that returns a stream, which is resumable if there is a `next_request`.
///
/// # Errors
///
/// Returns the errors of [`Client::call_server_streaming`](crate::Client::call_server_streaming).
pub async fn call_encoded_stream(
    channel: &impl Channel,
    name: &str,
    request: Vec<u8>,
    is_idempotent: bool,
    next_request: Option<NextRequest>,
) -> Result<ResponseStream<Vec<u8>, Infallible>, CallError<Infallible>> {
    let mut call = StreamingCall::raw(name, channel.default_timeout());
    call.idempotent = is_idempotent;
    let position = next_request.map(|next_request| EncodedPosition { request: request.clone(), next_request });
    let resumer =
        position.map(|position| Resumer::new(channel.clone(), name.to_owned().into(), call.clone(), position));
    let items = server_streaming(channel, name.to_owned().into(), call, request).await;
    let items = ResponseStream::new(items, |message, _, _| Ok(message.into_vec()), 0, CallError::Rpc)?;
    Ok(match resumer {
        Some(resumer) => items.with_resume(Box::new(resumer)),
        None => items,
    })
}

struct EncodedPosition {
    request: Vec<u8>,
    next_request: NextRequest,
}

impl Position<Vec<u8>> for EncodedPosition {
    fn advance(&mut self, item: &Vec<u8>) -> bool {
        let Some(request) = (self.next_request)(item) else { return false };
        self.request = request;
        true
    }

    fn request(&self) -> Result<Vec<u8>, RpcError> {
        Ok(self.request.clone())
    }
}
