//! The contract of the browser client, the director and the workers. `cargo test` keeps `schema.lock` up to date, and
//! `run` generates TypeScript and Python from it.

use bytes::Bytes;
use rpcnet::{HandlerError, prelude::*};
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
    async fn answer(&self, prompt: String, start: u32) -> impl Stream<Item = Token>;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) author: String,
    pub(crate) text: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Person {
    pub(crate) name: String,
    pub(crate) tabs: u32,
}

/// The director's own service. No method takes the caller's name, which belongs to the connection.
#[rpcnet::service(lock = "schema.lock")]
pub(crate) trait Room {
    /// Returns the people who are connected.
    #[rpc(idempotent)]
    async fn people(&self) -> Result<Vec<Person>, HandlerError>;
    async fn post(&self, text: String) -> Result<(), HandlerError>;
    /// Returns all past and future messages, starting at the position `start`.
    #[rpc(resume = start)]
    async fn messages(&self, start: u32) -> impl Stream<Item = Message>;
    /// Reads a file without storing it. Returns the number of bytes that have arrived, after each chunk.
    async fn upload(&self, chunks: Streaming<Bytes>) -> impl Stream<Item = Result<u64, HandlerError>>;
    /// Notifies all tabs of one person, and returns how many have answered.
    async fn wave(&self, to: String) -> Result<u32, HandlerError>;
}

/// The service of each tab.
#[rpcnet::service(lock = "schema.lock")]
pub(crate) trait Tab {
    async fn notify(&self, text: String);
}
