//! The contract of the page, the director and the workers. `cargo test` keeps `schema.lock` up to date, and `run`
//! generates TypeScript and Python from it.

use rpcnet::prelude::*;
use rpcnet_cluster::ClusterChannel;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Token {
    text: String,
    /// The name of the worker that has produced the token.
    worker: String,
}

#[rpcnet::service(lock = "schema.lock")]
pub(crate) trait Chat {
    /// Returns the tokens of the answer, starting at the position `start`.
    #[rpc(resume = start)]
    async fn answer(&self, prompt: String, start: u32) -> Result<impl Stream<Item = Result<Token, String>>, String>;
}

/// Passes calls on to the workers. If one stops, the stream continues on another.
pub(crate) struct Relay(pub(crate) ChatClient<ClusterChannel>);

impl Chat for Relay {
    async fn answer(&self, prompt: String, start: u32) -> Result<impl Stream<Item = Result<Token, String>>, String> {
        let tokens = self.0.answer(prompt, start).await.map_err(|error| error.to_string())?;
        Ok(tokens.map(|token| token.map_err(|error| error.to_string())))
    }
}
