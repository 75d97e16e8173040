//! Runs long polls without delaying the connections that share their runtime.
//!
//! The thread passes its other tasks to a new worker (`block_in_place`), and the system divides the cores between the
//! two. The poll keeps a thread of the application runtime, with its stack size and its thread-local values.
//!
//! Only as many polls of a method compute at once as the runtime has workers. So a handler waits for a core as a task
//! waits for a worker. A blocked thread needs no core, and may be waiting for the next handler. While handlers wait,
//! one of them therefore asks the system which threads are blocked, and raises the limit for these. All
//! polls also count towards the runtime's [spare threads](super::spare_threads).

use std::{
    collections::HashMap,
    convert::Infallible,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Mutex as AsyncMutex, OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, sleep_until},
};

use super::{
    backlog::{Backlog, TimeLimit},
    spare_threads::{MethodThreads, POLLS_MAX, Stage, ThreadPermit},
};
use crate::{
    limits::{STARTS_PER_THREAD, Share},
    sys::{SCHEDULING_DELAY_MAX, SystemThread},
    target::PeerKey,
};

/// The cores for one kind of computation. The semaphores are never closed.
pub(super) struct Cores {
    workers: usize,
    /// The places of each peer in the queue. They are few, so that other peers get their turn.
    places: Mutex<HashMap<(PeerKey, Stage), Weak<Semaphore>>>,
    spare_threads: MethodThreads,
    /// One permit for each further poll that may begin.
    queue: Arc<Semaphore>,
    backlog: Backlog,
    polls: Mutex<Polls>,
    /// The time of the next check for blocked threads. Locked by the waiter that makes it.
    next_check: AsyncMutex<Instant>,
    /// Locked by the continuing handler that has waited longest.
    oldest: AsyncMutex<()>,
}

/// The polls in progress.
struct Polls {
    threads: Vec<SystemThread>,
    /// The number of `threads` that were blocked at the last check, and may still be.
    blocked: usize,
    /// The number of permits of the queue that exist.
    permits: usize,
    /// The number of permits that should exist.
    limit: usize,
}

/// The permission for one poll.
pub(super) struct Core {
    cores: Arc<Cores>,
    /// `None` for an overdue handler.
    permit: Option<OwnedSemaphorePermit>,
    _thread_permit: ThreadPermit,
    /// The thread of the poll, once it has begun.
    thread: Option<SystemThread>,
}

impl Cores {
    /// Creates the cores for `runtime`, which must be multi-threaded.
    pub(super) fn new(runtime: &Handle) -> Arc<Self> {
        let workers = runtime.metrics().num_workers();
        Arc::new(Self {
            workers,
            places: Mutex::default(),
            spare_threads: MethodThreads::new(runtime),
            queue: Arc::new(Semaphore::new(workers)),
            backlog: Backlog::default(),
            polls: Mutex::new(Polls { threads: Vec::new(), blocked: 0, permits: workers, limit: workers }),
            next_check: AsyncMutex::new(Instant::now()),
            oldest: AsyncMutex::new(()),
        })
    }

    /// Waits for as long as a new computation would.
    pub(super) async fn wait_until_free(self: &Arc<Self>) {
        self.wait_in_queue(Stage::Starting).await;
    }

    /// Waits for a core for the caller of `share`. `limit` is that of a call which has not started.
    pub(super) fn acquire(
        self: &Arc<Self>,
        share: &Share,
        stage: Stage,
        limit: Option<TimeLimit>,
    ) -> impl Future<Output = Core> + use<> {
        let places = self.places_of(share.link.peer_key(), stage);
        let cores = Arc::clone(self);
        async move {
            let in_turn = || async {
                let _place = places.acquire().await;
                cores.wait_in_queue(stage).await
            };
            tokio::select! {
                biased;
                core = cores.backlog.wait(limit, in_turn) => core,
                core = cores.overdue(), if stage == Stage::Continuing => core,
            }
        }
    }

    /// Waits for a thread for a poll that may block.
    pub(super) async fn acquire_thread(&self, stage: Stage) -> ThreadPermit {
        self.spare_threads.acquire(stage).await
    }

    fn places_of(&self, peer: PeerKey, stage: Stage) -> Arc<Semaphore> {
        let mut all = self.places.lock();
        if let Some(places) = all.get(&(peer, stage)).and_then(Weak::upgrade) {
            return places;
        }
        if all.len() == all.capacity() {
            all.retain(|_, places| places.strong_count() > 0);
        }
        let places = Arc::new(Semaphore::new(STARTS_PER_THREAD * self.workers));
        all.insert((peer, stage), Arc::downgrade(&places));
        places
    }

    /// Waits for a core and a thread. Usually, neither is held during the wait for the other one: threads are shared
    /// with other methods, and cores with the handlers that continue.
    async fn wait_in_queue(self: &Arc<Self>, stage: Stage) -> Core {
        let mut permit = self.wait_for_core().await;
        let thread_permit = match self.acquire_thread(stage).now_or_never() {
            Some(thread_permit) => thread_permit,
            None => {
                drop(permit);
                let thread_permit = self.acquire_thread(stage).await;
                permit = self.wait_for_core().await;
                thread_permit
            }
        };
        Core { cores: Arc::clone(self), permit, _thread_permit: thread_permit, thread: None }
    }

    async fn wait_for_core(&self) -> Option<OwnedSemaphorePermit> {
        tokio::select! {
            biased;
            permit = Arc::clone(&self.queue).acquire_owned() => permit.ok(),
            never = self.watch_threads() => match never {},
        }
    }

    /// Lets a handler continue beyond the limit, because the computations may be waiting for it without blocking.
    ///
    /// The wait grows with their number, so that long computations add threads ever more slowly.
    async fn overdue(self: &Arc<Self>) -> Core {
        let _oldest = self.oldest.lock().await;
        let computing = self.polls.lock().computing().max(self.workers);
        sleep(SCHEDULING_DELAY_MAX * computing as u32).await;
        let thread_permit = self.spare_threads.acquire_overdue().await;
        Core { cores: Arc::clone(self), permit: None, _thread_permit: thread_permit, thread: None }
    }

    /// Keeps the limit up to date.
    async fn watch_threads(&self) -> Infallible {
        let mut next_check = self.next_check.lock().await;
        loop {
            sleep_until(*next_check).await;
            self.check_threads();
            *next_check = Instant::now() + CHECK_INTERVAL;
        }
    }

    fn check_threads(&self) {
        let mut blocked = self.polls.lock().threads.clone();
        blocked.retain(|thread| !thread.is_runnable());
        let mut polls = self.polls.lock();
        // A thread also sleeps if its poll has ended meanwhile.
        polls.blocked = polls.threads.iter().filter(|thread| blocked.contains(thread)).count();
        let growth = if polls.computing() < self.workers { GROWTH } else { 1 };
        polls.limit = self.workers + (growth * polls.blocked).min(POLLS_MAX);
        self.apply_limit(&mut polls);
    }

    /// Adds permits to the queue, or removes unused ones.
    fn apply_limit(&self, polls: &mut Polls) {
        if polls.permits < polls.limit {
            self.queue.add_permits(polls.limit - polls.permits);
            polls.permits = polls.limit;
        } else {
            polls.permits -= self.queue.forget_permits(polls.permits - polls.limit);
        }
    }
}

impl Polls {
    fn computing(&self) -> usize {
        self.threads.len().saturating_sub(self.blocked)
    }
}

impl Core {
    pub(super) fn run<T>(mut self, work: impl FnOnce() -> T) -> T {
        Arc::clone(&self.cores).spare_threads.run(|| {
            let thread = SystemThread::current();
            self.cores.polls.lock().threads.push(thread);
            self.thread = Some(thread);
            work()
        })
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let mut polls = self.cores.polls.lock();
        if let Some(position) = polls.threads.iter().position(|thread| Some(*thread) == self.thread) {
            polls.threads.swap_remove(position);
        }
        // Without waiters there are no checks, so the limit also falls as the polls end.
        polls.blocked = polls.blocked.min(polls.threads.len());
        polls.limit = polls.limit.min(self.cores.workers + GROWTH * polls.blocked);
        self.cores.apply_limit(&mut polls);
        if let Some(surplus) = self.permit.take_if(|_| polls.permits > polls.limit) {
            surplus.forget();
            polls.permits -= 1;
        }
    }
}

/// How often the threads are checked while handlers wait. A check takes three system calls for each thread.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The number of permits for each blocked thread while cores are idle. The next handlers will probably block, too, and
/// 200 of them start within seven checks.
const GROWTH: usize = 2;
