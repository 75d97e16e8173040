//! Starts and ends a server's listeners and connections on its IO runtimes.
//!
//! By default, the only IO runtime is the application's, so a call passes from the socket to its handler and back
//! without a thread switch. Otherwise, each [IO thread](super::io_thread) is one. All of them share the QUIC port, and
//! the kernel assigns each client to one. Byte streams are accepted by the first, and assigned to all in turn.

use std::{collections::VecDeque, future::pending, sync::Arc};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{runtime::Handle, sync::mpsc, task::JoinSet, time::sleep};

use super::{Server, ServerShared, connection::serve, io_thread::IoThread};
use crate::{
    RpcError,
    carrier::{
        Connected, Ports,
        quic::{CLOSE_GRACE, Listener, Socket},
    },
    limits::Link,
    proto::CloseCode,
    sys::Latch,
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
    let Ports { addr, sockets, listeners, shared: shared_port } = Ports::bind(&shared.config).await?;
    server.local_addr = addr;
    let runtimes = shared.config.settings().io_runtimes().max(sockets.len());
    let mut sockets = sockets.into_iter();
    let first = start_runtime(0, sockets.next(), shared, &running).await?;
    for index in 1..runtimes {
        start_runtime(index, sockets.next(), shared, &running).await?;
    }
    if let Some(mut port) = shared_port {
        port.begin().await?;
        let shared = Arc::clone(shared);
        running.spawn(&first, async move {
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
        let listener = crate::carrier::tcp::Listener::new(listener).map_err(super::io_thread::not_started)?;
        running.spawn(&first, super::streams::accept(listener, Arc::clone(shared)));
    }
    #[cfg(not(feature = "tcp"))]
    drop(listeners);
    shared.watch_pools();
    Ok(())
}

/// Starts accepting connections on an IO runtime, and returns the runtime.
async fn start_runtime(
    index: usize,
    socket: Option<Socket>,
    shared: &Arc<ServerShared>,
    running: &Arc<SetOnDrop>,
) -> Result<Handle, RpcError> {
    // A simulated server runs on the runtime of its host, so that it ends when the host crashes.
    let is_simulated = shared.config.settings().connection.is_simulated();
    let needs_thread = index > 0 || !shared.host.shares_runtime;
    let thread = match needs_thread && !is_simulated {
        true => Some(IoThread::start(index, Arc::clone(running)).await?),
        false => None,
    };
    let runtime = thread.as_ref().map_or(&shared.host.application, |thread| &thread.runtime).clone();
    let _entered = runtime.enter();
    let open = |socket| Listener::open(socket, index, &shared.config, &shared.host.accounts);
    let mut listener = socket.map(open).transpose()?;
    let tasks = shared.io_runtimes.add();
    let shared = Arc::clone(shared);
    running.spawn(&runtime, async move {
        accept(listener.as_mut(), tasks, &shared).await;
        if let Some(listener) = listener {
            listener.close().await;
        }
        drop(thread);
    });
    Ok(runtime.clone())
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

async fn next(listener: &mut Option<&mut Listener>) -> Option<Connected> {
    match listener {
        Some(listener) => listener.accept().await,
        None => pending().await,
    }
}

/// A guard that sets the latch of [`Server::stopped`].
struct SetOnDrop(Arc<Latch>);

impl SetOnDrop {
    /// Spawns a task whose end [`Server::stopped`] waits for.
    fn spawn(self: &Arc<Self>, runtime: &Handle, task: impl Future<Output = ()> + Send + 'static) {
        let running = Arc::clone(self);
        runtime.spawn(async move {
            task.await;
            drop(running);
        });
    }
}

impl Drop for SetOnDrop {
    fn drop(&mut self) {
        self.0.set();
    }
}
