//! A stream of bytes over a bidirectional call.

mod unsent;

use std::{
    error::Error,
    fmt,
    future::{pending, poll_fn},
    io, mem,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, Waker, ready},
    time::Duration,
};

use bytes::{Buf, Bytes, BytesMut};
use futures::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};

pub use self::unsent::WrittenBytes;
use self::unsent::{Marker, Shared};
use super::{CallError, Context, Streaming, debug_fields, handler_error::io_error::of_failed_call};
use crate::{
    ErrorKind, Executed, RpcError,
    sys::{spawn, timeout},
};

/// One end of a stream of bytes over a bidirectional method of [`Bytes`]. It implements tokio's [`AsyncRead`] and
/// [`AsyncWrite`], like a socket.
///
/// The handler calls [`ByteStream::serve`], and the caller [`ByteStream::open`]. With `tokio::io::copy_bidirectional`
/// and a socket at each end, the method is a tunnel.
///
/// ```
/// use bytes::Bytes;
/// use rpcnet::{HandlerError, prelude::*, streaming::ByteStream};
/// use tokio::io::{AsyncReadExt, AsyncWriteExt};
///
/// #[rpcnet::service]
/// pub trait Text {
///     async fn shout(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>>;
/// }
///
/// struct MyText;
///
/// impl Text for MyText {
///     async fn shout(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>> {
///         ByteStream::serve(input, async move |mut stream| {
///             let mut text = String::new();
///             stream.read_to_string(&mut text).await?;
///             stream.write_all(text.to_uppercase().as_bytes()).await?;
///             Ok(())
///         })
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let client = TextClient::new(InProcess::new(TextServer::new(MyText)));
/// let mut stream = ByteStream::open(|input| client.shout(input)).await?;
/// stream.write_all(b"hello").await?;
/// stream.shutdown().await?;
/// let mut text = String::new();
/// stream.read_to_string(&mut text).await?;
/// assert_eq!(text, "HELLO");
/// # Ok(())
/// # }
/// ```
///
/// # Directions
///
/// The two directions are independent: a write waits only for the other end's reads, and `shutdown` closes only the
/// writing direction. Data is sent without a flush. `flush` and `shutdown` wait until the call has taken the data,
/// which does not mean that it has arrived. [`ByteStream::finish`] waits for the other end.
///
/// # Errors
///
/// A read returns 0 bytes only after the other end has shut down. If the call ends earlier, reads return the data that
/// has arrived, and then an error. Writes, `flush` and `shutdown` fail too, once the failure is known at this end.
///
/// | cause | the [`io::Error`] |
/// |---|---|
/// | the call has failed, or has ended without a shutdown | contains the [`RpcError`] |
/// | the handler has returned an error | has that error's text |
/// | a write after `shutdown`, or after the handler has returned | has the kind `BrokenPipe` |
///
/// # Dropping
///
/// If the caller drops its end before `shutdown`, the call is cancelled. After `shutdown`, the call continues in the
/// background for up to 60 s, so that the handler can read the rest. Up to 16 MiB of responses are discarded meanwhile.
/// Call [`ByteStream::finish`] if the handler may need longer, or before the process exits.
///
/// # Other languages
///
/// Each item is a part of the data, and an empty item closes its direction. So any client or server can be the other
/// end. Writes are joined or split into items of up to 63 KiB, which need a maximum message size of at least 64 KiB.
#[must_use = "dropping it before `shutdown` cancels the call"]
pub struct ByteStream {
    role: Role,
    shared: Arc<Shared>,
    received: Received,
    /// Wakes both the reader and the writer. They may be different tasks, and both poll `received`.
    waker: Waker,
    unread: Bytes,
    /// Whether the other end has shut down.
    has_marker: bool,
    /// `None` until `received` has ended.
    end: Option<Result<(), Failure>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Caller,
    Handler,
}

/// The items of the other end.
type Received = BoxStream<'static, Result<Bytes, Failure>>;

/// The cause of all further errors of a stream.
enum Failure {
    Call(RpcError),
    Handler(Arc<dyn Error + Send + Sync>),
}

impl Failure {
    fn of_response<E: fmt::Debug + Send + Sync + 'static>(error: CallError<E>) -> Self {
        match error {
            CallError::Rpc(error) => Self::Call(error),
            error @ CallError::Application(_) => Self::Handler(Arc::new(error)),
        }
    }

    fn of_peer(kind: ErrorKind, message: &'static str) -> Self {
        Self::Call(RpcError::new(kind, Executed::Yes, message))
    }

    fn to_io_error(&self) -> io::Error {
        match self {
            Self::Call(error) => of_failed_call(error.clone()),
            Self::Handler(error) => io::Error::other(Arc::clone(error)),
        }
    }
}

impl ByteStream {
    /// Makes a call, and returns the caller's end. `call` passes the stream of requests to a method of a client.
    ///
    /// # Errors
    ///
    /// Returns the error of the call if it cannot start, or if the handler refuses it.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call.
    pub async fn open<F, S, E, Refusal>(call: impl FnOnce(WrittenBytes) -> F) -> Result<Self, Refusal>
    where
        F: Future<Output = Result<S, Refusal>>,
        S: Stream<Item = Result<Bytes, CallError<E>>> + Send + 'static,
        E: fmt::Debug + Send + Sync + 'static,
    {
        let shared = Arc::<Shared>::default();
        let responses = call(WrittenBytes::new(&shared)).await?;
        Ok(Self::new(Role::Caller, shared, responses.map(|item| item.map_err(Failure::of_response)).boxed()))
    }

    /// Runs `handler` with the handler's end, and returns the stream of responses for the method to return.
    ///
    /// `handler` runs as a task in the call's [`Context`], so that it can read while its responses wait for the caller.
    /// It is dropped when the call is cancelled. Its error or panic fails the call. If it returns `Ok`, its data is
    /// sent and its direction is shut down.
    ///
    /// `handler` may also pass the stream to another task, as `Server::serve_stream` does. The call then lasts until
    /// that task drops the stream, which must shut it down first.
    ///
    /// ```
    /// use bytes::Bytes;
    /// use rpcnet::{HandlerError, prelude::*, streaming::ByteStream};
    /// use tokio::{io::copy_bidirectional, net::TcpStream};
    ///
    /// #[rpcnet::service]
    /// pub trait Agent {
    ///     async fn ssh(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>>;
    /// }
    ///
    /// struct MyAgent;
    ///
    /// impl Agent for MyAgent {
    ///     async fn ssh(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>> {
    ///         ByteStream::serve(input, async move |mut stream| {
    ///             let mut socket = TcpStream::connect("localhost:22").await?;
    ///             copy_bidirectional(&mut stream, &mut socket).await?;
    ///             Ok(())
    ///         })
    ///     }
    /// }
    /// ```
    pub fn serve<F, E>(
        requests: Streaming<Bytes>,
        handler: impl FnOnce(Self) -> F,
    ) -> BoxStream<'static, Result<Bytes, E>>
    where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Send + 'static,
    {
        let shared = Arc::<Shared>::default();
        let items = WrittenBytes::new(&shared);
        let received = requests.map(|item| item.map_err(Failure::Call)).boxed();
        let running = handler(Self::new(Role::Handler, Arc::clone(&shared), received));
        let task = async move {
            let result = running.await;
            // A handler that has returned because its server shuts down may not have written everything.
            if result.is_ok() && shared.is_released() && !Context::is_stream_cut() {
                shared.shut_down();
            }
            result
        };
        let (task, result) = match Context::current() {
            Some(context) => context.scope(task),
            None => Context::unscoped(task),
        }
        .remote_handle();
        spawn(task);
        responses(items, result)
    }

    /// Shuts down, discards further data, and waits for the other end to finish.
    ///
    /// For a caller, `Ok` means that the handler has returned `Ok`. A handler only waits for the end of the requests.
    ///
    /// # Errors
    ///
    /// Fails like `shutdown`. A caller also gets an error that the handler has returned after its own shutdown.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the stream.
    pub async fn finish(mut self) -> io::Result<()> {
        self.shared.shut_down();
        poll_fn(|cx| {
            self.shared.reader.register(cx.waker());
            while self.end.is_none() {
                self.unread.clear();
                ready!(self.poll_receive());
            }
            Pin::new(&mut self).poll_flush(cx)
        })
        .await
    }

    fn new(role: Role, shared: Arc<Shared>, received: Received) -> Self {
        let waker = Waker::from(Arc::clone(&shared));
        Self { role, shared, received, waker, unread: Bytes::new(), has_marker: false, end: None }
    }

    /// Handles the next item of the other end, or the end of its items.
    fn poll_receive(&mut self) -> Poll<()> {
        match ready!(self.received.poll_next_unpin(&mut task::Context::from_waker(&self.waker))) {
            Some(Ok(_)) if self.has_marker => self.end = Some(Err(Failure::of_peer(ErrorKind::Protocol, LATE_ITEM))),
            Some(Ok(item)) if item.is_empty() => self.has_marker = true,
            Some(Ok(item)) if self.unread.is_empty() => self.unread = item,
            Some(Ok(item)) => {
                let mut joined = BytesMut::from(mem::take(&mut self.unread));
                joined.extend_from_slice(&item);
                self.unread = joined.freeze();
            }
            Some(Err(failure)) => self.end = Some(Err(failure)),
            None if self.has_marker => self.end = Some(Ok(())),
            None => self.end = Some(Err(Failure::of_peer(ErrorKind::Truncated, NO_MARKER))),
        }
        Poll::Ready(())
    }

    /// Returns the failure of the call, if it is known.
    fn check(&self) -> io::Result<()> {
        match &self.end {
            Some(Err(failure)) => Err(failure.to_io_error()),
            _ => Ok(()),
        }
    }

    /// Waits until the call has failed, or its handler has returned before this end's shutdown was sent.
    ///
    /// The result of a call follows its data, so this reads ahead for a writer whose application does not read.
    fn poll_call_end(&mut self) -> Poll<io::Result<()>> {
        let is_stopped = self.shared.unsent.lock().is_stopped;
        let unread_max = if is_stopped { UNWANTED_BYTES_MAX } else { READ_AHEAD_BYTES };
        while self.end.is_none() && self.unread.len() < unread_max && self.poll_receive().is_ready() {
            self.shared.reader.wake();
        }
        self.check()?;
        match self.role {
            _ if !is_stopped => Poll::Pending,
            Role::Caller if self.end.is_some() => Poll::Ready(Ok(())),
            Role::Caller if self.unread.len() < unread_max => Poll::Pending,
            Role::Caller | Role::Handler => Poll::Ready(Err(call_ended())),
        }
    }
}

/// Returns a handler's items, and then its error. Dropping `handler` must stop it.
fn responses<E: Send + 'static>(
    mut items: WrittenBytes,
    handler: impl Future<Output = Result<(), E>> + Send + Unpin + 'static,
) -> BoxStream<'static, Result<Bytes, E>> {
    let mut handler = handler.fuse();
    let (mut has_returned, mut error) = (false, None);
    Box::pin(stream::poll_fn(move |cx| {
        // The handler is polled first, so that no item can be added between the last item and its result.
        if let Poll::Ready(result) = handler.poll_unpin(cx) {
            (has_returned, error) = (true, result.err());
        }
        match items.poll_next_unpin(cx) {
            Poll::Ready(Some(item)) => Poll::Ready(Some(Ok(item))),
            _ if error.is_some() => Poll::Ready(error.take().map(Err)),
            Poll::Ready(None) if has_returned && items.is_released() => Poll::Ready(None),
            _ => Poll::Pending,
        }
    }))
}

impl AsyncBufRead for ByteStream {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        while this.unread.is_empty() && !this.has_marker {
            this.check()?;
            this.shared.reader.register(cx.waker());
            ready!(this.poll_receive());
            if this.end.is_some() {
                this.shared.writer.wake();
            }
        }
        Poll::Ready(Ok(&this.unread[..]))
    }

    fn consume(self: Pin<&mut Self>, bytes: usize) {
        let this = self.get_mut();
        this.unread.advance(bytes);
        if this.unread.is_empty() {
            // An idle stream must not keep the buffer of its last item.
            this.unread = Bytes::new();
        }
    }
}

impl AsyncRead for ByteStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let unread = ready!(self.as_mut().poll_fill_buf(cx))?;
        let bytes = unread.len().min(out.remaining());
        out.put_slice(&unread[..bytes]);
        self.consume(bytes);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ByteStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut task::Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check()?;
        // An empty item would close the direction.
        if data.is_empty() {
            return Poll::Ready(Ok(0));
        }
        this.shared.writer.register(cx.waker());
        if let Some(bytes) = this.shared.write(data)? {
            return Poll::Ready(Ok(bytes));
        }
        ready!(this.poll_call_end())?;
        Poll::Ready(Err(call_ended()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.shared.writer.register(cx.waker());
        let call_end = this.poll_call_end()?;
        let unsent = this.shared.unsent.lock();
        match call_end {
            Poll::Ready(()) if unsent.has_data() => Poll::Ready(Err(call_ended())),
            Poll::Pending if unsent.has_data() || unsent.marker == Marker::Queued || unsent.is_stopped => Poll::Pending,
            _ => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        self.shared.shut_down();
        self.poll_flush(cx)
    }
}

impl Drop for ByteStream {
    fn drop(&mut self) {
        if self.role == Role::Handler {
            self.shared.release();
        } else if self.end.is_none() && self.shared.is_shut_down() {
            let responses = mem::replace(&mut self.received, stream::empty().boxed());
            spawn(async move { timeout(LINGER, discard(responses)).await.is_ok() });
        }
    }
}

debug_fields!(ByteStream { role });

/// Keeps a call open until it ends. A handler that writes without an end is made to wait.
async fn discard(mut responses: Received) {
    let mut bytes = 0;
    while bytes < UNWANTED_BYTES_MAX {
        let Some(Ok(item)) = responses.next().await else { return };
        bytes += item.len();
    }
    pending().await
}

fn call_ended() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "cannot write to the byte stream: its call has ended")
}

const NO_MARKER: &str = "the byte stream was cut: the other end has neither shut it down nor sent an empty item";
const LATE_ITEM: &str = "invalid byte stream: an item follows the empty item that closes its direction";

/// How long a call continues after the caller has shut down and dropped its end. Linux keeps a closed socket as long.
const LINGER: Duration = Duration::from_secs(60);

/// The most data that is received only to reach the end of a call.
const UNWANTED_BYTES_MAX: usize = 16 << 20;

/// A writer notices a failure at once if less than this is unread. Otherwise, it does when sending fails.
const READ_AHEAD_BYTES: usize = 4096;
