//! The service behind all entrances.
//!
//! Each method takes words, and answers each word with the function that the row has set. A method that returns a
//! stream answers the first word before it returns. So one row fits all kinds of call.

use std::sync::Arc;

use futures::{FutureExt, Stream, StreamExt, TryStreamExt, future::BoxFuture, stream, stream::BoxStream};
use parking_lot::Mutex;
use rpcnet::{
    ClassifiedError, ErrorClass, HandlerError, RpcError, Streaming,
    interceptors::{Call, Interceptor, Next, Success},
};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::log::Log;

#[rpcnet::service]
pub(crate) trait Words {
    #[rpc(timeout = "120s")]
    async fn unary(&self, words: Vec<String>) -> Result<Note, Fault>;
    #[rpc(timeout = "120s")]
    async fn download(&self, words: Vec<String>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault>;
    #[rpc(timeout = "120s", resume = from)]
    async fn resumable(&self, words: Vec<String>, from: u32) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault>;
    #[rpc(timeout = "120s")]
    async fn upload(&self, notes: Streaming<Note>) -> Result<Note, Fault>;
    #[rpc(timeout = "120s")]
    async fn chat(&self, notes: Streaming<Note>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault>;
    #[rpc(timeout = "100ms")]
    async fn brief(&self, words: Vec<String>) -> Result<Note, Fault>;
    #[rpc(no_cancel)]
    async fn persistent(&self, words: Vec<String>) -> Result<Note, Fault>;
    #[rpc(allow = "member.example")]
    async fn allowed(&self, words: Vec<String>) -> Result<Note, Fault>;
    #[rpc(allow = "other.example")]
    async fn forbidden(&self, words: Vec<String>) -> Result<Note, Fault>;
    #[rpc(allow = "other.example")]
    async fn secrets(&self, words: Vec<String>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault>;
    async fn validated(&self, words: Vec<Lowercase>) -> Result<Note, Fault>;
    async fn plain(&self, words: Vec<String>) -> Note;
    async fn series(&self, words: Vec<String>) -> impl Stream<Item = Note>;
    async fn careless(&self, words: Vec<String>) -> Result<Note, HandlerError>;
}

pub(crate) const PROTO: &str = r#"
syntax = "proto3";
service Words {
  rpc Unary(Note) returns (Note);
  rpc Download(Note) returns (stream Note);
  rpc Resumable(NoteAndPosition) returns (stream Note);
  rpc Upload(stream Note) returns (Note);
  rpc Chat(stream Note) returns (stream Note);
  rpc Brief(Note) returns (Note);
  rpc Persistent(Note) returns (Note);
  rpc Allowed(Note) returns (Note);
  rpc Forbidden(Note) returns (Note);
  rpc Secrets(Note) returns (stream Note);
  rpc Validated(Note) returns (Note);
  rpc Plain(Note) returns (Note);
  rpc Series(Note) returns (stream Note);
  rpc Careless(Note) returns (Note);
}
message Note { repeated string words = 1; }
message NoteAndPosition { repeated string words = 1; uint32 from = 2; }
message Fault { string message = 1; }
message HandlerError { ErrorClass class = 1; string message = 2; }
enum ErrorClass { UNSPECIFIED = 0; INVALID = 1; NOT_FOUND = 2; CONFLICT = 3; DENIED = 4; UNAVAILABLE = 5; INTERNAL = 6; }
"#;

/// The methods of [`Words`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Unary,
    Download,
    Resumable,
    Upload,
    Chat,
    Brief,
    Persistent,
    Allowed,
    Forbidden,
    Secrets,
    Validated,
    Plain,
    Series,
    Careless,
}

impl Method {
    /// One method for each kind of call.
    pub(crate) const KINDS: [Self; 5] = [Self::Unary, Self::Download, Self::Resumable, Self::Upload, Self::Chat];

    pub(crate) fn full_name(self) -> String {
        format!("Words.{}", format!("{self:?}").to_lowercase())
    }

    pub(crate) fn streams_requests(self) -> bool {
        matches!(self, Self::Upload | Self::Chat)
    }

    pub(crate) fn streams_responses(self) -> bool {
        matches!(self, Self::Download | Self::Resumable | Self::Chat | Self::Secrets | Self::Series)
    }
}

#[derive(Clone, Serialize, Deserialize, prost::Message)]
pub(crate) struct Note {
    #[prost(string, repeated, tag = "1")]
    pub(crate) words: Vec<String>,
}

/// A word that is validated when it is decoded.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Lowercase(pub(crate) String);

impl TryFrom<String> for Lowercase {
    type Error = &'static str;

    fn try_from(word: String) -> Result<Self, Self::Error> {
        if word == word.to_lowercase() { Ok(Self(word)) } else { Err("must be in lowercase") }
    }
}

/// The error of a handler. Its class is the one that its message names, or else `Invalid`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) message: String,
}

pub(crate) const CLASSES: [ErrorClass; 6] = [
    ErrorClass::Invalid,
    ErrorClass::NotFound,
    ErrorClass::Conflict,
    ErrorClass::Denied,
    ErrorClass::Unavailable,
    ErrorClass::Internal,
];

impl ClassifiedError for Fault {
    fn class(&self) -> ErrorClass {
        CLASSES.into_iter().find(|class| class.as_str() == self.message).unwrap_or(ErrorClass::Invalid)
    }
}

/// The word at which the handler waits: see [`Handler::hold`].
pub(crate) const HOLD: &str = "hold";

type Answer = Arc<dyn Fn(String) -> BoxFuture<'static, Result<String, Fault>> + Send + Sync>;
type Check = fn(&mut Call) -> Result<(), RpcError>;
type Items<T> = BoxStream<'static, Result<T, Fault>>;

/// The worker's handler and interceptor. By default, it admits each call and echoes each word.
#[derive(Clone, Default)]
pub(crate) struct Handler {
    answer: Arc<Mutex<Option<Answer>>>,
    check: Arc<Mutex<Option<Check>>>,
    /// The words that the handler has begun to answer.
    pub(crate) started: Log,
    /// The words whose answer has completed or was dropped.
    pub(crate) stopped: Log,
    /// The methods of the calls whose end the interceptor has seen.
    pub(crate) intercepted: Log,
}

impl Handler {
    /// Sets the function that answers a word.
    pub(crate) fn answer_with<F>(&self, answer: impl FnOnce(String) -> F + Clone + Send + Sync + 'static)
    where
        F: Future<Output = Result<String, Fault>> + Send + 'static,
    {
        *self.answer.lock() = Some(Arc::new(move |word| answer.clone()(word).boxed()));
    }

    /// Makes the answer to each [`HOLD`] wait for a permit of the returned semaphore. Other words are echoed at once.
    pub(crate) fn hold(&self) -> Arc<Semaphore> {
        let releases = Arc::new(Semaphore::new(0));
        let permits = Arc::clone(&releases);
        self.answer_with(|word| async move {
            if word == HOLD {
                permits.acquire().await.expect("an open semaphore").forget();
            }
            Ok(word)
        });
        releases
    }

    /// Sets the function that the interceptor runs before a call.
    pub(crate) fn intercept_with(&self, check: Check) {
        *self.check.lock() = Some(check);
    }

    pub(crate) fn reset(&self) {
        *self.answer.lock() = None;
        *self.check.lock() = None;
        self.started.take();
        self.stopped.take();
        self.intercepted.take();
    }

    async fn answer(self, word: String) -> Result<String, Fault> {
        let answer = self.answer.lock().clone();
        self.started.push(&word);
        let _running = LogOnDrop(self.stopped, word.clone());
        match answer {
            Some(answer) => answer(word).await,
            None => Ok(word),
        }
    }

    fn answers(&self, words: Items<String>) -> Items<String> {
        let handler = self.clone();
        words.and_then(move |word| handler.clone().answer(word)).boxed()
    }

    async fn respond_once(&self, words: Items<String>) -> Result<Note, Fault> {
        Ok(Note { words: self.answers(words).try_collect().await? })
    }

    async fn respond_with_stream(&self, words: Items<String>) -> Result<Items<Note>, Fault> {
        let mut answers = self.answers(words);
        let first = answers.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(answers).map_ok(|word| Note { words: vec![word] }).boxed())
    }
}

struct LogOnDrop(Log, String);

impl Drop for LogOnDrop {
    fn drop(&mut self) {
        self.0.push(&self.1);
    }
}

fn listed(words: Vec<String>) -> Items<String> {
    stream::iter(words).map(Ok).boxed()
}

fn streamed(notes: Streaming<Note>) -> Items<String> {
    notes.map_ok(|note| note.words.concat()).map_err(|error| Fault { message: error.kind().as_str().into() }).boxed()
}

impl Words for Handler {
    async fn unary(&self, words: Vec<String>) -> Result<Note, Fault> {
        self.respond_once(listed(words)).await
    }

    async fn download(&self, words: Vec<String>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault> {
        self.respond_with_stream(listed(words)).await
    }

    async fn resumable(&self, words: Vec<String>, from: u32) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault> {
        self.respond_with_stream(listed(words[from as usize..].to_vec())).await
    }

    async fn upload(&self, notes: Streaming<Note>) -> Result<Note, Fault> {
        self.respond_once(streamed(notes)).await
    }

    async fn chat(&self, notes: Streaming<Note>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault> {
        self.respond_with_stream(streamed(notes)).await
    }

    async fn brief(&self, words: Vec<String>) -> Result<Note, Fault> {
        self.unary(words).await
    }

    async fn persistent(&self, words: Vec<String>) -> Result<Note, Fault> {
        self.unary(words).await
    }

    async fn allowed(&self, words: Vec<String>) -> Result<Note, Fault> {
        self.unary(words).await
    }

    async fn forbidden(&self, words: Vec<String>) -> Result<Note, Fault> {
        self.unary(words).await
    }

    async fn secrets(&self, words: Vec<String>) -> Result<impl Stream<Item = Result<Note, Fault>>, Fault> {
        self.download(words).await
    }

    async fn validated(&self, words: Vec<Lowercase>) -> Result<Note, Fault> {
        self.unary(words.into_iter().map(|word| word.0).collect()).await
    }

    async fn plain(&self, words: Vec<String>) -> Note {
        self.unary(words).await.expect("answers")
    }

    async fn series(&self, words: Vec<String>) -> impl Stream<Item = Note> {
        self.respond_with_stream(listed(words)).await.expect("an answer").map(|note| note.expect("an answer"))
    }

    async fn careless(&self, words: Vec<String>) -> Result<Note, HandlerError> {
        Ok(self.unary(words).await.map_err(|fault| RpcError::overloaded(fault.message))?)
    }
}

impl Interceptor for Handler {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let check = *self.check.lock();
        if let Some(check) = check {
            check(call)?;
        }
        let result = next.run(call).await;
        self.intercepted.push(call.method().full_name());
        result
    }
}
