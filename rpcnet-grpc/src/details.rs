//! The details of a status that a handler has encoded itself.

use base64::Engine;
use connectrpc::ErrorDetail;
use hyper::HeaderMap;
use prost::Message;

use crate::metadata::BASE64;

/// The trailer that contains a `google.rpc.Status`.
pub(crate) const TRAILER: &str = "grpc-status-details-bin";

/// The details of a `google.rpc.Status`. Its code and message come from the handler's error.
#[derive(Message)]
struct Details {
    #[prost(message, repeated, tag = "3")]
    all: Vec<Any>,
}

#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

/// Removes the details from the trailers, because each protocol has a form of its own for them.
pub(crate) fn take(trailers: &mut HeaderMap) -> Option<Vec<ErrorDetail>> {
    let status = BASE64.decode(trailers.remove(TRAILER)?).ok()?;
    let Ok(details) = Details::decode(status.as_slice()) else {
        tracing::debug!("response metadata left out: `{TRAILER}` must contain a `google.rpc.Status`");
        return None;
    };
    let convert = |Any { type_url, value }| ErrorDetail { type_url, value: Some(BASE64.encode(value)), debug: None };
    Some(details.all.into_iter().map(convert).collect())
}
