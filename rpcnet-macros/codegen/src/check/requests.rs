//! Rules for the stream of requests, such as `lines: Streaming<Line>`.

use syn::Type;

use super::to_source;
use super::types::{Stream, StreamKind, streams};
use crate::errors::Errors;
use crate::model::Method;
use crate::{borrowed, stream};

pub(super) fn run(method: &Method, errors: &mut Errors) {
    idempotent_stream(method, errors);
    let mut has_stream = method.requests.is_some();
    for argument in &method.arguments {
        let ty = &*argument.original.ty;
        if stream::requests(ty).is_some() {
            if has_stream {
                two_request_streams(ty, errors);
            } else {
                request_stream_not_last(ty, errors);
            }
            has_stream = true;
            continue;
        }
        for stream in borrowed::leaves(ty).iter().flat_map(streams) {
            match stream.kind {
                StreamKind::Requests => nested_request_stream(&stream, errors),
                StreamKind::Opaque | StreamKind::Boxed => foreign_request_stream(&stream, errors),
            }
        }
    }
    for stream in method.requests.iter().flat_map(|requests| streams(&requests.item)) {
        nested_request_stream(&stream, errors);
    }
}

/// Rejects `idempotent` for a stream of requests. A retry would need all requests again, but the stream has already
/// yielded some of them.
fn idempotent_stream(method: &Method, errors: &mut Errors) {
    if let (Some(option), Some(_)) = (&method.options.idempotent, &method.requests) {
        let message = "a call with a stream of requests cannot be retried: remove `idempotent`, or use a `Vec` \
             instead of the stream";
        errors.at(option, message);
    }
}

fn two_request_streams(ty: &Type, errors: &mut Errors) {
    let message =
        "a method can have only one stream of requests: use one `Streaming<T>`, where `T` is an enum of both types";
    errors.at(ty, message);
}

fn request_stream_not_last(ty: &Type, errors: &mut Errors) {
    let message = "the stream of requests must be the last argument: move it to the end";
    errors.at(ty, message);
}

fn nested_request_stream(stream: &Stream, errors: &mut Errors) {
    let written = to_source(&stream.tokens);
    let message =
        format!("`Streaming` cannot be nested in another type: write `requests: {written}` as the last argument");
    errors.at(&stream.tokens, message);
}

fn foreign_request_stream(stream: &Stream, errors: &mut Errors) {
    let item = stream.item.as_ref().map_or_else(|| "T".to_owned(), to_source);
    let message = format!(
        "a stream of requests must have rpcnet's type: write `Streaming<{item}>`; clients can still pass any stream"
    );
    errors.at(&stream.tokens, message);
}
