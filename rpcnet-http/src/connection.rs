//! Accepts and serves connections.

use std::{
    convert::Infallible,
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::FutureExt;
use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use rpcnet::__internal::gateway::{InFlight, Phase, UNREAD_MIN};
use rpcnet::__internal::sockets::{limit_unacknowledged, limit_unsent};
use rpcnet::{Channel, RemoteCaller};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

use crate::{
    body,
    idle::IdleTimeout,
    linger,
    meters::{self, Gauge},
    routes,
    state::State,
};

/// Whether a connection has a call in progress, or a response that is not completely written.
#[derive(Clone, Debug, Default)]
pub(crate) struct Busy(Arc<Activity>);

#[derive(Debug, Default)]
struct Activity {
    is_calling: AtomicBool,
    /// The time of the last progress while a response is being written.
    last_write: Mutex<Option<Instant>>,
}

/// Marks a connection as busy with a call until this guard is dropped.
#[derive(Debug)]
pub(crate) struct BusyGuard(Busy);

/// Accepts connections until a shutdown begins, and serves them until they end or the task is aborted.
///
/// If there are too many, a new connection replaces the oldest idle one, or one whose client does not read its
/// response. So such clients can't keep out others.
pub(crate) async fn accept<C: Channel>(listener: TcpListener, state: Arc<State<C>>, mut in_flight: InFlight) {
    let mut connections = JoinSet::new();
    let mut oldest_first: Vec<(AbortHandle, Busy)> = Vec::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = in_flight.reached(Phase::Closing) => break,
        };
        while connections.try_join_next().is_some() {}
        oldest_first.retain(|(connection, _)| !connection.is_finished());
        let (stream, addr) = match accepted {
            Ok(accepted) => accepted,
            Err(error) if is_connection_error(&error) => continue,
            Err(error) => {
                tracing::warn!(%error, "the HTTP gateway cannot accept a connection");
                // The process may have too many open files.
                close_one(&mut oldest_first);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        if oldest_first.len() >= state.settings.max_connections() && !close_one(&mut oldest_first) {
            tracing::debug!("the HTTP gateway has closed a connection: all others are busy");
            continue;
        }
        set_socket_options(&stream, state.settings.idle_timeout);
        let busy = Busy::default();
        let connection = serve(stream, RemoteCaller::new(addr), Arc::clone(&state), busy.clone());
        oldest_first.push((connections.spawn(connection), busy));
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

fn set_socket_options(stream: &TcpStream, idle_timeout: Duration) {
    // Ends the connection if the client's machine is gone. Otherwise, Linux tries to reach it for 15 minutes.
    limit_unacknowledged(stream, idle_timeout);
    // Lets writes continue as soon as the client has read a little. Otherwise, a client that reads slowly would
    // look as if it did not read at all, because Linux reports free space only in steps of about 1 MB.
    limit_unsent(stream, UNSENT_BYTES_MAX);
    // Each event would otherwise wait until the client has acknowledged the previous one.
    let _ = stream.set_nodelay(true);
}

/// Returns whether a single connection has failed before it was accepted, for example because its client has closed it.
fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset)
}

/// Closes the oldest idle connection, or else one whose client does not read its response. Returns `false` if there is
/// none.
fn close_one(oldest_first: &mut Vec<(AbortHandle, Busy)>) -> bool {
    let idle = oldest_first.iter().position(|(_, busy)| !busy.is_busy());
    let Some(index) = idle.or_else(|| longest_unread(oldest_first)) else { return false };
    oldest_first.remove(index).0.abort();
    true
}

/// Returns the index of the connection that has waited longest for its client to read, if it has waited for at least
/// [`UNREAD_MIN`].
fn longest_unread(connections: &[(AbortHandle, Busy)]) -> Option<usize> {
    let last_write = |(index, (_, busy)): (usize, &(AbortHandle, Busy))| Some(((*busy.0.last_write.lock())?, index));
    let (last_write, index) = connections.iter().enumerate().filter_map(last_write).min()?;
    (last_write.elapsed() >= UNREAD_MIN).then_some(index)
}

/// Serves the requests on one connection.
pub(crate) async fn serve<C: Channel>(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    caller: RemoteCaller,
    state: Arc<State<C>>,
    busy: Busy,
) {
    let (idle_timeout, mut in_flight) = (state.settings.idle_timeout, state.drain.begin());
    let _counted = meters::count(Gauge::Connections);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(caller.clone());
        routes::respond(Arc::clone(&state), request.map(body::boxed), busy.clone()).map(Ok::<_, Infallible>)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(idle_timeout);
    http.max_buf_size(HEADER_BYTES_MAX).max_header_size(HEADER_BYTES_MAX).max_headers(HEADERS_MAX);
    let result = {
        let stream = TokioIo::new(IdleTimeout::new(&mut stream, idle_timeout, busy.clone()));
        let mut connection = pin!(http.serve_connection(stream, service));
        tokio::select! {
            biased;
            result = &mut connection => result,
            () = in_flight.reached(Phase::Closing) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection to the HTTP gateway failed");
        if error.is_parse() {
            linger::discard_input(stream, idle_timeout).await;
        }
    }
}

impl Busy {
    pub(crate) fn begin(self) -> BusyGuard {
        self.0.is_calling.store(true, Ordering::Relaxed);
        BusyGuard(self)
    }

    /// Records an attempt to write a part of a response.
    pub(crate) fn writing(&self, has_progress: bool) {
        let mut last_write = self.0.last_write.lock();
        if has_progress || last_write.is_none() {
            *last_write = Some(Instant::now());
        }
    }

    /// Records that everything has been written.
    pub(crate) fn flushed(&self) {
        *self.0.last_write.lock() = None;
    }

    pub(crate) fn is_calling(&self) -> bool {
        self.0.is_calling.load(Ordering::Relaxed)
    }

    fn is_busy(&self) -> bool {
        self.is_calling() || self.0.last_write.lock().is_some()
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.0.is_calling.store(false, Ordering::Relaxed);
    }
}

/// The maximum size in bytes of the buffer for a request's head.
const HEADER_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of header lines. Each member of `tracestate` and `baggage` may have its own.
const HEADERS_MAX: usize = 256;
/// The maximum size in bytes of the data that waits in the kernel to be sent to a client.
const UNSENT_BYTES_MAX: u32 = 128 * 1024;
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    /// With Nagle's algorithm, an event waits for the delayed acknowledgement of the head, which takes 40 ms.
    #[tokio::test]
    async fn events_do_not_wait_for_acknowledgements() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let _client = TcpStream::connect(listener.local_addr()?).await?;
        let (stream, _) = listener.accept().await?;
        set_socket_options(&stream, Duration::from_secs(30));
        assert!(stream.nodelay()?);
        Ok(())
    }
}
