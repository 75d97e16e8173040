//! Tests with a task that reports its polls.

use std::{sync::mpsc, thread};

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
        self.runs.send(Run::ByWatchdog).expect("the test listens");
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
    let shared = Arc::clone(&watched.state);
    runtime.spawn(watched);
    for _ in 0..2 {
        has_connections.send(true).expect("it runs");
        // All but the first two polls are caused by the watchdog.
        for _ in 0..3 {
            wait_for(&runs, Run::ByRuntime);
        }
        has_connections.send(false).expect("it runs");
        while shared.lock().is_listed {
            thread::yield_now();
        }
        while runs.try_recv().is_ok() {}
        assert_eq!(runs.recv_timeout(3 * CHECK_INTERVAL), Err(mpsc::RecvTimeoutError::Timeout));
    }
}

#[test]
fn tasks_of_a_runtime_share_a_watchdog_that_survives_a_panic() {
    let runtime = current_thread();
    let (failing, failing_runs, failing_has_connections) = watched(&runtime, TEST_TIMEOUT);
    let (other, runs, has_connections) = watched(&runtime, TEST_TIMEOUT);
    assert!(Arc::ptr_eq(&failing.watchdog, &other.watchdog));
    assert!(!Arc::ptr_eq(&watched(&current_thread(), TEST_TIMEOUT).0.watchdog, &other.watchdog));
    let failing_state = Arc::clone(&failing.state);
    // The task panics when the watchdog drives it.
    drop(failing_runs);
    failing_has_connections.send(true).expect("it runs");
    has_connections.send(true).expect("it runs");
    runtime.block_on(async {
        tokio::spawn(failing);
        tokio::spawn(other);
        unblock(&runs).await;
        while failing_state.lock().is_listed {
            wait_for(&runs, Run::ByWatchdog);
        }
        while runs.try_recv().is_ok() {}
        wait_for(&runs, Run::ByWatchdog);
    });
}

#[test]
fn ends_with_the_last_task() {
    /// A task that the thread keeps until it ends.
    struct Endless {
        _alive: mpsc::Sender<()>,
    }

    impl Watch for Endless {
        fn step(&self, phase: StepOutcome) -> StepOutcome {
            phase
        }
    }

    let (watched, runs, _has_connections) = watched(&current_thread(), TEST_TIMEOUT);
    let (alive, thread) = mpsc::channel();
    watched.watchdog.add(Arc::new(Endless { _alive: alive }));
    drop(watched);
    assert_eq!(runs.recv_timeout(TEST_TIMEOUT), Err(mpsc::RecvTimeoutError::Disconnected), "the task is dropped");
    assert_eq!(thread.recv_timeout(TEST_TIMEOUT), Err(mpsc::RecvTimeoutError::Disconnected), "the thread ends");
}
