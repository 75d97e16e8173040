//! Values for each thread or runtime, and yielding to a runtime.

use std::{
    collections::HashMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use parking_lot::Mutex;
use tokio::{
    runtime::{self, Handle},
    task::yield_now,
};

/// A value for each thread, such as a counter. Threads that write to the same cache line would slow each other down.
///
/// A runtime replaces its threads over time, so threads may share a value.
#[derive(Debug)]
pub(crate) struct PerThread<T>(Mutex<HashMap<usize, Arc<T>>>);

impl<T> Default for PerThread<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerThread<T> {
    /// Returns the value of the current thread.
    pub(crate) fn get_or(&self, create: impl FnOnce() -> T) -> Arc<T> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static INDEX: usize = THREADS.fetch_add(1, Ordering::Relaxed) % VALUES_MAX);
        let index = INDEX.with(|index| *index);
        Arc::clone(self.0.lock().entry(index).or_insert_with(|| Arc::new(create())))
    }

    pub(crate) fn all(&self) -> Vec<Arc<T>> {
        self.0.lock().values().cloned().collect()
    }
}

const VALUES_MAX: usize = 64;

/// A value for each runtime that runs connections.
#[derive(Debug)]
pub(crate) struct PerRuntime<T>(Mutex<HashMap<runtime::Id, Arc<T>>>);

impl<T> Default for PerRuntime<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerRuntime<T> {
    /// Returns the value of the current runtime.
    pub(crate) fn get_or(&self, create: impl FnOnce() -> T) -> Arc<T> {
        Arc::clone(self.0.lock().entry(Handle::current().id()).or_insert_with(|| Arc::new(create())))
    }
}

/// Schedules the current task after the tasks that are ready now, and after the runtime has checked its sockets.
///
/// If a task only wakes itself, a runtime with default settings checks its sockets after 61 polls.
pub(crate) fn yield_task(cx: &mut Context<'_>) {
    // The first poll of `yield_now` schedules the task.
    let _ = pin!(yield_now()).poll(cx);
}

/// Drops `value` when a [yielding](yield_task) task would be scheduled. That is also when the current task calls
/// `block_in_place`, because its worker then continues on another thread.
pub(crate) fn drop_after_ready_tasks<T: Send + Sync + 'static>(value: T) {
    defer(Arc::new(Deferred(value)));
}

/// Runs `poll`, and also returns whether it has called `block_in_place` on a worker of the runtime.
pub(crate) fn detect_block_in_place<T>(poll: impl FnOnce() -> T) -> (T, bool) {
    let probe = Arc::new(Deferred(()));
    let is_deferred = || Arc::strong_count(&probe) > 1;
    defer(Arc::clone(&probe));
    let is_on_worker = is_deferred();
    let output = poll();
    (output, is_on_worker && !is_deferred())
}

/// A value in the place of a yielding task. Waking it only drops it.
struct Deferred<T>(T);

impl<T> Wake for Deferred<T> {
    fn wake(self: Arc<Self>) {
        drop(self);
    }
}

fn defer<T: Send + Sync + 'static>(value: Arc<Deferred<T>>) {
    yield_task(&mut Context::from_waker(&Waker::from(value)));
}

/// Lets a task that collects the output of others run after all of them.
///
/// A multi-threaded runtime polls a task right after the first one that wakes it, so each batch would have one message.
#[derive(Debug, Default)]
pub(crate) struct Gather {
    has_waited: bool,
}

impl Gather {
    /// Returns `Pending` at every second poll if `expects_more`, and moves the task to the end of the runtime's queue.
    pub(crate) fn poll(&mut self, expects_more: bool, cx: &Context<'_>) -> Poll<()> {
        self.has_waited = expects_more && !self.has_waited;
        if !self.has_waited {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn detects_block_in_place_and_nothing_else() {
        let detected = tokio::spawn(async {
            let ((), plain) = detect_block_in_place(thread::yield_now);
            let ((), in_place) = detect_block_in_place(|| tokio::task::block_in_place(|| ()));
            (plain, in_place)
        });
        assert_eq!(detected.await.expect("no panic"), (false, true));
    }

    #[test]
    fn values_do_not_accumulate_when_threads_are_replaced() {
        let values = PerThread::default();
        for _ in 0..3 * VALUES_MAX {
            thread::scope(|scope| drop(scope.spawn(|| values.get_or(|| ()))));
        }
        assert!((2..=VALUES_MAX).contains(&values.all().len()));
    }
}
