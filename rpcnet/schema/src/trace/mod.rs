//! Creates descriptions from types, which only need to implement serde's traits. Not part of the public API.
//!
//! `probe` runs a type's `Deserialize` implementation and observes which kinds of values it requests. `walk` does so
//! for all parts of a type, and `table` collects the results.
//!
//! That traced description is completed on demand (`outline`): `derived` adds what the types' JSON Schemas contain, and
//! `observed` adds and checks what their `Serialize` implementations write. `loss` judges the parts that do not arrive.

mod access;
#[cfg(feature = "schemars")]
mod derived;
mod integers;
mod loss;
mod observed;
mod outline;
mod probe;
mod sample;
mod source;
mod table;
#[cfg(test)]
mod tests;
mod walk;

#[cfg(feature = "schemars")]
pub use derived::JsonSchemaOf;
pub use loss::Hiding;
pub use observed::{Given, RoundTrip, WriteError, Written};
pub use outline::{Completed, Outline};
pub use table::TypeTable;
