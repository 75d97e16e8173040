//! The contract of the callers, the director and the workers.

use rpcnet::{Tensor, prelude::*};

/// Turns texts into vectors, which are close to each other if the texts have similar meanings.
#[rpcnet::service]
pub(crate) trait Embedder {
    /// Returns the vector of a text.
    #[rpc(idempotent)]
    async fn embed(&self, text: String) -> Tensor<f32>;

    /// Returns the vector of each line of a document.
    async fn embed_lines(&self, document: String) -> impl Stream<Item = Tensor<f32>>;
}
