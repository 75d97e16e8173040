//! Rules for the stream of responses, `impl Stream<Item = T>`.

use quote::ToTokens;
use syn::Type;

use super::to_source;
use super::types::{Stream, StreamKind, streams};
use crate::errors::Errors;
use crate::model::{Method, Output, Responses};
use crate::returned::Returned;
use crate::stream::result_types;

pub(super) fn run(method: &Method, errors: &mut Errors) {
    match &method.output {
        Output::Value(output) => {
            for stream in streams(output) {
                match stream.kind {
                    StreamKind::Requests => returned_streaming(output, &stream, errors),
                    StreamKind::Boxed => boxed_stream(output, &stream, errors),
                    StreamKind::Opaque if stream.item.is_none() => stream_without_item(output, &stream, errors),
                    StreamKind::Opaque => nested_response_stream(output, &stream, errors),
                }
            }
        }
        Output::Stream(responses) if method.output.around_stream().map(Returned::of) == Some(Returned::Plain) => {
            for stream in streams(&responses.original) {
                nested_response_stream(&responses.original, &stream, errors);
            }
        }
        Output::Stream(responses) => stream_error_differs(responses, errors),
    }
}

fn returned_streaming(output: &Type, stream: &Stream, errors: &mut Errors) {
    let written = written(output, stream);
    let message = format!("`Streaming` is only for requests: write `{written}` for a stream of responses");
    errors.at(&stream.tokens, message);
}

fn boxed_stream(output: &Type, stream: &Stream, errors: &mut Errors) {
    let message = format!("a boxed stream is not needed: write `{}`", written(output, stream));
    errors.at(&stream.tokens, message);
}

fn stream_without_item(output: &Type, stream: &Stream, errors: &mut Errors) {
    let message = format!("the stream needs an item type: write `{}`", written(output, stream));
    errors.at(&stream.tokens, message);
}

fn nested_response_stream(output: &Type, stream: &Stream, errors: &mut Errors) {
    let written = match error(output) {
        Some(error) => format!("Result<{}, {}>", written(output, stream), to_source(error)),
        None => written(output, stream),
    };
    errors.at(&stream.tokens, format!("a stream cannot be nested in another type: write `-> {written}`"));
}

/// The method and its stream must have the same error type, so that callers handle only one. If a type alias hides the
/// error type, rustc reports the difference.
fn stream_error_differs(responses: &Responses, errors: &mut Errors) {
    let (Some(before), Some(after)) = (error(&responses.original), error(&responses.item)) else { return };
    if before.to_token_stream().to_string() != after.to_token_stream().to_string() {
        let message =
            format!("a method and its stream must have the same error type: write `{}` here", to_source(after));
        errors.at(before, message);
    }
}

/// Returns the `E` of `Result<T, E>`.
fn error(result: &Type) -> Option<&Type> {
    result_types(result).map(|(_, error)| error)
}

/// Returns the type that the user should write instead of `stream`, which is a part of the return type `output`.
fn written(output: &Type, stream: &Stream) -> String {
    let item = match (&stream.item, error(output)) {
        (Some(item), _) => to_source(item),
        (None, Some(error)) => format!("Result<T, {}>", to_source(error)),
        (None, None) => "T".to_owned(),
    };
    format!("impl Stream<Item = {item}>")
}
