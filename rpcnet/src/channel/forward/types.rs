//! The director's types for a method. Both ends may have other ones, so they never replace a message.
//!
//! They do check each request, because a worker in another language does not know the validation of Rust's types.

use bytes::Bytes;

use crate::{
    Method, MethodResult, Reply, RpcError,
    call::{ArgumentsOf, CalledSchema, OutputOf, Signature, WireOutcome},
    wire::{
        self, Arguments, Body, DecodeItem, Encoding, Payload, ReceivedLists, ResponseLimits, SentArguments, ValueMemory,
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
    /// Converts a worker's value or item to JSON.
    #[cfg(feature = "json")]
    pub(super) json_value: fn(&[u8], ResponseLimits) -> Reply,
}

/// Checks the arguments of a call. Returns them as MessagePack if they are JSON.
type AcceptArguments = fn(&Method, &Body, Encoding, &ValueMemory<'_>) -> Result<Option<Bytes>, RpcError>;

/// Takes the encoding of a caller. Returns the function that checks an item of its stream, and converts JSON.
pub(super) type AcceptItems = fn(Encoding) -> DecodeItem<Bytes>;

impl MethodTypes {
    pub(super) fn of<S: Signature<METHOD>, const METHOD: usize>() -> Self {
        S::register_errors();
        Self {
            method: S::DESCRIPTOR,
            schema: CalledSchema::of::<S>(),
            arguments: arguments::<ArgumentsOf<S, METHOD>>,
            error: error::<OutputOf<S, METHOD>>,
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

/// serde's errors differ in nothing but their text.
fn is_about_unknown_name(error: &RpcError) -> bool {
    const TEXTS: [&str; 4] = [
        ": unknown variant `",
        ": unknown field `",
        ": data did not match any variant",
        ": the value of the argument `",
    ];
    let text = error.to_string();
    error.invalid_argument().is_none() && TEXTS.iter().any(|part| text.contains(part))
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
