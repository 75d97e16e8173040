//! The contract of the page, the director and the workers. `cargo test` keeps `schema.lock` up to date, and `run`
//! generates TypeScript and Python from it.

use rpcnet::prelude::*;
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
