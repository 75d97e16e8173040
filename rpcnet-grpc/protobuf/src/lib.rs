//! Protobuf for rpcnet services. Applications use it through `rpcnet-grpc` and `rpcnet gen proto`.
//!
//! [`generate()`] writes a `.proto` file for described services. [`bind()`] matches a generated or hand-written
//! [`Proto`] with such services by name. Each resulting [`BoundMethod`] converts its messages between Protobuf and
//! rpcnet's MessagePack. [`import()`] writes the traits and types for a file, and [`import_traits()`] only the traits.
//! `docs/PROTOBUF.md` specifies the mapping.

#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
#[path = "fuzzing/mod.rs"]
pub mod __fuzzing;
mod bind;
mod decode;
mod descriptors;
mod encode;
mod error;
mod generate;
mod import;
mod json_form;
mod json_text;
mod limits;
mod message;
mod method;
mod msgpack;
mod names;
mod plan;
mod proto;
mod resume;
mod rfc3339;
mod shape;
mod short_bytes;
mod sources;
mod time;
mod typed_error;
mod wire;

pub use bind::{bind, bind_message};
pub use error::{ProtoError, TranscodeError};
pub use generate::generate;
pub use import::{Imported, TypePaths, import, import_traits};
pub use message::BoundMessage;
pub use method::{BoundMethod, Format};
pub use proto::Proto;
pub use typed_error::TypedError;
