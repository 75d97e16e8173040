//! The service of `a0e7e6cb/schema.lock`, as `rpcnet new` writes it. Never change it or its doc comments.

use serde::{Deserialize, Serialize};

/// A request for a greeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GreetRequest {
    name: String,
}

/// A greeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GreetResponse {
    message: String,
}

/// The error of a greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GreetingError {
    EmptyName,
}

/// Greets people.
#[rpcnet::service]
pub(crate) trait Greeting {
    /// Greets one person.
    #[rpc(idempotent, timeout = "2s")]
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError>;
}

pub(crate) struct Greeter;

impl Greeting for Greeter {
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError> {
        if request.name.is_empty() {
            Err(GreetingError::EmptyName)
        } else {
            Ok(GreetResponse { message: request.name })
        }
    }
}
