//! The contract of the operator, the replicas and the agents.

use bytes::Bytes;
use rpcnet::{HandlerError, prelude::*};

/// The name in the certificate of each replica.
pub const CONTROL: &str = "control";
/// The name in the certificate of the operator.
pub const OPERATOR: &str = "operator";

/// The service of each agent. The replicas forward a call to the agent that the argument `agent` names.
#[rpcnet::service(allow("operator", "control"))]
pub trait Agent {
    /// Runs a command, and returns the output.
    async fn run(&self, agent: String, command: String) -> Result<String, HandlerError>;

    /// Connects to a TCP port on the agent's machine.
    async fn tunnel(
        &self,
        agent: String,
        port: u16,
        input: Streaming<Bytes>,
    ) -> impl Stream<Item = Result<Bytes, HandlerError>>;
}

/// The service of each replica.
#[rpcnet::service]
pub trait Control {
    /// Returns a token with which the agent `name` can enrol once.
    #[rpc(allow = "operator")]
    async fn invite(&self, name: String) -> Result<String, HandlerError>;

    /// Exchanges a token for a certificate. The key and the certificate are PEM text.
    async fn enrol(&self, token: String, public_key: String) -> Result<String, HandlerError>;

    /// Reports an event of the calling agent.
    async fn report(&self, event: String);

    /// Returns the names of the agents of all replicas.
    #[rpc(idempotent, allow = "operator")]
    async fn list(&self) -> Vec<String>;

    /// Disconnects an agent, and refuses it from then on.
    #[rpc(idempotent, allow = "operator")]
    async fn revoke(&self, name: String) -> Result<(), HandlerError>;
}
