//! One form of requests and outcomes, which each caller translates for its protocol.

mod grpc;
mod http;
mod typed;

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, future::BoxFuture, stream, stream::BoxStream};
use rpcnet::{ErrorClass, ErrorKind, Executed, Metadata};

use crate::{
    log::Log,
    service::{Method, Note},
};
pub(crate) use grpc::GrpcCaller;
pub(crate) use http::HttpCaller;

pub(crate) trait Caller {
    /// Makes a call, and adds each answer to `request.answers` when it arrives. Dropping the future cancels the call.
    fn call(&self, request: Request) -> BoxFuture<'static, Ending>;
}

pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) words: Vec<String>,
    pub(crate) metadata: Metadata,
    pub(crate) timeout: Option<Duration>,
    pub(crate) answers: Log,
}

impl Request {
    pub(crate) fn new(method: Method, words: &[&str]) -> Self {
        let words = words.iter().map(ToString::to_string).collect();
        Self { method, words, metadata: Metadata::new(), timeout: None, answers: Log::default() }
    }

    /// Returns the messages to send. A bidirectional call sends each word after the answer to the previous one.
    fn notes(&self) -> BoxStream<'static, Note> {
        if !self.method.streams_requests() {
            return stream::iter([Note { words: self.words.clone() }]).boxed();
        }
        let answers = self.method.streams_responses().then(|| self.answers.clone());
        let notes = stream::iter(self.words.clone()).enumerate().then(move |(position, word)| {
            let answers = answers.clone();
            async move {
                if let Some(answers) = answers {
                    answers.until_len(position).await;
                }
                Note { words: vec![word] }
            }
        });
        notes.boxed()
    }

    fn receive(&self, note: Note) {
        for word in note.words {
            self.answers.push(word);
        }
    }
}

pub(crate) type Fields = BTreeMap<String, String>;

#[derive(Debug, Default)]
pub(crate) struct Ending {
    pub(crate) failure: Option<Failure>,
    /// The metadata at the start of the response.
    pub(crate) headers: Fields,
    /// The metadata at the end of a stream.
    pub(crate) trailers: Fields,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The message and the class of the handler's error.
    Application(String, ErrorClass),
    /// The name of an [`ErrorKind`], and whether the handler has run.
    Rpc(String, Executed),
    /// The field and the reason of an invalid argument.
    Invalid(String, String),
}

impl Failure {
    pub(crate) fn rpc(kind: ErrorKind, executed: Executed) -> Self {
        Self::Rpc(kind.as_str().to_owned(), executed)
    }
}

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) method: Method,
    pub(crate) answers: Vec<String>,
    pub(crate) ending: Ending,
}

impl Outcome {
    /// Returns the answers of a call that must have succeeded.
    #[track_caller]
    pub(crate) fn success(&self) -> &[String] {
        assert_eq!(self.ending.failure, None, "{:?}", self.method);
        &self.answers
    }

    #[track_caller]
    pub(crate) fn assert_answers(&self, expected: &[&str]) {
        assert_eq!(self.success(), expected, "{:?}", self.method);
    }

    #[track_caller]
    pub(crate) fn assert_failure(&self, expected: Failure) {
        assert_eq!(self.ending.failure, Some(expected), "{:?}", self.method);
    }

    /// Returns `executed()` of a call that must have failed with `kind`.
    #[track_caller]
    pub(crate) fn failed_with(&self, kind: ErrorKind) -> Executed {
        match &self.ending.failure {
            Some(Failure::Rpc(name, executed)) if name == kind.as_str() => *executed,
            other => panic!("{:?}: expected {kind:?}, but got {other:?}", self.method),
        }
    }
}

fn fields<N: ToString, V: AsRef<[u8]>>(entries: impl IntoIterator<Item = (N, V)>) -> Fields {
    entries
        .into_iter()
        .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_ref()).into()))
        .collect()
}

fn parse_executed(text: &str) -> Executed {
    match text {
        "no" => Executed::No,
        "maybe" => Executed::Maybe,
        "yes" => Executed::Yes,
        other => panic!("`{other}` does not tell whether the handler has run"),
    }
}
