//! Starts and ends a server's listeners and connections on its IO runtimes.
//!
//! By default, the only IO runtime is the application's, so a call passes from the socket to its handler and back
//! without a thread switch. Otherwise, each [IO thread](super::io_thread) is one.
//!
//! The endpoints share the QUIC port, and the kernel assigns each client to one. Byte streams are accepted by the first
//! runtime, and assigned to all in turn.

use std::{collections::VecDeque, future::pending, io, sync::Arc, thread};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::{SetOnce, mpsc, oneshot},
    task::JoinSet,
    time::sleep,
};

use super::{Server, ServerShared, connection::serve};
use crate::{
    ErrorKind, Executed, RpcError,
    call::Link,
    carrier::{CLOSE_GRACE, Connected, HandshakeAdmission, Ports, QuicListener, QuicSocket},
    sys::spawn_on,
    wire::{CloseCode, DEPTH_DEFAULT},
};

/// A queue to each IO runtime, for the tasks of connections that it has not accepted itself. The limits of connections
/// and handshakes bound their lengths.
#[derive(Default)]
pub(super) struct IoRuntimes(Mutex<VecDeque<mpsc::UnboundedSender<Task>>>);

type Task = BoxFuture<'static, ()>;

impl IoRuntimes {
    fn add(&self) -> mpsc::UnboundedReceiver<Task> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.0.lock().push_back(sender);
        receiver
    }

    /// Runs a task on the next runtime. Drops it if the server has stopped.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut runtimes = self.0.lock();
        let Some(next) = runtimes.pop_front() else { return };
        runtimes.push_back(next.clone());
        drop(runtimes);
        let _ = next.send(Box::pin(task));
    }
}

/// Starts listening, and sets the server's addresses.
pub(super) async fn start(server: &mut Server) -> Result<(), RpcError> {
    let shared = &server.shared;
    // The semaphore is closed when the last task with a socket has ended, or when this function returns an error.
    let running = Arc::new(SetOnDrop(Arc::clone(&server.stopped)));
    let Ports { addr, sockets, listeners, shared: shared_port } =
        Ports::bind(&shared.config, endpoints(shared)).await?;
    server.local_addr = addr;
    let settings = shared.config.settings();
    let mut runtimes = Vec::new();
    for index in 0..settings.io_runtimes() {
        runtimes.push(IoRuntime::start(index, shared, &running).await?);
    }
    let admission =
        HandshakeAdmission::new(settings.limits.handshakes_in_flight_max, Arc::clone(&shared.host.accounts));
    // Each runtime serves byte streams, even if it gets no socket.
    let acceptors = runtimes.len().max(sockets.len());
    let mut sockets = sockets.into_iter();
    for runtime in runtimes.iter().cycle().take(acceptors) {
        runtime.start_accepting(sockets.next(), &admission, shared, &running)?;
    }
    let first = &runtimes[0].handle;
    if let Some(mut port) = shared_port {
        port.begin().await?;
        let shared = Arc::clone(shared);
        running.spawn(first, async move {
            tokio::select! {
                () = port.offer(|| on_handed_over(&shared)) => {}
                () = shared.life().stopped() => {}
            }
        });
    }
    #[cfg(feature = "websocket")]
    {
        server.plaintext_websocket_addr = listeners.iter().find_map(|listener| listener.websocket_addr());
    }
    #[cfg(feature = "tcp")]
    for listener in listeners {
        let _entered = first.enter();
        let listener = crate::carrier::TcpListener::new(listener).map_err(not_started)?;
        running.spawn(first, super::streams::accept(listener, Arc::clone(shared)));
    }
    #[cfg(not(feature = "tcp"))]
    drop(listeners);
    shared.watch_pools();
    shared.watch_activity();
    Ok(())
}

/// Returns the number of QUIC endpoints to bind. A server can inherit more in a hand-over.
fn endpoints(shared: &ServerShared) -> usize {
    if !(shared.host.shares_runtime && cfg!(linux)) {
        return shared.config.settings().io_runtimes();
    }
    // Sessions and handlers keep at least one worker busy. A further endpoint would only make the batches smaller.
    let workers = shared.host.application.metrics().num_workers();
    (workers - 1).clamp(1, DEFAULT_ENDPOINTS_MAX)
}

/// Limits the sockets, and the memory that each endpoint needs for itself.
const DEFAULT_ENDPOINTS_MAX: usize = 32;

/// A runtime for endpoints and sessions.
struct IoRuntime {
    handle: Handle,
    /// `None` for the application runtime. The thread ends with its last endpoint.
    thread: Option<Arc<IoThread>>,
}

impl IoRuntime {
    async fn start(index: usize, shared: &ServerShared, running: &Arc<SetOnDrop>) -> Result<Self, RpcError> {
        // A simulated server runs on the runtime of its host, so that it ends when the host crashes.
        if shared.host.shares_runtime || shared.config.settings().connection.is_simulated() {
            return Ok(Self { handle: shared.host.application.clone(), thread: None });
        }
        let thread = IoThread::start(index, shared.host.accounts.limits.depth_max, Arc::clone(running)).await?;
        Ok(Self { handle: thread.runtime.clone(), thread: Some(Arc::new(thread)) })
    }

    /// Starts a task that accepts connections from `socket` and from [`IoRuntimes`].
    fn start_accepting(
        &self,
        socket: Option<QuicSocket>,
        admission: &HandshakeAdmission,
        shared: &Arc<ServerShared>,
        running: &Arc<SetOnDrop>,
    ) -> Result<(), RpcError> {
        let _entered = self.handle.enter();
        let mut listener = socket.map(|socket| QuicListener::open(socket, &shared.config, admission)).transpose()?;
        let tasks = shared.io_runtimes.add();
        let shared = Arc::clone(shared);
        let thread = self.thread.clone();
        running.spawn(&self.handle, async move {
            accept(listener.as_mut(), tasks, &shared).await;
            if let Some(listener) = listener {
                listener.close().await;
            }
            drop(thread);
        });
        Ok(())
    }
}

/// Starts draining, because another process has taken over the port.
fn on_handed_over(shared: &ServerShared) {
    shared.life().drain(None);
    shared.handed_over.send_replace(true);
    // The hooks start after `handed_over` is set, because they can read it.
    shared.hooks.start_drain_hooks(&shared.host.application).detach_all();
}

/// Accepts connections until the server stops, and then waits until they are closed.
async fn accept(
    mut listener: Option<&mut QuicListener>,
    mut tasks: mpsc::UnboundedReceiver<Task>,
    shared: &Arc<ServerShared>,
) {
    let mut connections = JoinSet::new();
    let mut stopped = std::pin::pin!(shared.life().stopped());
    loop {
        tokio::select! {
            // Finished tasks are removed first, so that they do not accumulate while connections arrive quickly.
            biased;
            () = &mut stopped => break,
            Some(_) = connections.join_next() => {}
            Some(task) = tasks.recv() => drop(connections.spawn(task)),
            accepted = next(&mut listener) => match accepted {
                Some(connected) => drop(connections.spawn(serve(connected, None, None, None, Arc::clone(shared)))),
                None => break,
            },
        }
    }
    drop(tasks);
    let close = async {
        while connections.join_next().await.is_some() {}
        // The connections that the server has opened itself are not among these tasks.
        shared.life().wait_for(|| shared.life().connections() == 0).await;
        // The endpoint sends the close frames, and ends when this function returns.
        sleep(CLOSE_GRACE).await;
    };
    // Connections whose handshakes complete only now are closed, so that their clients do not wait for a timeout.
    let refuse = async {
        while let Some((connection, _)) = next(&mut listener).await {
            connection.close(CloseCode::Drained);
        }
        pending().await
    };
    tokio::select! {
        () = close => {}
        () = refuse => {}
    }
}

async fn next(listener: &mut Option<&mut QuicListener>) -> Option<Connected> {
    match listener {
        Some(listener) => listener.accept().await,
        None => pending().await,
    }
}

/// A guard that completes [`Server::stopped`].
struct SetOnDrop(Arc<SetOnce<()>>);

impl SetOnDrop {
    /// Spawns a task whose end [`Server::stopped`] waits for.
    fn spawn(self: &Arc<Self>, runtime: &Handle, task: impl Future<Output = ()> + Send + 'static) {
        let running = Arc::clone(self);
        spawn_on(runtime, async move {
            task.await;
            drop(running);
        });
    }
}

impl Drop for SetOnDrop {
    fn drop(&mut self) {
        let _ = self.0.set(());
    }
}

/// The handle of an IO thread, which runs until the handle is dropped.
pub(super) struct IoThread {
    pub(super) runtime: Handle,
    _running: oneshot::Sender<()>,
}

impl IoThread {
    /// Starts a thread whose handlers can follow values of `depth_max` levels. It drops `kept` when it has dropped its
    /// tasks.
    pub(super) async fn start(index: usize, depth_max: u16, kept: impl Send + 'static) -> Result<Self, RpcError> {
        let (ready, started) = oneshot::channel();
        let (running, dropped) = oneshot::channel();
        let run = move || {
            let runtime = io_runtime();
            let handle = runtime.as_ref().map(|runtime| runtime.handle().clone());
            // The receiver is gone if the start was cancelled.
            let _ = ready.send(handle.map_err(|error| io::Error::new(error.kind(), error.to_string())));
            if let Ok(runtime) = runtime {
                let _ = runtime.block_on(dropped);
            }
            drop(kept);
        };
        let mut thread = thread::Builder::new().name(format!("rpcnet-io-{index}"));
        if depth_max > DEPTH_DEFAULT {
            thread = thread.stack_size(STACK_BYTES + usize::from(depth_max) * STACK_BYTES_PER_LEVEL);
        }
        thread.spawn(run).map_err(not_started)?;
        let runtime = started.await.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")));
        Ok(Self { runtime: runtime.map_err(not_started)?, _running: running })
    }
}

/// Creates the runtime of an IO thread.
fn io_runtime() -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().event_interval(EVENT_INTERVAL).global_queue_interval(GLOBAL_QUEUE_INTERVAL).build()
}

pub(super) fn not_started(error: io::Error) -> RpcError {
    let message = "cannot start an IO thread; check the limits of threads and open files";
    RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
}

/// The default of Rust's threads, and what the book advises for each permitted level beyond the default depth.
const STACK_BYTES: usize = 2 << 20;
const STACK_BYTES_PER_LEVEL: usize = 8 << 10;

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
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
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
