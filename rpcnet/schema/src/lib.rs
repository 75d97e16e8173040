//! Descriptions of rpcnet services. Applications use them through `rpcnet::reflection`.
//!
//! A [`ServiceDescription`] lists the methods of a service and the types that they use. Lock files store it, clients in
//! other languages are generated from it, and two versions of it are
//! [compared](ServiceDescription::breaking_changes) to find changes that break clients.
//!
//! This crate does no IO. Tools that work with values of described types use [`Value`] and [`walk`].

mod compatibility;
mod description;
mod details;
mod display;
mod encoded;
mod lookup;
mod names;
mod overlap;
mod parts;
mod reduced;
mod subset;
mod tensors;
mod texts;
#[doc(hidden)]
pub mod trace;
mod value;
pub mod walk;
mod warnings;

#[doc(hidden)]
pub use compatibility::{Changes, Difference, Effect, Revision};
pub use description::{
    Definitions, EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription,
    Type, TypeDefinition, Variant,
};
pub use details::TypeDetails;
pub use lookup::Native;
pub use value::Value;
