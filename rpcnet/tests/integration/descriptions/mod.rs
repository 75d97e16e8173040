//! Tests the descriptions of types whose structure tracing `Deserialize` does not reveal.
#![expect(dead_code, reason = "the types are only described")]

#[cfg(feature = "schemars")]
mod checked;
#[cfg(feature = "schemars")]
mod derived;
#[cfg(feature = "schemars")]
mod doubts;
mod losses;
mod refusals;
#[cfg(feature = "schemars")]
mod tensors;
#[cfg(feature = "schemars")]
mod versions;
mod warnings;
mod written;

use rpcnet::reflection::ServiceDescription;

/// Returns the description of a service with a method that takes and returns `$Type`.
macro_rules! described {
    ($Type:ty) => {{
        #[rpcnet::service]
        trait Store {
            async fn swap(&self, value: $Type) -> Result<$Type, ()>;
        }
        struct Handler;
        impl Store for Handler {
            async fn swap(&self, value: $Type) -> Result<$Type, ()> {
                Ok(value)
            }
        }
        rpcnet::reflection::describe::<StoreServer<Handler>>()
    }};
}
use described;

/// Compares the definitions of a service with Rust code, regardless of white space and trailing commas.
#[track_caller]
fn check(service: &ServiceDescription, expected: &str) {
    let text = service.to_string();
    let (_, definitions) = text.split_once("\n}").expect("a trait");
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ").replace(", }", " }");
    assert_eq!(words(definitions), words(expected));
}
