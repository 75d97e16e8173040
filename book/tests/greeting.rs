use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

/// A request for a greeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GreetRequest {
    pub name: String,
}

/// A greeting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GreetResponse {
    pub message: String,
}

/// The error of a greeting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GreetingError {
    EmptyName,
}

/// Tells metrics and alerts which errors are the caller's fault.
impl ClassifiedError for GreetingError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::EmptyName => ErrorClass::Invalid,
        }
    }
}

/// Greets people.
#[rpcnet::service]
pub trait Greeting {
    /// Greets one person.
    #[rpc(idempotent, timeout = "2s")]
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError>;
}
