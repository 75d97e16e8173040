//! Tests with a task that reports its polls.

use std::sync::mpsc;

use tokio::{
    runtime::{Builder, Runtime},
    sync::mpsc as commands,
    task::yield_now,
};

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Run {
    ByRuntime,
    ByWatchdog,
}

struct Reporter {
    runs: mpsc::Sender<Run>,
    /// Receives the new values of `has_connections`.
    changes: commands::UnboundedReceiver<bool>,
    has_connections: bool,
}

impl Future for Reporter {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        while let Poll::Ready(Some(has_connections)) = self.changes.poll_recv(cx) {
            self.has_connections = has_connections;
        }
        let _ = self.runs.send(Run::ByRuntime);
        Poll::Pending
    }
}

impl Rescue for Reporter {
    fn has_connections(&self) -> bool {
        self.has_connections
    }

    fn drive(&mut self, _: &mut Context<'_>) {
        let _ = self.runs.send(Run::ByWatchdog);
    }
}

type Parts = (Watched<Reporter>, mpsc::Receiver<Run>, commands::UnboundedSender<bool>);

fn watched(runtime: &Runtime, blocked_max: Duration) -> Parts {
    let (runs, seen) = mpsc::channel();
    let (change, changes) = commands::unbounded_channel();
    let reporter = Reporter { runs, changes, has_connections: false };
    (Watched::start(reporter, runtime.handle().clone(), blocked_max), seen, change)
}

fn current_thread() -> Runtime {
    Builder::new_current_thread().build().expect("a runtime")
}

/// Discards the reported runs until one equals `wanted`.
fn wait_for(runs: &mpsc::Receiver<Run>, wanted: Run) {
    while runs.recv_timeout(TEST_TIMEOUT).expect("a run in time") != wanted {}
}

/// Lets the runtime run until it has polled the task.
async fn unblock(runs: &mpsc::Receiver<Run>) {
    while !runs.try_iter().any(|run| run == Run::ByRuntime) {
        yield_now().await;
    }
}

/// The time limit for events that must occur.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn drives_the_task_while_its_runtime_is_blocked() {
    let runtime = current_thread();
    let (watched, runs, has_connections) = watched(&runtime, TEST_TIMEOUT);
    runtime.block_on(async {
        tokio::spawn(watched);
        has_connections.send(true).expect("it runs");
        for _ in 0..3 {
            unblock(&runs).await;
            wait_for(&runs, Run::ByWatchdog);
            wait_for(&runs, Run::ByWatchdog);
        }
    });
}

#[test]
fn stops_driving_the_task_after_the_time_limit() {
    let runtime = current_thread();
    let (watched, runs, has_connections) = watched(&runtime, Duration::from_secs(1));
    runtime.block_on(async {
        tokio::spawn(watched);
        has_connections.send(true).expect("it runs");
        for _ in 0..2 {
            unblock(&runs).await;
            wait_for(&runs, Run::ByWatchdog);
            while runs.recv_timeout(Duration::from_millis(500)).is_ok() {}
        }
    });
}

#[test]
fn sleeps_while_there_are_no_connections() {
    let runtime = Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
    let (watched, runs, has_connections) = watched(&runtime, TEST_TIMEOUT);
    let shared = Arc::clone(&watched.0);
    runtime.spawn(watched);
    for _ in 0..2 {
        has_connections.send(true).expect("it runs");
        // All but the first two polls are caused by the watchdog.
        for _ in 0..3 {
            wait_for(&runs, Run::ByRuntime);
        }
        has_connections.send(false).expect("it runs");
        while !shared.state.lock().is_watchdog_asleep {
            thread::yield_now();
        }
        while runs.try_recv().is_ok() {}
        assert_eq!(runs.recv_timeout(3 * CHECK_INTERVAL), Err(mpsc::RecvTimeoutError::Timeout));
    }
}

#[test]
fn ends_with_the_task() {
    let (watched, runs, _has_connections) = watched(&current_thread(), TEST_TIMEOUT);
    let shared = Arc::downgrade(&watched.0);
    drop(watched);
    let ended = runs.recv_timeout(TEST_TIMEOUT);
    assert_eq!(ended, Err(mpsc::RecvTimeoutError::Disconnected), "the task is dropped");
    while shared.strong_count() > 0 {
        thread::yield_now();
    }
}
