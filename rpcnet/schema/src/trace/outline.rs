//! The traced description of a service, and the means to complete it.

use std::panic;

#[cfg(feature = "schemars")]
use super::derived::{self, JsonSchemaOf};
use super::{
    loss::{self, Hiding, LossKind, Owner},
    observed::{self, RoundTrip},
};
use crate::ServiceDescription;

/// The traced description of a service, and the means to complete it.
pub struct Outline {
    /// The result of tracing `Deserialize`. It is the same with and without `JsonSchema`, and takes less time to create
    /// than the complete description.
    pub traced: ServiceDescription,
    /// An entry for each [root](ServiceDescription::roots).
    pub round_trips: Vec<RoundTrip>,
    /// An entry for each [root](ServiceDescription::roots), or none at all.
    #[cfg(feature = "schemars")]
    pub json_schemas: Vec<Option<JsonSchemaOf>>,
    /// The fields of the service's option `accept_loss`.
    pub accepted_losses: Vec<&'static str>,
    /// Whether a client can take the place of a local implementation of the trait.
    pub is_implemented: bool,
}

/// The result of completing an [`Outline`].
pub struct Completed {
    /// The complete description. It lists no loss that the service accepts.
    pub description: ServiceDescription,
    /// A sentence for each loss with which the service must not be served.
    pub refusals: Vec<String>,
    /// An entry for each method, which also considers the accepted losses. Empty if the types could not be checked.
    pub hiding: Vec<Hiding>,
}

impl Outline {
    /// Starts the outline of a service.
    pub fn new(name: &str, documentation: &str) -> Self {
        Self {
            traced: ServiceDescription::new(name, documentation),
            round_trips: Vec::new(),
            #[cfg(feature = "schemars")]
            json_schemas: Vec::new(),
            accepted_losses: Vec::new(),
            is_implemented: false,
        }
    }

    /// Returns the complete description, or the traced one if a type's `JsonSchema` implementation panics.
    pub fn complete(&self) -> Completed {
        let complete = || {
            let mut service = self.traced.clone();
            #[cfg(feature = "schemars")]
            derived::complete(&mut service, &self.json_schemas);
            let mut losses = observed::complete(&mut service, &self.traced, &self.round_trips);
            let hiding = loss::hiding(&service, &losses);
            losses.retain(|loss| !self.accepted_losses.contains(&loss.part.as_str()));
            let refusals = loss::refusals(&service, &losses, self.is_implemented);
            // A mask that is not refused hides a text from responses, which is its purpose.
            for loss in losses.into_iter().filter(|loss| loss.kind != LossKind::Masked) {
                if let Owner::Type(name) = loss.owner {
                    service.type_details.entry(name).or_default().losses.push(loss.sentence);
                }
            }
            Completed { description: service, refusals, hiding }
        };
        panic::catch_unwind(complete).unwrap_or_else(|_| Completed {
            description: self.traced.clone(),
            refusals: Vec::new(),
            hiding: Vec::new(),
        })
    }
}
