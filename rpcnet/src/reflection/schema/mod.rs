//! Describes services and their types, which only need to implement serde's `Deserialize`.
//!
//! `probe` runs a type's `Deserialize` implementation and observes which kinds of values it requests. `types` collects
//! the results, `description` defines the resulting description, and `display` formats it.

mod access;
mod compatibility;
mod description;
mod display;
mod encoded;
mod names;
mod parts;
mod probe;
mod reduced;
mod sample;
mod subset;
#[cfg(test)]
mod tests;
mod types;
mod warnings;

pub(crate) use compatibility::{Difference, Effect};
pub use description::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, Variant,
};
pub(crate) use types::TypeTable;

/// The name of the reflection service.
pub(crate) const REFLECTION_SERVICE: &str = "rpcnet.Reflection";
