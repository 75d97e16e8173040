//! Rules for the stream of responses, such as `impl Stream<Item = T>`.

use quote::ToTokens;
use syn::{Lifetime, Type};

use super::to_source;
use super::types::{Stream, StreamKind, streams};
use crate::borrowed;
use crate::errors::Errors;
use crate::model::{Method, Output, Responses, StreamForm};
use crate::names::mentions;
use crate::returned::Returned;
use crate::sent_error::SentError;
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
        Output::Stream(responses) => {
            stream_borrows_argument(method, responses, errors);
            if !matches!(method.sent_error, SentError::Named(_)) {
                stream_error_differs(responses, errors);
            }
        }
    }
}

fn returned_streaming(output: &Type, stream: &Stream, errors: &mut Errors) {
    let written = written(output, stream);
    let message = format!("`Streaming` is only for requests: write `{written}` for a stream of responses");
    errors.at(&stream.tokens, message);
}

fn boxed_stream(output: &Type, stream: &Stream, errors: &mut Errors) {
    if syn::parse2(stream.tokens.clone()).is_ok_and(|ty| crate::stream::returned(&ty).is_some()) {
        return nested_response_stream(output, stream, errors);
    }
    let item = stream.item.as_ref().map_or_else(|| "T".to_owned(), to_source);
    let message = format!(
        "this stream may not be pinned and `Send`: write `BoxStream<'_, {item}>` with its lifetime, or \
         `#[rpc(stream)]` for an alias of it"
    );
    errors.at(&stream.tokens, message);
}

/// Rejects a stream that may borrow an argument, which the server lends only until the method has returned.
fn stream_borrows_argument(method: &Method, responses: &Responses, errors: &mut Errors) {
    let generics = &method.original.sig.generics;
    let has = |ty: &Type, name: &Lifetime| mentions(&ty.to_token_stream(), &name.ident);
    let shares_lifetime = |ty: &Type| {
        generics.lifetimes().any(|name| has(ty, &name.lifetime) && has(&responses.original, &name.lifetime))
    };
    let mut lent = method.arguments.iter().map(|argument| &*argument.original.ty).filter(|ty| borrowed::depth(ty) > 0);
    if let Some(ty) = lent.find(|ty| responses.form == StreamForm::Opaque || shares_lifetime(ty)) {
        let message = format!(
            "the returned stream would borrow this argument: take it by value, or return `BoxStream<'static, {}>`",
            to_source(&responses.item)
        );
        errors.at(ty, message);
    }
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
