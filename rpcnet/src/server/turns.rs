//! Lets the tasks of an address take turns on an IO thread.
//!
//! The runtime divides its time among tasks, so a client with many tasks would get most of it. One packet can open
//! hundreds of streams, each of which gets a task, and a client can keep hundreds of lanes busy. Limits for each
//! connection are not sufficient, because a client can have many connections.

use std::{
    collections::HashMap,
    future::poll_fn,
    mem,
    sync::Arc,
    task::Poll,
    thread::{self, ThreadId},
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::{sync::Mutex as FairMutex, task::yield_now};

/// The tasks of an address that wait for their turn. Each IO thread has its own queue, so that a busy or blocked thread
/// does not delay the tasks of other threads.
#[derive(Debug, Default)]
pub(super) struct TurnQueues(Mutex<HashMap<ThreadId, Arc<FairMutex<()>>>>);

/// Completes at the start of a task's next turn. It must be polled whenever the task is woken, because the other tasks
/// of the address wait for it.
pub(super) type NextTurn = BoxFuture<'static, ()>;

impl TurnQueues {
    fn of_this_thread(&self) -> Arc<FairMutex<()>> {
        Arc::clone(self.0.lock().entry(thread::current().id()).or_default())
    }

    /// Waits until a lane may serve more requests. Between two turns of an address, all other ready tasks run.
    pub(super) fn next_turn(&self) -> NextTurn {
        let queue = self.of_this_thread();
        Box::pin(async move {
            match queue.try_lock() {
                Ok(_first) => run_ready_tasks().await,
                // The ready tasks run before this one is woken, so it need not yield again.
                Err(_) => drop(queue.lock().await),
            }
        })
    }
}

/// Lets the ready tasks of this thread run. [`yield_now`] would also check for packets, which takes a system call.
async fn run_ready_tasks() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Counts the streams that a connection has accepted in its current turn.
#[derive(Default)]
pub(super) struct AcceptTurns {
    accepted: u32,
    next_turn: Option<NextTurn>,
}

impl AcceptTurns {
    /// Records an accepted stream. At the end of a turn, joins a queue if `has_other_clients` returns `true`.
    pub(super) fn record(&mut self, queues: &TurnQueues, has_other_clients: impl FnOnce() -> bool) {
        self.accepted = (self.accepted + 1) % STREAMS_PER_TURN;
        if self.accepted == 0 && has_other_clients() {
            let queue = queues.of_this_thread();
            self.next_turn = Some(Box::pin(async move {
                let _first = queue.lock().await;
                yield_now().await;
            }));
        }
    }

    /// Waits until the connection may accept another stream. Between two turns of an address, the runtime runs other
    /// tasks and checks for packets.
    ///
    /// # Cancel safety
    ///
    /// The connection keeps its place in the queue. So this method must be called again soon, because the other
    /// connections of the address wait for it.
    pub(super) async fn wait(&mut self) {
        if let Some(next_turn) = &mut self.next_turn {
            next_turn.await;
            self.next_turn = None;
        }
    }
}

/// The number of streams that a connection accepts before other tasks can run.
const STREAMS_PER_TURN: u32 = 32;

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicU32, Ordering},
        time::Duration,
    };

    use futures::FutureExt;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_the_turns_of_an_address() {
        const CONNECTIONS: u32 = 20;
        const STREAMS: u32 = 10 * STREAMS_PER_TURN;
        let (queue, accepted) = (Arc::new(TurnQueues::default()), Arc::new(AtomicU32::new(0)));
        for _ in 0..CONNECTIONS {
            let (queue, accepted) = (Arc::clone(&queue), Arc::clone(&accepted));
            tokio::spawn(async move {
                let mut turns = AcceptTurns::default();
                for _ in 0..STREAMS {
                    turns.wait().await;
                    accepted.fetch_add(1, Ordering::Relaxed);
                    turns.record(&queue, || true);
                }
            });
        }
        let other_task = tokio::spawn(async move {
            let mut before = accepted.load(Ordering::Relaxed);
            assert_eq!(before, CONNECTIONS * STREAMS_PER_TURN, "the first turn of each connection starts at once");
            while before < CONNECTIONS * STREAMS {
                yield_now().await;
                let now = accepted.load(Ordering::Relaxed);
                // Tasks that have yielded continue in any order, so two turns may follow each other.
                assert!(now - before <= 2 * STREAMS_PER_TURN, "{before} to {now}");
                before = now;
            }
        });
        other_task.await.expect("no panic");
    }

    #[tokio::test]
    async fn an_address_with_many_lanes_gets_as_many_batches_as_others() {
        const BATCHES: u32 = 1000;
        let total = Arc::new(AtomicU32::new(0));
        let serve = |queues: Arc<TurnQueues>| {
            let total = Arc::clone(&total);
            tokio::spawn(async move {
                let mut served = 0;
                while total.fetch_add(1, Ordering::Relaxed) < BATCHES {
                    served += 1;
                    queues.next_turn().await;
                }
                served
            })
        };
        let crowded = Arc::new(TurnQueues::default());
        let _lanes: Vec<_> = (0..50).map(|_| serve(Arc::clone(&crowded))).collect();
        let served = serve(Arc::default()).await.expect("no panic");
        assert!((BATCHES * 45 / 100..BATCHES * 55 / 100).contains(&served), "{served}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_blocked_thread_does_not_delay_other_threads() {
        let queues = TurnQueues::default();
        let end_turn = || {
            let mut turns = AcceptTurns::default();
            (0..STREAMS_PER_TURN).for_each(|_| turns.record(&queues, || true));
            assert!(turns.wait().now_or_never().is_none());
            turns
        };
        let _blocked = thread::scope(|scope| scope.spawn(end_turn).join().expect("no panic"));
        timeout(Duration::from_secs(1), end_turn().wait()).await.expect("the next turn starts");
    }

    #[test]
    fn an_address_without_other_clients_does_not_wait() {
        let (queue, mut turns) = (TurnQueues::default(), AcceptTurns::default());
        for _ in 0..10 * STREAMS_PER_TURN {
            assert!(turns.wait().now_or_never().is_some());
            turns.record(&queue, || false);
        }
    }
}
