//! Passes chosen entries of a request's metadata on to the handler's own calls.

use super::{Call, Interceptor, Next, Success};
use crate::RpcError;

/// A server's interceptor that lets the calls of handlers inherit the listed entries of their request's metadata.
///
/// Without it, these calls inherit only the trace context, the baggage and the priority, whatever the caller has
/// [marked](crate::Metadata::insert_propagated). The caller chooses the values, so list a name such as `tenant` only if
/// you trust all callers, or check its value first. A director passes the listed entries to its workers.
///
/// ```
/// # fn example(config: rpcnet::ServerConfig) {
/// use rpcnet::{Server, interceptors::PropagateMetadata};
///
/// let builder = Server::builder(config).interceptor(PropagateMetadata::new(["request-id"]));
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct PropagateMetadata {
    names: Vec<String>,
}

impl PropagateMetadata {
    /// Creates an interceptor for the entries with these names. The caller need not mark them.
    pub fn new(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { names: names.into_iter().map(Into::into).collect() }
    }
}

impl Interceptor for PropagateMetadata {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        for name in &self.names {
            if let Some(value) = call.metadata().get(name).cloned() {
                call.metadata_mut().insert_propagated(name, value)?;
            }
        }
        next.run(call).await
    }
}
