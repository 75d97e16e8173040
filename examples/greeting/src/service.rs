//! The service definition: a trait, from which the client and the server are generated.

use std::time::Duration;

use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

/// A request for a greeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GreetRequest {
    /// The name of the person to greet.
    pub name: String,
}

/// A greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GreetResponse {
    /// The text of the greeting.
    pub message: String,
}

/// The reason why a greeting failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GreetingError {
    /// The name is empty.
    EmptyName,
    /// The name contains invalid characters.
    InvalidInput(String),
}

impl ClassifiedError for GreetingError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::EmptyName | Self::InvalidInput(_) => ErrorClass::Invalid,
        }
    }
}

/// Greets people.
#[rpcnet::service]
pub trait Greeting {
    /// Greets one person.
    #[rpc(idempotent)]
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError>;

    /// Greets one person after a delay.
    #[rpc(timeout = "5s")]
    async fn greet_later(&self, request: GreetRequest, after: Duration) -> Result<GreetResponse, GreetingError>;
}
