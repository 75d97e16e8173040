//! Lets clients with different addresses take turns to start offloaded handlers.
//!
//! The application runtime runs tasks in the order in which they were spawned. A client with thousands of calls in
//! flight would therefore delay the handlers of all other clients. This is fair queueing as in RFC 970, with one queue
//! for each address.

use std::{
    collections::{HashMap, VecDeque},
    future::Future,
    mem,
    net::IpAddr,
    pin::Pin,
    ptr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{runtime::Handle, task::yield_now, time::timeout};

use super::{handler_task::SpawnHandler, shared::ConnectionShared};
use crate::transport::quic::network;

/// The queues of handlers that wait for their first poll.
pub(crate) struct FairQueue {
    runtime: Handle,
    /// The maximum value of [`State::starting`].
    starting_max: usize,
    state: Mutex<State>,
}

/// The caller of a handler.
#[derive(Clone, Copy)]
struct Caller {
    address: IpAddr,
    connection: ConnectionId,
}

/// Distinguishes the connections of an address.
type ConnectionId = usize;

#[derive(Default)]
struct State {
    /// The number of handlers that were passed to the runtime, but not polled yet.
    starting: usize,
    /// The handlers of each address that were not passed to the runtime yet.
    waiting: HashMap<IpAddr, VecDeque<(ConnectionId, BoxFuture<'static, ()>)>>,
    /// The addresses in `waiting`, in the order of their turns.
    turns: VecDeque<IpAddr>,
}

impl FairQueue {
    pub(super) fn new(runtime: Handle) -> Arc<Self> {
        let starting_max = STARTING_PER_THREAD * runtime.metrics().num_workers();
        Arc::new(Self { runtime, starting_max, state: Mutex::default() })
    }

    /// Runs a handler as a task. If many others are starting, it waits for the turn of the caller's address.
    fn spawn(self: &Arc<Self>, caller: Caller, handler: impl Future<Output = ()> + Send + 'static) {
        {
            let mut state = self.state.lock();
            if state.starting >= self.starting_max {
                return state.push(caller, Box::pin(handler));
            }
            state.starting += 1;
        }
        self.start(handler);
    }

    /// Moves the handlers of a connection to the front of the queue of its address.
    fn move_to_front(&self, caller: Caller) {
        if let Some(queue) = self.state.lock().waiting.get_mut(&caller.address) {
            let (front, rest): (VecDeque<_>, _) = queue.drain(..).partition(|(id, _)| *id == caller.connection);
            *queue = front;
            queue.extend(rest);
        }
    }

    fn start(self: &Arc<Self>, handler: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(Starting { place: Place(Some(Arc::clone(self))), handler });
    }

    /// Records that a handler has started. If others are waiting, its place goes to a task that runs the next one.
    /// `turn` is the number of handlers that this place has started since it last stepped aside.
    fn on_started(self: &Arc<Self>, turn: u32) {
        {
            let mut state = self.state.lock();
            if state.turns.is_empty() {
                state.starting -= 1;
                return;
            }
        }
        let mut place = Place(Some(Arc::clone(self)));
        self.runtime.spawn(async move {
            // Tasks that IO threads have spawned or woken are in the runtime's common queue. A thread takes few of them
            // while its own queue has tasks, so this one sometimes steps aside until they have run, or for up to 61
            // polls.
            let has_others = |queue: &Arc<Self>| queue.runtime.metrics().global_queue_depth() > 0;
            let steps_aside = turn >= STARTS_PER_TURN && place.0.as_ref().is_some_and(has_others);
            if steps_aside {
                // tokio wakes a task that yields only when its thread has nothing else to do. The timeout is for
                // threads that are blocked by a handler.
                let _ = timeout(ASIDE_MAX, yield_now()).await;
            }
            let Some(queue) = place.0.take() else { return };
            let handler = queue.state.lock().pop();
            queue.on_started(if steps_aside { 1 } else { turn.saturating_add(1) });
            if let Some(handler) = handler {
                handler.await;
            }
        });
        // tokio runs the task that was spawned last on this thread, after the handler that is starting now. The empty
        // task takes this place, so that any thread can run the other one.
        self.runtime.spawn(async {});
    }
}

impl SpawnHandler for ConnectionShared {
    /// Runs the handler on the application runtime. While that is busy, the handler waits for the turn of the client's
    /// address.
    fn spawn_handler(&self, handler: impl Future<Output = ()> + Send + 'static) {
        self.server.handlers.spawn(self.caller(), handler);
    }
}

impl ConnectionShared {
    /// Lets the waiting handlers of this connection start before the others of its address. A cancelled call releases
    /// its memory and its permit only when it is polled.
    pub(super) fn start_handlers_first(&self) {
        self.server.handlers.move_to_front(self.caller());
    }

    fn caller(&self) -> Caller {
        Caller { address: network(self.peer.ip()), connection: ptr::from_ref(self).addr() }
    }
}

impl State {
    fn push(&mut self, Caller { address, connection }: Caller, handler: BoxFuture<'static, ()>) {
        let queue = self.waiting.entry(address).or_default();
        if queue.is_empty() {
            self.turns.push_back(address);
        }
        queue.push_back((connection, handler));
    }

    /// Removes the next handler of the address whose turn it is.
    fn pop(&mut self) -> Option<BoxFuture<'static, ()>> {
        let address = self.turns.pop_front()?;
        let queue = self.waiting.get_mut(&address)?;
        let handler = queue.pop_front().map(|(_, handler)| handler);
        if queue.is_empty() {
            self.waiting.remove(&address);
        } else {
            self.turns.push_back(address);
        }
        handler
    }
}

/// The place of a starting handler among the [`starting_max`](FairQueue::starting_max) ones. Empty once it has started.
struct Place(Option<Arc<FairQueue>>);

impl Drop for Place {
    /// If the handler never started, the runtime is shutting down. So drops all waiting handlers as well.
    fn drop(&mut self) {
        let Some(queue) = self.0.take() else { return };
        let waiting = {
            let mut state = queue.state.lock();
            state.starting -= 1;
            state.turns.clear();
            mem::take(&mut state.waiting)
        };
        drop(waiting);
    }
}

pin_project_lite::pin_project! {
    /// A handler that counts as starting until its first poll.
    struct Starting<F> {
        place: Place,
        #[pin]
        handler: F,
    }
}

impl<F: Future<Output = ()>> Future for Starting<F> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = self.project();
        if let Some(queue) = this.place.0.take() {
            queue.on_started(STARTS_PER_TURN);
        }
        this.handler.poll(cx)
    }
}

/// The maximum number of starting handlers for each thread of the runtime. Enough that a thread never waits for this
/// queue.
const STARTING_PER_THREAD: usize = 2;

/// The number of handlers that a place starts before it steps aside for tasks of IO threads.
const STARTS_PER_TURN: u32 = 16;

/// The maximum time for which a place steps aside.
const ASIDE_MAX: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use std::{
        net::Ipv4Addr,
        sync::atomic::{AtomicUsize, Ordering},
    };

    use tokio::{runtime::Builder, sync::mpsc};

    use super::*;

    const CALLERS: [Caller; 2] = [caller(1, 1), caller(2, 2)];

    const fn caller(host: u8, connection: ConnectionId) -> Caller {
        Caller { address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, host)), connection }
    }

    #[tokio::test]
    async fn handlers_of_an_evicted_connection_start_before_others_of_its_address() {
        let queue = FairQueue::new(Handle::current());
        let (started, mut order) = mpsc::unbounded_channel();
        for connection in [1; 1000].into_iter().chain([2]) {
            let started = started.clone();
            queue.spawn(caller(1, connection), async move {
                let _ = started.send(connection);
            });
        }
        queue.move_to_front(caller(1, 2));
        let mut first = Vec::new();
        while first.len() <= 1 + queue.starting_max {
            first.extend(order.recv().await);
        }
        assert!(first.contains(&2), "{first:?}");
    }

    #[tokio::test]
    async fn handlers_of_a_busy_client_delay_others_only_briefly() {
        let queue = FairQueue::new(Handle::current());
        let (started, mut order) = mpsc::unbounded_channel();
        for index in 0..1000 {
            let started = started.clone();
            queue.spawn(CALLERS[usize::from(index == 999)], async move {
                let _ = started.send(index);
                yield_now().await;
            });
        }
        drop(started);
        let mut all = Vec::new();
        while let Some(index) = order.recv().await {
            all.push(index);
        }
        let place = all.iter().position(|index| *index == 999).expect("it has run");
        assert!(place <= 1 + queue.starting_max, "{place}");
        all.remove(place);
        assert!(all.is_sorted() && all.len() == 999, "the other client's handlers start in their order");
        assert_eq!(queue.state.lock().starting, 0);
    }

    #[tokio::test]
    async fn waiting_handlers_hardly_delay_tasks_of_other_threads() {
        const TASKS: usize = 100;
        let (queue, started) = (FairQueue::new(Handle::current()), Arc::new(AtomicUsize::new(0)));
        for _ in 0..10_000 {
            let started = Arc::clone(&started);
            queue.spawn(CALLERS[0], async move {
                started.fetch_add(1, Ordering::Relaxed);
            });
        }
        let runtime = Handle::current();
        let spawn = move || (0..TASKS).map(|_| runtime.spawn(async {})).collect::<Vec<_>>();
        for task in std::thread::spawn(spawn).join().expect("no panic") {
            task.await.expect("no panic");
        }
        assert!(started.load(Ordering::Relaxed) < TASKS);
    }

    #[test]
    fn blocked_thread_does_not_stop_other_handlers() {
        const HANDLERS: usize = 100;
        // With this interval, the first thread takes all tasks in their order.
        let mut runtime = Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).global_queue_interval(1000).enable_time().build().expect("a runtime");
        let [first, second] = [(); 2].map(|()| {
            let (release, released) = std::sync::mpsc::channel::<()>();
            let (running, is_running) = std::sync::mpsc::channel();
            runtime.spawn(async move {
                let _ = running.send(());
                let _ = released.recv();
            });
            is_running.recv().expect("a free thread");
            release
        });
        let queue = FairQueue::new(runtime.handle().clone());
        let (started, starts) = std::sync::mpsc::channel();
        for _ in 0..HANDLERS {
            let started = started.clone();
            queue.spawn(CALLERS[0], async move {
                let _ = started.send(());
            });
        }
        (0..10).for_each(|_| drop(runtime.spawn(async {})));
        // Blocks the first thread until all handlers have started on the second one.
        let blocked = runtime.spawn(async move {
            drop(second);
            (0..HANDLERS).all(|_| starts.recv_timeout(Duration::from_secs(60)).is_ok())
        });
        drop(first);
        assert!(runtime.block_on(blocked).expect("no panic"));
    }

    #[test]
    fn shutdown_of_the_runtime_drops_all_handlers() {
        let runtime = Builder::new_current_thread().build().expect("a runtime");
        let queue = FairQueue::new(runtime.handle().clone());
        let kept = Arc::new(());
        for _ in 0..100_000 {
            let kept = Arc::clone(&kept);
            queue.spawn(CALLERS[0], async move { drop(kept) });
        }
        drop(runtime);
        assert_eq!(Arc::strong_count(&kept), 1);
    }
}
