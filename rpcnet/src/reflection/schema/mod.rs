//! Describes services and their types, which only need to implement serde's `Deserialize`.
//!
//! `probe` runs a type's `Deserialize` implementation and observes which kinds of values it requests. `types` collects
//! the results, `description` defines the resulting description, and `display` formats it.
//!
//! That traced description is completed on demand (`outline`): `derived` adds what the types' JSON Schemas contain, and
//! `observed` what their `Serialize` implementations write.

mod access;
mod compatibility;
#[cfg(feature = "schemars")]
pub(crate) mod derived;
mod description;
mod display;
mod encoded;
mod names;
mod observed;
mod outline;
mod parts;
mod probe;
mod reduced;
mod sample;
mod subset;
#[cfg(test)]
mod tests;
mod texts;
mod types;
mod warnings;

pub(crate) use compatibility::{Difference, Effect};
pub use description::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, Variant,
};
pub(crate) use observed::{RoundTrip, round_trip};
pub(crate) use outline::Outline;
pub(crate) use types::TypeTable;

/// The name of the reflection service.
pub(crate) const REFLECTION_SERVICE: &str = "rpcnet.Reflection";
