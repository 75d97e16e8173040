//! The details of a status that a handler has encoded itself.

use base64::Engine;
use connectrpc::ErrorDetail;
use hyper::{HeaderMap, header::HeaderName};
use prost::Message;

use crate::metadata::BASE64;

/// The trailer that contains the details, usually as a `google.rpc.Status`.
pub(crate) const TRAILER: &str = "grpc-status-details-bin";

/// The details of a `google.rpc.Status`. Its code and message come from the handler's error.
#[derive(Message)]
struct RpcStatus {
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

pub(crate) enum Details {
    /// The details of a `google.rpc.Status`, for which each protocol has a form of its own.
    Typed(Vec<ErrorDetail>),
    /// The trailer with any other bytes, which clients get as they are.
    Opaque(HeaderMap),
}

pub(crate) fn of(trailers: &HeaderMap) -> Option<Details> {
    let value = trailers.get(TRAILER)?;
    let status = BASE64.decode(value).ok().and_then(|status| RpcStatus::decode(status.as_slice()).ok());
    let all = status.unwrap_or_default().all;
    if all.is_empty() || all.iter().any(|any| !any.type_url.contains('/')) {
        return Some(Details::Opaque([(HeaderName::from_static(TRAILER), value.clone())].into_iter().collect()));
    }
    let convert = |Any { type_url, value }| ErrorDetail { type_url, value: Some(BASE64.encode(value)), debug: None };
    Some(Details::Typed(all.into_iter().map(convert).collect()))
}
