//! Starts and runs a server's IO threads.
//!
//! Each thread has a single-threaded runtime and one listener, so packets, streams and fast handlers need no locks or
//! wakeups between threads. All threads share the port, and the kernel assigns each client to one of them.
//! Byte streams are accepted by the first thread, and assigned to all threads in turn.

use std::{collections::VecDeque, future::pending, io, sync::Arc, thread};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::{Semaphore, mpsc, oneshot},
    task::JoinSet,
    time::sleep,
};

use super::{Server, ServerShared, certificates, peers::Reverse};
use crate::{
    ErrorKind, Executed, PeerIdentity, RpcError,
    carrier::{
        Connected, Ports,
        quic::{CLOSE_GRACE, Listener, Socket},
        tls::ClientCertificate,
    },
    limits::Link,
    proto::CloseCode,
    session::serving::Session,
};

/// A queue to each IO thread, for the tasks of connections that it has not accepted itself. The limits of connections
/// and handshakes bound their lengths.
#[derive(Default)]
pub(super) struct IoThreads(Mutex<VecDeque<mpsc::UnboundedSender<Task>>>);

type Task = BoxFuture<'static, ()>;

impl IoThreads {
    fn add(&self) -> mpsc::UnboundedReceiver<Task> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.0.lock().push_back(sender);
        receiver
    }

    /// Runs a task on the next thread. Drops it if the server has stopped.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut threads = self.0.lock();
        let Some(next) = threads.pop_front() else { return };
        threads.push_back(next.clone());
        drop(threads);
        let _ = next.send(Box::pin(task));
    }
}

/// Starts the IO threads, and sets the server's addresses.
pub(super) async fn start(server: &mut Server) -> Result<(), RpcError> {
    let Server { shared, stopped, local_addr, .. } = server;
    // The semaphore is closed when the last thread ends, or when this function returns an error.
    let last_thread = Arc::new(CloseOnDrop(Arc::clone(stopped)));
    #[cfg(feature = "simulation")]
    if shared.config.settings().connection.simulated_network {
        let (mut addr, mut listener) = (crate::target::NO_ADDR, None);
        if shared.config.settings().listeners.has_quic() {
            let socket;
            (addr, socket) = Socket::bind_simulated(shared.config.settings().bind_addr).await?;
            listener = Some(Listener::open(socket, 0, &shared.config, &shared.host.accounts)?);
        }
        let (tasks, shared) = (shared.io_threads.add(), Arc::clone(shared));
        // The listener is a task on the runtime of its simulated host, so that it ends when the host crashes.
        tokio::spawn(async move {
            accept(listener.as_mut(), tasks, &shared).await;
            if let Some(listener) = listener {
                listener.close_simulated(addr).await;
            }
            drop(last_thread);
        });
        *local_addr = addr;
        return Ok(());
    }
    let Ports { addr, sockets, listeners, shared: shared_port } = Ports::bind(&shared.config).await?;
    *local_addr = addr;
    let (threads, mut sockets) = (shared.config.settings().io_threads.max(sockets.len()), sockets.into_iter());
    let mut first_runtime = None;
    for index in 0..threads {
        let socket = sockets.next();
        let (ready, started) = oneshot::channel();
        let (shared, last_thread) = (Arc::clone(shared), Arc::clone(&last_thread));
        thread::Builder::new()
            .name(format!("rpcnet-io-{index}"))
            .spawn(move || {
                run(index, socket, &shared, ready);
                drop(last_thread);
            })
            .map_err(not_started)?;
        let runtime = started.await.unwrap_or_else(|_| Err(not_started(io::Error::other("the thread panicked"))))?;
        first_runtime.get_or_insert(runtime);
    }
    let Some(runtime) = first_runtime else { return Ok(()) };
    if let Some(mut port) = shared_port {
        port.begin().await?;
        let shared = Arc::clone(shared);
        // This task runs on an IO thread, so that it ends with the server and closes its copies of the sockets.
        runtime.spawn(async move {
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
        let listener = {
            let _entered = runtime.enter();
            crate::carrier::tcp::Listener::new(listener).map_err(not_started)?
        };
        runtime.spawn(super::streams::accept(listener, Arc::clone(shared)));
    }
    #[cfg(not(feature = "tcp"))]
    drop(listeners);
    Ok(())
}

/// Starts draining, because another process has taken over the port.
fn on_handed_over(shared: &ServerShared) {
    shared.life().drain(None);
    shared.handed_over.send_replace(true);
    // The hooks start after `handed_over` is set, because they can read it.
    shared.hooks.start_drain_hooks(&shared.host.application).detach_all();
}

/// Runs an IO thread until the server stops.
fn run(
    index: usize,
    socket: Option<Socket>,
    shared: &Arc<ServerShared>,
    ready: oneshot::Sender<Result<Handle, RpcError>>,
) {
    let opened = io_runtime().map_err(not_started).and_then(|runtime| {
        let open = async {
            socket.map(|socket| Listener::open(socket, index, &shared.config, &shared.host.accounts)).transpose()
        };
        Ok((runtime.block_on(open)?, runtime))
    });
    let tasks = shared.io_threads.add();
    // The receiver is gone if `start` was cancelled.
    let _ = ready.send(opened.as_ref().map(|(_, runtime)| runtime.handle().clone()).map_err(RpcError::clone));
    if let Ok((mut listener, runtime)) = opened {
        runtime.block_on(async move { accept(listener.as_mut(), tasks, shared).await });
    }
}

/// Creates the runtime of an IO thread.
fn io_runtime() -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().event_interval(EVENT_INTERVAL).global_queue_interval(GLOBAL_QUEUE_INTERVAL).build()
}

/// Accepts connections until the server stops, and then waits until they are closed.
async fn accept(
    mut listener: Option<&mut Listener>,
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
                Some(connected) => drop(connections.spawn(serve(connected, None, Arc::clone(shared)))),
                None => break,
            },
        }
    }
    drop(tasks);
    let close = async {
        while connections.join_next().await.is_some() {}
        // The connections that the server has opened itself are not among these tasks.
        shared.life().wait_for(|| shared.life().connections() == 0).await;
        // Tasks of this runtime send the close frames, and the runtime ends when this function returns.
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

async fn next(listener: &mut Option<&mut Listener>) -> Option<Connected> {
    match listener {
        Some(listener) => listener.accept().await,
        None => pending().await,
    }
}

/// Serves a connection until either end closes it. `identity` is that of a client without a certificate.
pub(super) async fn serve(
    (connection, mut acceptor): Connected,
    identity: Option<PeerIdentity>,
    shared: Arc<ServerShared>,
) {
    let (accounts, counted) = (&shared.host.accounts, shared.life().open_connection());
    if counted.number() > accounts.limits.max_connections {
        // Several IO threads may each have admitted a client when there was room for only one more.
        accounts.refuse_connection(connection.peer_addr());
        return connection.close(CloseCode::Done);
    }
    let certificate = ClientCertificate::new(&shared.config, connection.take_certificates());
    let identity = certificate.as_ref().map(|client| client.identity.clone()).or(identity);
    let calls_clients = shared.config.settings().connection.is_duplex;
    let reverse = calls_clients.then(|| Reverse::new(&shared, &connection, identity.clone()));
    let session = Session::new(&shared.host, &connection, identity, reverse.as_ref().map(Reverse::duplex));
    let aged = certificates::replace_when_old(&shared, &session, connection.peer_addr(), certificate.as_ref());
    let Some(reverse) = reverse else { return session.serve(acceptor, aged).await };
    let requests = acceptor.split_off();
    let end = async {
        tokio::select! {
            code = aged => code,
            code = reverse.run(&session, (Arc::clone(&connection), acceptor)) => code,
        }
    };
    // The future is boxed, so that the connections of other servers stay small.
    Box::pin(session.serve(requests, end)).await;
}

fn not_started(error: io::Error) -> RpcError {
    let message = "cannot start an IO thread; check the limits of threads and open files";
    RpcError::new(ErrorKind::Io, Executed::No, message).with_source(error)
}

struct CloseOnDrop(Arc<Semaphore>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}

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
