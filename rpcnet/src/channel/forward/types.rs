//! The director's types for a method. Both ends may have other ones, so they do not replace a message without need.
//!
//! A worker in another language knows neither the validation of Rust's types, nor the fields that they hide. So the
//! types check each request, and rewrite the results in which they may hide something.

use bytes::Bytes;

use super::failure;
use crate::{
    Method, MethodResult, Reply, RpcError,
    call::{ArgumentsOf, CalledSchema, OutputOf, Signature, WireOutcome},
    wire::{
        self, Arguments, Body, DecodeItem, Encoding, Payload, ReceivedLists, ResponseLimits, SentArguments, SentLists,
        ValueMemory,
    },
};

/// A method, with the functions that read its messages.
#[derive(Clone, Copy)]
pub(super) struct MethodTypes {
    pub(super) method: &'static Method,
    pub(super) schema: CalledSchema,
    pub(super) arguments: AcceptArguments,
    /// Returns the reply that the director's type makes of a worker's error, and records that as the call's cause.
    pub(super) error: fn(&[u8], ResponseLimits, Encoding) -> Option<Reply>,
    /// Whether a worker's values and items must pass through the director's type.
    pub(super) rewrites_values: bool,
    /// Whether its errors must do so.
    pub(super) rewrites_errors: bool,
    /// Returns the reply that the director's type makes of a worker's value.
    pub(super) value: fn(&[u8], ResponseLimits, Encoding) -> Reply,
    pub(super) item: RewriteItem,
    /// Converts a worker's value or item to JSON.
    #[cfg(feature = "json")]
    pub(super) json_value: fn(&[u8], ResponseLimits) -> Reply,
}

/// Appends the item that the director's type makes of a worker's item without rows.
pub(super) type RewriteItem = fn(&[u8], ResponseLimits, Encoding, &mut SentLists, &mut Vec<u8>) -> Result<(), Reply>;

/// Checks the arguments of a call. Returns them as MessagePack if they are JSON.
type AcceptArguments = fn(&Method, &Body, Encoding, &ValueMemory<'_>) -> Result<Option<Bytes>, RpcError>;

/// Takes the encoding of a caller. Returns the function that checks an item of its stream, and converts JSON.
pub(super) type AcceptItems = fn(Encoding) -> DecodeItem<Bytes>;

impl MethodTypes {
    pub(super) fn of<S: Signature<METHOD>, const METHOD: usize>() -> Self {
        S::register_errors();
        let schema = CalledSchema::of::<S>();
        // Types that could not be checked may hide anything.
        let (rewrites_values, rewrites_errors) = schema.hiding(S::DESCRIPTOR.id()).unwrap_or((true, true));
        Self {
            method: S::DESCRIPTOR,
            schema,
            arguments: arguments::<ArgumentsOf<S, METHOD>>,
            error: error::<OutputOf<S, METHOD>>,
            rewrites_values,
            rewrites_errors: rewrites_errors && !OutputOf::<S, METHOD>::is_infallible(),
            value: value::<OutputOf<S, METHOD>>,
            item: item::<OutputOf<S, METHOD>>,
            #[cfg(feature = "json")]
            json_value: super::json::value::<OutputOf<S, METHOD>>,
        }
    }
}

fn arguments<A: Arguments>(
    method: &Method,
    message: &Body,
    encoding: Encoding,
    memory: &ValueMemory<'_>,
) -> Result<Option<Bytes>, RpcError> {
    let names = method.arguments();
    match (encoding, unless_newer(A::decode(names, message, encoding, memory))?) {
        (Encoding::MessagePack | Encoding::Rows, _) => Ok(None),
        #[cfg(feature = "json")]
        (Encoding::Json, typed) => {
            let encode = typed.as_ref().map(|typed| |out: &mut _| typed.encode(names, Encoding::MessagePack, out));
            super::json::request(&message.clone().into_bytes(), encode, memory).map(Some)
        }
    }
}

/// See [`AcceptItems`].
pub(super) fn items<T: Payload>(encoding: Encoding) -> DecodeItem<Bytes> {
    match encoding {
        Encoding::MessagePack | Encoding::Rows => |message, lists, memory| {
            unless_newer(wire::item_decoder::<T>(Encoding::Rows)(message, lists, memory)).map(|_| message.clone())
        },
        #[cfg(feature = "json")]
        Encoding::Json => super::json::item::<T>,
    }
}

/// Returns `None` in place of an error about a name that a newer type may have. The worker then decides.
pub(super) fn unless_newer<T>(decoded: Result<T, RpcError>) -> Result<Option<T>, RpcError> {
    decoded.map(Some).or_else(|error| if is_about_unknown_name(&error) { Ok(None) } else { Err(error) })
}

/// serde's errors differ in nothing but their text. That of an untagged enum is not listed, because it is the same for
/// a newer variant and for a failed validation.
fn is_about_unknown_name(error: &RpcError) -> bool {
    const TEXTS: [&str; 3] = [": unknown variant `", ": unknown field `", ": the value of the argument `"];
    let text = error.to_string();
    error.invalid_argument().is_none() && TEXTS.iter().any(|part| text.contains(part))
}

fn value<R: WireOutcome>(message: &[u8], limits: ResponseLimits, encoding: Encoding) -> Reply {
    decoded::<R>(message, limits).map_or_else(|failure| failure, |value| value.into_reply(encoding))
}

fn item<R: WireOutcome>(
    message: &[u8],
    limits: ResponseLimits,
    encoding: Encoding,
    lists: &mut SentLists,
    out: &mut Vec<u8>,
) -> Result<(), Reply> {
    R::item_encoder::<R>(encoding)(decoded::<R>(message, limits)?, lists, out)
}

fn decoded<R: WireOutcome>(message: &[u8], limits: ResponseLimits) -> Result<R, Reply> {
    let value = R::decode_value(message.into(), &mut ReceivedLists::default(), limits);
    value.map(R::from_value).map_err(|error| failure::not_rewritten(&error))
}

fn error<R: WireOutcome>(body: &[u8], limits: ResponseLimits, encoding: Encoding) -> Option<Reply> {
    let error = R::decode_error(body, limits).ok()?;
    Some(R::error_reply(error, encoding))
}

/// Takes the arguments and an item of a resumable stream. Returns the arguments with which a typed client would
/// continue. The messages have no rows.
pub(super) type Advance = Box<dyn Fn(&[u8], &[u8], ResponseLimits) -> Option<Vec<u8>> + Send>;

/// Wraps the function of a typed client.
pub(super) fn advance<S: Signature<METHOD> + 'static, const METHOD: usize>(
    advance: fn(&mut ArgumentsOf<S, METHOD>, &<OutputOf<S, METHOD> as MethodResult>::Ok) -> bool,
) -> Advance {
    Box::new(move |arguments, item, limits| {
        let (names, encoding) = (S::DESCRIPTOR.arguments(), Encoding::MessagePack);
        let (message, memory) = (Body::from(arguments.to_vec()), ValueMemory::unlimited());
        let mut arguments = ArgumentsOf::<S, METHOD>::decode(names, &message, encoding, &memory).ok()?;
        let item = OutputOf::<S, METHOD>::decode_value(item.into(), &mut ReceivedLists::default(), limits).ok()?;
        let mut next = Vec::new();
        advance(&mut arguments, &item).then_some(())?;
        arguments.encode(names, encoding, &mut next).ok()?;
        Some(next)
    })
}
