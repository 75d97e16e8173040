//! Starts and runs a server's IO threads.
//!
//! Each thread has a single-threaded runtime and one QUIC endpoint, so packets, streams and fast handlers need no locks
//! or wakeups between threads. All threads share the port ([`port`]), and the kernel assigns each client to one of
//! them.

use std::{future::pending, io, net::SocketAddr, sync::Arc, thread, time::Duration};

use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::{Semaphore, oneshot},
    task::JoinSet,
};

use super::{connection, handover::SharedPort, port, refusals::Refusal, shared::ServerShared};
use crate::{
    ErrorKind, Executed, RpcError,
    proto::CloseCode,
    transport::{
        quic::{
            self, Admission, OnRejected, ServerEndpoint, ServerEndpointSettings, Socket as QuicSocket, SocketHandle,
            Steering,
        },
        tls,
    },
};

/// Starts the IO threads and returns their common address.
pub(super) async fn start(shared: &Arc<ServerShared>, stopped: &Arc<Semaphore>) -> Result<SocketAddr, RpcError> {
    let settings = shared.config.settings();
    #[cfg(feature = "simulation")]
    if settings.connection.simulated_network {
        return super::simulated::start(shared, stopped).await;
    }
    // The semaphore is closed when the last thread ends, or when this function returns an error.
    let last_thread = Arc::new(CloseOnDrop(Arc::clone(stopped)));
    let (addr, sockets, shared_port) = match &settings.handover_socket {
        Some(path) => SharedPort::open(path, settings.bind_addr, settings.io_threads).await?,
        None => bind(settings.bind_addr, settings.io_threads)?,
    };
    let mut first_runtime = None;
    for (index, socket) in sockets.into_iter().enumerate() {
        let (ready, started) = oneshot::channel();
        let (shared, last_thread) = (Arc::clone(shared), Arc::clone(&last_thread));
        thread::Builder::new()
            .name(format!("rpcnet-io-{index}"))
            .spawn(move || {
                run(index, socket, shared, ready);
                drop(last_thread);
            })
            .map_err(not_started)?;
        let runtime = started.await.unwrap_or_else(|_| Err(not_started(io::Error::other("the thread panicked"))))?;
        first_runtime.get_or_insert(runtime);
    }
    if let (Some(mut port), Some(runtime)) = (shared_port, first_runtime) {
        port.begin().await?;
        let shared = Arc::clone(shared);
        // This task runs on an IO thread, so that it ends with the server and closes its copies of the sockets.
        runtime.spawn(async move {
            tokio::select! {
                () = port.offer(&shared) => {}
                () = shared.life.stopped() => {}
            }
        });
    }
    Ok(addr)
}

/// Binds a port exclusively. Returns its address, and a socket for each IO thread.
pub(super) fn bind(
    addr: SocketAddr,
    io_threads: usize,
) -> Result<(SocketAddr, Vec<QuicSocket>, Option<SharedPort>), RpcError> {
    let sockets = port::bind(addr, io_threads).map_err(|error| not_bound(addr, error))?;
    let addr = sockets[0].local_addr().map_err(|error| not_bound(addr, error))?;
    let of_thread = |(socket, steering)| match io_threads {
        1 => QuicSocket::System(socket),
        _ => QuicSocket::Steered(socket, steering),
    };
    Ok((addr, sockets.into_iter().zip(Steering::group(io_threads)).map(of_thread).collect(), None))
}

/// Runs an IO thread until the server stops.
fn run(index: usize, socket: QuicSocket, shared: Arc<ServerShared>, ready: oneshot::Sender<Result<Handle, RpcError>>) {
    let runtime = match io_runtime() {
        Ok(runtime) => runtime,
        Err(error) => {
            // The receiver is gone if `start` was cancelled.
            let _ = ready.send(Err(not_started(error)));
            return;
        }
    };
    runtime.block_on(async {
        match open(index, socket, &shared) {
            Ok(endpoint) => {
                let _ = ready.send(Ok(Handle::current()));
                accept(endpoint, shared).await;
            }
            Err(error) => {
                let _ = ready.send(Err(error));
            }
        }
    });
}

/// Creates the runtime of an IO thread.
fn io_runtime() -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().event_interval(EVENT_INTERVAL).global_queue_interval(GLOBAL_QUEUE_INTERVAL).build()
}

pub(super) type OpenEndpoint = (ServerEndpoint, Admission, SocketHandle);

/// Opens the endpoint of an IO thread.
pub(super) fn open(index: usize, socket: QuicSocket, shared: &Arc<ServerShared>) -> Result<OpenEndpoint, RpcError> {
    let settings = shared.config.settings();
    let (tls, rejection) = tls::server_tls(&shared.config)?;
    let endpoint = ServerEndpointSettings {
        connection: &settings.connection,
        handshake_timeout: settings.handshake_timeout,
        handshakes_in_flight_max: settings.limits.handshakes_in_flight_max.div_ceil(settings.io_threads),
        reset_secret: settings.first_identity.key_pair().reset_secret().of_endpoint(index),
        // s2n-quic cannot stop accepting connections, but it lets the application refuse each of them.
        admits: {
            let shared = Arc::clone(shared);
            Box::new(move |peer| !shared.life.is_draining() && shared.admits_connection(peer))
        },
        counts: {
            let shared = Arc::clone(shared);
            Box::new(move |peer| Box::new(shared.addresses.count(peer.ip())))
        },
        connections: {
            let shared = Arc::clone(shared);
            Box::new(move |peer| shared.addresses.connections(peer.ip()).1)
        },
        on_rejected: settings.verifies_clients().then(|| -> OnRejected {
            let shared = Arc::clone(shared);
            Box::new(move |peer, alert| {
                if let Some(reason) = rejection.take(alert) {
                    shared.refusals.count(Refusal::Certificate);
                    shared.log_refusal_with(peer, "client refused: ", reason);
                }
            })
        }),
    };
    quic::server_endpoint(socket, tls, endpoint)
}

/// Accepts connections until the server stops, and then waits until they are closed.
pub(super) async fn accept((mut endpoint, admission, socket): OpenEndpoint, shared: Arc<ServerShared>) {
    let keep_alive = shared.config.settings().connection.keep_alive_interval.is_some();
    let message_bytes = shared.message_bytes.of_thread();
    let mut connections = JoinSet::new();
    let stopped = shared.life.stopped();
    tokio::pin!(stopped);
    loop {
        tokio::select! {
            // Finished tasks are removed first, so that they do not accumulate while connections arrive quickly.
            biased;
            () = &mut stopped => break,
            Some(_) = connections.join_next() => {}
            accepted = endpoint.accept() => match accepted {
                Some(mut connection) => {
                    admission.handshake_done(&connection.handle());
                    // This fails if the connection is closed already, which its task will notice.
                    let _ = connection.keep_alive(keep_alive);
                    let (shared, message_bytes) = (Arc::clone(&shared), Arc::clone(&message_bytes));
                    connections.spawn(connection::serve(connection, socket.clone(), shared, message_bytes));
                }
                None => break,
            },
        }
    }
    let close = async {
        while connections.join_next().await.is_some() {}
        // s2n-quic cannot wait until the close frames are sent. Tasks of this runtime send them, and the runtime ends
        // when this function returns.
        tokio::time::sleep(CLOSE_GRACE).await;
    };
    tokio::select! {
        () = close => {}
        () = refuse(&mut endpoint) => {}
    }
}

/// Closes connections whose handshakes complete after the server has stopped, so that their clients do not wait for a
/// timeout.
async fn refuse(endpoint: &mut ServerEndpoint) {
    while let Some(connection) = endpoint.accept().await {
        quic::close(&connection.handle(), CloseCode::Drained);
    }
    pending().await
}

pub(super) fn not_bound(addr: SocketAddr, error: io::Error) -> RpcError {
    let message = match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!(
                "cannot listen on {addr}: the address is in use; stop the other server, or bind another port or port 0"
            )
        }
        _ => format!("cannot listen on {addr}: {error}; check that this machine has the address"),
    };
    RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
}

fn not_started(error: io::Error) -> RpcError {
    let message = "cannot start an IO thread; check the limits of threads and open files";
    RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
}

pub(super) struct CloseOnDrop(pub(super) Arc<Semaphore>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The time to send close frames: a few iterations of the event loop.
const CLOSE_GRACE: Duration = Duration::from_millis(10);

/// The number of task polls after which the runtime checks for packets. The task of a stream may take half a
/// millisecond for each poll, so with tokio's default of 61 a single busy client would delay others by 10 ms or more
/// (`benches/attacks`, `void-frames`).
const EVENT_INTERVAL: u32 = 4;

/// While an IO thread is busy, one of this many polls is for a task that another thread has woken, for example to send
/// the response of an offloaded handler. These tasks wait in a common queue. With tokio's default of 31, a busy client
/// with 1,000 such responses could delay other clients by a second. With 1, the other tasks could starve.
const GLOBAL_QUEUE_INTERVAL: u32 = 2;

#[cfg(test)]
mod tests {
    use std::{
        future::poll_fn,
        sync::atomic::{AtomicUsize, Ordering},
        task::Poll,
    };

    use super::*;

    #[test]
    fn busy_tasks_leave_half_of_the_polls_to_tasks_woken_by_other_threads() {
        const TASKS: usize = 100;
        let busy_polls = Arc::new(AtomicUsize::new(0));
        let polls = Arc::clone(&busy_polls);
        io_runtime().expect("a runtime").block_on(async {
            tokio::spawn(poll_fn(move |cx| {
                polls.fetch_add(1, Ordering::Relaxed);
                cx.waker().wake_by_ref();
                Poll::<()>::Pending
            }));
            let runtime = Handle::current();
            let spawn = move || (0..TASKS).map(|_| runtime.spawn(async {})).collect::<Vec<_>>();
            for task in thread::spawn(spawn).join().expect("no panic") {
                task.await.expect("no panic");
            }
        });
        let busy_polls = busy_polls.load(Ordering::Relaxed);
        assert!(busy_polls <= 2 * TASKS, "{busy_polls}");
    }
}
