//! The contract of the page, the director and the workers. `cargo test` keeps `schema.lock` up to date, and `run`
//! generates TypeScript and Python from it.

use bytes::Bytes;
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
    async fn people(&self) -> Result<Vec<Person>, String>;
    async fn post(&self, text: String) -> Result<(), String>;
    /// Returns all past and future messages, starting at the position `start`.
    #[rpc(resume = start)]
    async fn messages(&self, start: u32) -> Result<impl Stream<Item = Result<Message, String>>, String>;
    /// Reads a file without storing it. Returns the number of bytes that have arrived, after each chunk.
    async fn upload(&self, chunks: Streaming<Bytes>) -> Result<impl Stream<Item = Result<u64, String>>, String>;
    /// Notifies all tabs of one person, and returns how many have answered.
    async fn wave(&self, to: String) -> Result<u32, String>;
}

/// The service of each tab.
#[rpcnet::service(lock = "schema.lock")]
pub(crate) trait Tab {
    async fn notify(&self, text: String) -> Result<(), String>;
}
