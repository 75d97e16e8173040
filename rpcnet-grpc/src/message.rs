//! Encodes and decodes Protobuf messages outside of a call.

use std::{fmt::Display, sync::OnceLock};

use rpcnet::__internal::encoding::{decode_message, encode_message};
use rpcnet_protobuf::{BoundMessage, bind_message};
use serde::{Serialize, de::DeserializeOwned};

use crate::{Proto, ProtoError};

/// A type that stands for a Protobuf message. `rpcnet import` implements it with [`impl_message!`](crate::impl_message).
///
/// Messages are converted as in the gateway. So unknown fields are skipped, and a message that sets an
/// [excluded](Proto::exclude) field is refused. Up to 128 messages may be inside each other.
///
/// ```
/// use rpcnet_grpc::{Message, Proto};
///
/// #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
/// struct Order {
///     id: u64,
/// }
///
/// rpcnet_grpc::impl_message!(Order, "shop.Order", || {
///     Proto::parse(r#"syntax = "proto3"; package shop; message Order { uint64 id = 1; }"#)
/// });
///
/// let bytes = Order { id: 7 }.encode_to_vec()?;
/// assert_eq!(bytes, [8, 7]);
/// assert_eq!(Order::decode(&bytes)?, Order { id: 7 });
/// # Ok::<(), rpcnet_grpc::MessageError>(())
/// ```
pub trait Message: Serialize + DeserializeOwned {
    /// The name of the message with its package, such as `shop.v1.Order`.
    const FULL_NAME: &'static str;

    #[doc(hidden)]
    fn binding() -> &'static Binding;

    /// Returns the URL that names the type in an `Any`.
    fn type_url() -> String {
        format!("type.googleapis.com/{}", Self::FULL_NAME)
    }

    /// Returns the message in Protobuf's wire format.
    ///
    /// # Errors
    ///
    /// Fails if the value is nested too deeply, or if the type does not match the `.proto` file.
    fn encode_to_vec(&self) -> Result<Vec<u8>, MessageError> {
        let failed = |cause: &dyn Display| MessageError::new("encode", Self::FULL_NAME, cause);
        let message = Self::binding().get::<Self>().map_err(|error| failed(error))?;
        let value = encode_message(self).map_err(|error| failed(&error))?;
        message.encode(&value).map_err(|error| failed(&error))
    }

    /// Reads a message in Protobuf's wire format.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are no such message, or if the type does not match the `.proto` file.
    fn decode(bytes: impl AsRef<[u8]>) -> Result<Self, MessageError> {
        let failed = |cause: &dyn Display| MessageError::new("decode", Self::FULL_NAME, cause);
        let message = Self::binding().get::<Self>().map_err(|error| failed(error))?;
        let value = message.decode(bytes.as_ref()).map_err(|error| failed(&error))?;
        decode_message(&value).map_err(|error| failed(&error))
    }

    /// Reads the two fields of an `Any`. An imported `Any` has the method `to_msg` for this.
    ///
    /// # Errors
    ///
    /// Fails if `type_url` names another type, and like [`decode`](Self::decode).
    fn unpack(type_url: &str, value: &[u8]) -> Result<Self, MessageError> {
        if !names::<Self>(type_url) {
            let cause = "the `Any` contains another type: compare its `type_url` first";
            return Err(MessageError::new("unpack", Self::FULL_NAME, &cause));
        }
        Self::decode(value)
    }
}

/// Returns whether the URL of an `Any` stands for `M`. Its host does not matter.
pub(crate) fn names<M: Message>(type_url: &str) -> bool {
    type_url.rsplit('/').next() == Some(M::FULL_NAME)
}

/// Implements [`Message`] for a type. The other arguments are the full name of its message, and a function that returns
/// the files, such as the imported `proto`.
///
/// The type is matched with the message at its first conversion.
#[macro_export]
macro_rules! impl_message {
    ($Type:ty, $full_name:expr, $proto:expr $(,)?) => {
        impl $crate::Message for $Type {
            const FULL_NAME: &'static ::core::primitive::str = $full_name;

            fn binding() -> &'static $crate::Binding {
                static BINDING: $crate::Binding = $crate::Binding::new($proto);
                &BINDING
            }
        }
    };
}

/// The conversions of one type.
#[doc(hidden)]
#[derive(Debug)]
pub struct Binding {
    proto: fn() -> Result<Proto, ProtoError>,
    bound: OnceLock<Result<BoundMessage, ProtoError>>,
}

impl Binding {
    pub const fn new(proto: fn() -> Result<Proto, ProtoError>) -> Self {
        Self { proto, bound: OnceLock::new() }
    }

    fn get<M: Message>(&self) -> Result<&BoundMessage, &ProtoError> {
        self.bound.get_or_init(|| bind_message::<M>(&(self.proto)()?, M::FULL_NAME)).as_ref()
    }
}

/// A [`Message`] cannot be encoded or decoded. The text names the message and the field.
///
/// In a handler, `?` turns this into an internal error. If the client has sent the bytes, return
/// [`Status::invalid_argument`](crate::Status::invalid_argument) instead.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct MessageError(String);

impl MessageError {
    pub(crate) fn new(action: &str, full_name: &str, cause: &dyn Display) -> Self {
        Self(format!("cannot {action} a `{full_name}`: {cause}"))
    }
}

/// Returns the files of the messages that are imported as standard types.
fn wrappers() -> Result<Proto, ProtoError> {
    Proto::parse(r#"syntax = "proto3"; import "google/protobuf/empty.proto"; import "google/protobuf/wrappers.proto";"#)
}

impl_message!((), "google.protobuf.Empty", wrappers);
impl_message!(bool, "google.protobuf.BoolValue", wrappers);
impl_message!(i32, "google.protobuf.Int32Value", wrappers);
impl_message!(i64, "google.protobuf.Int64Value", wrappers);
impl_message!(u32, "google.protobuf.UInt32Value", wrappers);
impl_message!(u64, "google.protobuf.UInt64Value", wrappers);
impl_message!(f32, "google.protobuf.FloatValue", wrappers);
impl_message!(f64, "google.protobuf.DoubleValue", wrappers);
impl_message!(String, "google.protobuf.StringValue", wrappers);
impl_message!(Vec<u8>, "google.protobuf.BytesValue", wrappers);
