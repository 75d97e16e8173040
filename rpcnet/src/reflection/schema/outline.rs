//! The traced description of a service, and the means to complete it.

use std::panic;

#[cfg(feature = "schemars")]
use super::derived::{self, detect::JsonSchemaOf};
use super::{
    description::ServiceDescription,
    observed::{self, RoundTrip},
};

/// The traced description of a service, and the means to complete it.
pub struct Outline {
    /// The result of tracing `Deserialize`. Peers compare this description, which is the same with and without
    /// `JsonSchema`, and takes less time to create.
    pub(crate) traced: ServiceDescription,
    /// An entry for each [root](ServiceDescription::roots).
    pub(crate) round_trips: Vec<RoundTrip>,
    /// An entry for each [root](ServiceDescription::roots).
    #[cfg(feature = "schemars")]
    pub(crate) json_schemas: Vec<Option<JsonSchemaOf>>,
}

impl Outline {
    pub(crate) fn new(traced: ServiceDescription) -> Self {
        Self {
            traced,
            round_trips: Vec::new(),
            #[cfg(feature = "schemars")]
            json_schemas: Vec::new(),
        }
    }

    /// Returns the complete description, or the traced one if a type's `JsonSchema` implementation panics.
    pub(crate) fn complete(&self) -> ServiceDescription {
        let complete = || {
            let mut service = self.traced.clone();
            #[cfg(feature = "schemars")]
            derived::complete(&mut service, &self.json_schemas);
            observed::complete(&mut service, &self.traced, &self.round_trips);
            service
        };
        panic::catch_unwind(complete).unwrap_or_else(|_| self.traced.clone())
    }
}
