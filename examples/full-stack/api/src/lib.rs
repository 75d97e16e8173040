//! The contract of a message board. The server and the browser client both depend on this crate.

use rpcnet::{ClassifiedError, ErrorClass, prelude::*};
use serde::{Deserialize, Serialize};

/// The maximum length of a note in characters.
pub const NOTE_LENGTH_MAX: usize = 200;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Note {
    pub id: u64,
    pub author: String,
    pub text: String,
}

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub enum PostError {
    #[error("the note is empty")]
    Empty,
    #[error("the note is {excess} characters too long")]
    TooLong { excess: usize },
    #[error("the note was not saved")]
    NotSaved,
    #[error("the stream of notes was interrupted")]
    Interrupted,
}

impl ClassifiedError for PostError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::Empty | Self::TooLong { .. } | Self::Interrupted => ErrorClass::Invalid,
            Self::NotSaved => ErrorClass::Internal,
        }
    }
}

#[rpcnet::service]
pub trait Board {
    /// Adds a note of the user.
    async fn post(&self, text: String) -> Result<Note, PostError>;

    /// Adds several notes, and returns their number.
    async fn post_all(&self, texts: Streaming<String>) -> Result<u32, PostError>;

    /// Streams all notes, and then the new ones. After a lost connection, it continues behind the last one.
    #[rpc(resume = after, cursor = id)]
    async fn follow(&self, after: Option<u64>) -> impl Stream<Item = Note>;

    /// Returns, for each draft, how many notes already contain its text.
    async fn count_matches(&self, drafts: Streaming<String>) -> impl Stream<Item = u32>;
}
