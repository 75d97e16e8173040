//! A service with every kind of method. Its handlers end in the way that the caller requests, and report their progress
//! to the test.

use std::{future::pending, sync::Arc};

use bytes::Bytes;
use rpcnet::{prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, mpsc};

/// The number of items that a streaming handler sends or reads before it ends.
pub const ITEMS: u32 = 3;

/// A payload size in bytes that exceeds the message limit of the servers in these tests.
pub const TOO_LARGE: usize = 200_000;

/// Tells a handler how to end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum How {
    /// Returns a value, or ends its stream when the requests end.
    Succeed,
    /// Like `Succeed`, with a payload in the request.
    SucceedWith(Bytes),
    Error,
    Panic,
    /// Never ends.
    Wait,
    /// Returns a value that exceeds the message limit.
    TooLarge,
    /// Returns a value that the caller cannot decode.
    Undecodable,
    /// The handler does not run, because these arguments cannot be decoded.
    #[serde(skip_deserializing)]
    UndecodableArguments,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    pub number: Number,
    pub payload: Bytes,
}

/// A number that fails to decode if it is `UNDECODABLE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct Number(pub u32);

pub const UNDECODABLE: u32 = 13;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal(pub String);

#[rpcnet::service]
pub trait Ends {
    async fn unary(&self, how: How) -> Result<Item, Refusal>;
    async fn server_streaming(&self, how: How) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal>;
    async fn client_streaming(&self, how: How, requests: Streaming<Item>) -> Result<Item, Refusal>;
    async fn bidirectional(
        &self,
        how: How,
        requests: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal>;

    // These methods cannot be cancelled. Without a stream of requests, they complete when the test releases them.

    #[rpc(no_cancel)]
    async fn no_cancel_unary(&self) -> Result<Item, Refusal>;
    #[rpc(no_cancel)]
    async fn no_cancel_server_streaming(&self) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal>;
    #[rpc(no_cancel)]
    async fn no_cancel_client_streaming(&self, requests: Streaming<Item>) -> Result<Item, Refusal>;
    #[rpc(no_cancel)]
    async fn no_cancel_bidirectional(
        &self,
        requests: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal>;
}

/// An event that a handler reports to the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Started,
    /// The handler has read a request.
    Request(u32),
    /// The handler has read the normal end of the stream of requests.
    RequestsEnded,
    /// Reading requests has failed.
    RequestsFailed(ErrorKind),
    /// The handler has completed.
    Finished,
    /// The handler was dropped before it completed.
    Dropped,
}

#[derive(Clone)]
pub struct MyEnds {
    events: mpsc::UnboundedSender<Event>,
    _alive: Arc<()>,
    release: Arc<Semaphore>,
}

/// Observes and controls the handlers.
pub struct Observed {
    pub events: mpsc::UnboundedReceiver<Event>,
    pub alive: Arc<()>,
    pub release: Arc<Semaphore>,
}

pub fn ends() -> (EndsServer<MyEnds>, Observed) {
    let (events, seen) = mpsc::unbounded_channel();
    let (alive, release) = (Arc::new(()), Arc::new(Semaphore::new(0)));
    let handler = MyEnds { events, _alive: Arc::clone(&alive), release: Arc::clone(&release) };
    (EndsServer::new(handler), Observed { events: seen, alive, release })
}

pub fn item(number: u32) -> Item {
    Item { number: Number(number), payload: Bytes::new() }
}

impl TryFrom<u32> for Number {
    type Error = String;

    fn try_from(number: u32) -> Result<Self, String> {
        if number == UNDECODABLE { Err("an undecodable number".into()) } else { Ok(Self(number)) }
    }
}

impl From<Number> for u32 {
    fn from(Number(number): Number) -> Self {
        number
    }
}

impl How {
    /// Returns whether a streaming handler ends after `ITEMS` items, regardless of the caller.
    fn cuts_short(&self) -> bool {
        !matches!(self, Self::Succeed | Self::SucceedWith(_) | Self::Wait)
    }

    async fn end(&self) -> Result<Item, Refusal> {
        match self {
            Self::Succeed | Self::SucceedWith(_) | Self::UndecodableArguments => Ok(item(ITEMS)),
            Self::Error => Err(Refusal("told to".into())),
            Self::Panic => panic!("the handler was told to panic"),
            Self::Wait => pending().await,
            Self::TooLarge => Ok(Item { payload: vec![0; TOO_LARGE].into(), ..item(ITEMS) }),
            Self::Undecodable => Ok(item(UNDECODABLE)),
        }
    }
}

impl MyEnds {
    fn begin(&self) -> Guard {
        self.tell(Event::Started);
        Guard { handler: self.clone(), finished: false }
    }

    fn tell(&self, event: Event) {
        // Sending fails if the test has ended.
        let _ = self.events.send(event);
    }

    /// Reads a request and reports it.
    async fn read(&self, requests: &mut Streaming<Item>) -> Option<Result<Item, Refusal>> {
        let request = requests.next().await;
        self.tell(match &request {
            Some(Ok(Item { number, .. })) => Event::Request(number.0),
            Some(Err(error)) => Event::RequestsFailed(error.kind()),
            None => Event::RequestsEnded,
        });
        request.map(|request| request.map_err(|error| Refusal(error.to_string())))
    }

    async fn released(&self) {
        self.release.acquire().await.expect("never closed").forget();
    }

    fn responses(&self, how: How, source: Source) -> impl Stream<Item = Result<Item, Refusal>> + Send + use<> {
        let answers = Answers { guard: Some(self.begin()), how, source, answered: 0 };
        stream::unfold(answers, |mut answers| async move {
            let item = answers.next().await?;
            Some((item, answers))
        })
    }

    async fn collect(&self, how: How, mut requests: Streaming<Item>) -> Result<Item, Refusal> {
        let guard = self.begin();
        let mut count = 0;
        while !(count == ITEMS && how.cuts_short()) {
            match self.read(&mut requests).await {
                Some(Ok(_)) => count += 1,
                Some(Err(error)) if how != How::Wait => {
                    guard.finish();
                    return Err(error);
                }
                Some(Err(_)) | None => break,
            }
        }
        let answer = if how.cuts_short() || how == How::Wait { how.end().await } else { Ok(item(count)) };
        guard.finish();
        answer
    }
}

/// Reports the end of a handler.
struct Guard {
    handler: MyEnds,
    finished: bool,
}

impl Guard {
    fn finish(mut self) {
        self.finished = true;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.handler.tell(if self.finished { Event::Finished } else { Event::Dropped });
    }
}

/// The source of a response stream's items.
enum Source {
    /// The given number of generated items.
    Own(u32),
    /// `ITEMS` generated items, then one more when the test releases it.
    OwnAndOneMore,
    /// The items that the caller sends.
    Caller(Streaming<Item>),
}

/// A response stream.
struct Answers {
    /// `None` once the stream has ended.
    guard: Option<Guard>,
    how: How,
    source: Source,
    answered: u32,
}

impl Answers {
    async fn next(&mut self) -> Option<Result<Item, Refusal>> {
        let handler = self.guard.as_ref()?.handler.clone();
        if self.how.cuts_short() && self.answered == ITEMS {
            self.answered += 1;
            let end = self.how.end().await;
            return Some(end.inspect_err(|_| self.finish()));
        }
        if self.how.cuts_short() && self.answered > ITEMS {
            // The last item was too large or could not be decoded. This ends the call, so the stream must be dropped.
            return pending().await;
        }
        let next = match &mut self.source {
            Source::Own(count) if self.answered < *count => Some(Ok(item(self.answered))),
            Source::OwnAndOneMore if self.answered < ITEMS => Some(Ok(item(self.answered))),
            Source::OwnAndOneMore if self.answered == ITEMS => {
                handler.released().await;
                Some(Ok(item(ITEMS)))
            }
            Source::Own(_) | Source::OwnAndOneMore => None,
            Source::Caller(requests) => handler.read(requests).await,
        };
        self.answered += 1;
        if matches!(next, Some(Ok(_))) {
            return next;
        }
        if self.how == How::Wait {
            return pending().await;
        }
        self.finish();
        next
    }

    fn finish(&mut self) {
        if let Some(guard) = self.guard.take() {
            guard.finish();
        }
    }
}

impl Ends for MyEnds {
    async fn unary(&self, how: How) -> Result<Item, Refusal> {
        let guard = self.begin();
        let answer = how.end().await;
        guard.finish();
        answer
    }

    async fn server_streaming(&self, how: How) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal> {
        Ok(self.responses(how, Source::Own(ITEMS)))
    }

    async fn client_streaming(&self, how: How, requests: Streaming<Item>) -> Result<Item, Refusal> {
        self.collect(how, requests).await
    }

    async fn bidirectional(
        &self,
        how: How,
        requests: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal> {
        Ok(self.responses(how, Source::Caller(requests)))
    }

    async fn no_cancel_unary(&self) -> Result<Item, Refusal> {
        let guard = self.begin();
        self.released().await;
        guard.finish();
        Ok(item(ITEMS))
    }

    async fn no_cancel_server_streaming(&self) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal> {
        Ok(self.responses(How::Succeed, Source::OwnAndOneMore))
    }

    async fn no_cancel_client_streaming(&self, requests: Streaming<Item>) -> Result<Item, Refusal> {
        self.collect(How::Succeed, requests).await
    }

    async fn no_cancel_bidirectional(
        &self,
        requests: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, Refusal>>, Refusal> {
        Ok(self.responses(How::Succeed, Source::Caller(requests)))
    }
}
