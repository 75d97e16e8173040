//! Streams of requests, as a handler reads them and as a caller passes them.

use std::{
    fmt,
    pin::Pin,
    sync::{Arc, Weak},
    task::{self, Poll, ready},
};

use bytes::Bytes;
use futures::Stream;

use super::{
    CallStreams, Context, CountedMessages, MessageQueue, debug_fields,
    decoded::{ClientMemory, DecodingWait, ReservedMemory, decode_counted},
};
use crate::{
    ErrorKind, Executed, RpcError,
    wire::{DecodeItem, ReceivedLists},
};

/// The stream of requests that a handler reads.
///
/// It is a [`Stream`] of `Result<T, RpcError>`. It ends with `None` only if the caller has sent all requests. If the
/// caller has cancelled the call or crashed, or if its connection was lost, the last item is an error. So an upload is
/// complete when the stream returns `None`.
///
/// | last item | meaning |
/// |---|---|
/// | `None` | all requests have arrived |
/// | [`ErrorKind::Cancelled`] | the caller has cancelled the call |
/// | [`ErrorKind::Connection`] | the connection to the caller was lost |
/// | [`ErrorKind::Truncated`] | the stream has ended without an end marker |
/// | [`ErrorKind::Serialization`] | a request could not be decoded |
/// | [`ErrorKind::MessageTooLarge`] | a request was larger than the server accepts |
/// | [`ErrorKind::Overloaded`] | the server had no memory for a request that could not wait: see [`with_memory_budget`](crate::ServerConfigBuilder::with_memory_budget) |
///
/// If a handler reads slowly, the caller has to wait: at most 64 KiB of requests are buffered here, in addition to the
/// transport's receive window. Requests that arrive after the stream was dropped are discarded.
///
/// Most handlers are dropped when the call is cancelled, and do not see that error. Handlers of `no_cancel` methods do.
///
/// ```
/// use rpcnet::{HandlerError, prelude::*};
///
/// #[rpcnet::service]
/// pub trait Files {
///     /// Returns the number of uploaded bytes.
///     async fn upload(&self, chunks: Streaming<Vec<u8>>) -> Result<u64, HandlerError>;
/// }
///
/// struct Counter;
///
/// impl Files for Counter {
///     async fn upload(&self, mut chunks: Streaming<Vec<u8>>) -> Result<u64, HandlerError> {
///         let mut bytes = 0;
///         while let Some(chunk) = chunks.next().await {
///             // An error means that the upload is incomplete.
///             bytes += chunk?.len() as u64;
///         }
///         Ok(bytes)
///     }
/// }
/// ```
#[must_use = "the caller waits until its requests are read"]
pub struct Streaming<T> {
    queue: Arc<MessageQueue>,
    decode: DecodeItem<T>,
    lists: ReceivedLists,
    messages: CountedMessages,
    /// The memory budget of the client that has made the call. `None` for in-process calls.
    client: Option<Weak<dyn ClientMemory>>,
    /// The memory of the last request, which the handler may still use.
    reserved: ReservedMemory,
    reserved_for_lists: ReservedMemory,
    undecoded: Option<Box<Undecoded>>,
    /// Whether requests may wait for the memory of their decoded values.
    may_wait: bool,
    ended: bool,
}

/// A request that waits for the memory of its decoded value.
struct Undecoded {
    message: Bytes,
    /// The error of the last attempt.
    error: RpcError,
    wait: Box<dyn DecodingWait>,
}

impl<T> Streaming<T> {
    /// Creates the stream of requests for the current handler.
    pub(crate) fn new(streams: &CallStreams, decode: DecodeItem<T>) -> Self {
        let queue = Arc::clone(&streams.requests);
        let messages = streams.messages.clone();
        let client = Context::client_memory();
        Self {
            queue,
            decode,
            lists: ReceivedLists::default(),
            messages,
            client,
            reserved: None,
            reserved_for_lists: None,
            undecoded: None,
            may_wait: true,
            ended: false,
        }
    }

    /// Keeps the requests from waiting if the call's `arguments` hold memory, because such calls would wait for each other.
    pub(crate) fn beside(mut self, arguments: &ReservedMemory) -> Self {
        self.may_wait = arguments.is_none();
        self
    }

    /// Returns the next request. One whose decoded value has no room waits for it.
    fn poll_decoded(&mut self, cx: &mut task::Context<'_>) -> Poll<Option<Result<T, RpcError>>> {
        loop {
            let (message, wait) = match self.undecoded.take() {
                None => match ready!(self.queue.poll_next(cx)) {
                    Some(Ok(message)) => (message, None),
                    Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                    None => return Poll::Ready(None),
                },
                Some(mut undecoded) => match undecoded.wait.poll_attempt(cx) {
                    Poll::Ready(true) => (undecoded.message, Some(undecoded.wait)),
                    Poll::Ready(false) => return Poll::Ready(Some(Err(undecoded.error))),
                    Poll::Pending => {
                        self.undecoded = Some(undecoded);
                        return Poll::Pending;
                    }
                },
            };
            let lists = self.lists.count();
            let error = match self.decode(&message) {
                Ok(item) => return Poll::Ready(Some(Ok(item))),
                Err(error) => error,
            };
            // The attempt may have made the stream forget its earlier lists of field names, which another one needs.
            let has_lists = self.lists.count() >= lists;
            self.lists.truncate(lists);
            let begin = || self.client.as_ref()?.upgrade()?.wait_to_decode(message.len());
            let waits = self.may_wait && has_lists && error.kind() == ErrorKind::Overloaded;
            let Some(wait) = waits.then(|| wait.or_else(begin)).flatten() else { return Poll::Ready(Some(Err(error))) };
            self.undecoded = Some(Box::new(Undecoded { message, error, wait }));
        }
    }

    fn decode(&mut self, message: &Bytes) -> Result<T, RpcError> {
        let client = self.client.as_ref();
        let list_bytes = self.lists.bytes();
        let bytes = message.len();
        let (item, reserved) =
            decode_counted(client, || bytes, |memory| (self.decode)(message, &mut self.lists, memory))?;
        if self.lists.bytes() != list_bytes {
            // `decode_counted` returns the error if there is no room.
            (_, self.reserved_for_lists) =
                decode_counted(client, || bytes, |memory| Ok(memory.add(self.lists.bytes())))?;
        }
        self.reserved = reserved;
        Ok(item)
    }
}

impl<T> Stream for Streaming<T> {
    type Item = Result<T, RpcError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        self.reserved = None;
        let item = ready!(self.poll_decoded(cx));
        self.ended = !matches!(item, Some(Ok(_)));
        if !self.ended {
            self.messages.count_received();
        }
        Poll::Ready(item.map(|item| item.map_err(RpcError::of_requests)))
    }
}

impl<T> Drop for Streaming<T> {
    fn drop(&mut self) {
        self.queue.close();
    }
}

debug_fields!(Streaming<T> { ended });

/// A stream of requests that a caller passes to a method: any `Stream<Item = T> + Send + 'static`, or a stream of
/// `Result`s that was converted by [`fallible_requests`]. No other types implement this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a stream of `{T}` that can be sent",
    label = "not a `Stream<Item = {T}> + Send + 'static`",
    note = "pass a stream, for example `rpcnet::stream::iter(items)`; convert a stream of `Result`s with `rpcnet::fallible_requests`"
)]
pub trait Requests<T>: sealed::Sealed<T> + Send + 'static {
    /// Returns the next request, or the error that ends the stream.
    #[doc(hidden)]
    fn poll_request(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<Result<T, RpcError>>>;
}

#[diagnostic::do_not_recommend]
impl<T, S: Stream<Item = T> + Send + 'static> Requests<T> for S {
    fn poll_request(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<Result<T, RpcError>>> {
        self.poll_next(cx).map(|item| item.map(Ok))
    }
}

#[diagnostic::do_not_recommend]
impl<T, E, S> Requests<T> for FallibleRequests<S>
where
    S: Stream<Item = Result<T, E>> + Send + 'static,
    E: fmt::Display + 'static,
{
    fn poll_request(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<Result<T, RpcError>>> {
        self.project().items.poll_next(cx).map(|item| item.map(|item| item.map_err(|error| request_error(&error))))
    }
}

pin_project_lite::pin_project! {
    /// A stream of requests that may fail. Created by [`fallible_requests`].
    #[derive(Debug)]
    pub struct FallibleRequests<S> {
        #[pin]
        pub(crate) items: S,
    }
}

/// Converts a stream of `Result`s into a stream of requests, or an iterator of them into
/// [`BlockingRequests`](crate::BlockingRequests). Its first error cancels the call.
///
/// A source of requests can fail, for example while it reads a file. If the stream simply ended there, the server would
/// treat it as complete. Therefore, the call is cancelled and fails with [`ErrorKind::Cancelled`] and the text of the
/// error.
///
/// If a spawned task feeds the requests through a channel, its panic only drops the sender, and the upload looks
/// complete. So await the task at the end of the stream, and yield its error as the last item.
///
/// ```
/// # use rpcnet::prelude::*;
/// # #[rpcnet::service]
/// # pub trait Files { async fn upload(&self, chunks: Streaming<Vec<u8>>) -> Result<u64, String>; }
/// # async fn example(client: FilesClient) -> Result<(), CallError<String>> {
/// let chunks = vec![Ok(vec![1, 2, 3]), Err(std::io::Error::other("the disk failed"))];
/// let error = client.upload(rpcnet::fallible_requests(rpcnet::stream::iter(chunks))).await.unwrap_err();
/// assert!(error.to_string().contains("the disk failed"));
/// # Ok(())
/// # }
/// ```
pub fn fallible_requests<S>(items: S) -> FallibleRequests<S> {
    FallibleRequests { items }
}

fn request_error(error: &dyn fmt::Display) -> RpcError {
    let message = format!("call cancelled: the stream of requests failed: {error}");
    RpcError::new(ErrorKind::Cancelled, Executed::Maybe, message)
}

mod sealed {
    use std::fmt;

    use futures::Stream;

    pub trait Sealed<T> {}
    impl<T, S: Stream<Item = T> + Send + 'static> Sealed<T> for S {}
    impl<T, E: fmt::Display, S: Stream<Item = Result<T, E>>> Sealed<T> for super::FallibleRequests<S> {}
}
