//! Tests with an event loop that reports its polls.

use std::sync::mpsc;

use tokio::{runtime::Builder, sync::mpsc as commands, task::yield_now};

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Run {
    /// The task has polled the event loop, which had work to do.
    Busy,
    /// The task has polled the event loop, which had nothing to do.
    Idle,
    ByWatchdog,
}

struct Reporter {
    runs: mpsc::Sender<Run>,
    work: commands::UnboundedReceiver<()>,
    is_active: bool,
}

impl Future for Reporter {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut run = Run::Idle;
        while let Poll::Ready(Some(())) = self.work.poll_recv(cx) {
            run = Run::Busy;
            self.is_active = true;
        }
        let _ = self.runs.send(run);
        Poll::Pending
    }
}

impl Rescue for Reporter {
    fn is_active(&self) -> bool {
        self.is_active
    }

    fn clear_active(&mut self) {
        self.is_active = false;
    }

    fn drive(&mut self, _: &mut Context<'_>) {
        self.is_active = true;
        let _ = self.runs.send(Run::ByWatchdog);
    }
}

type Parts = (Watched<Reporter>, mpsc::Receiver<Run>, commands::UnboundedSender<()>);

fn watched(blocked_max: Duration) -> Parts {
    let ((runs, seen), (command, work)) = (mpsc::channel(), commands::unbounded_channel());
    (Watched::with_blocked_max(Reporter { runs, work, is_active: false }, blocked_max), seen, command)
}

/// Discards the reported runs until one equals `wanted`.
fn wait_for(runs: &mpsc::Receiver<Run>, wanted: Run) {
    while runs.recv_timeout(TEST_TIMEOUT).expect("a run in time") != wanted {}
}

/// The time limit for events that must occur.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn drives_event_loop_while_its_thread_is_blocked() {
    let (watched, runs, work) = watched(TEST_TIMEOUT);
    let runtime = Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(async {
        tokio::spawn(watched);
        work.send(()).expect("it runs");
        for _ in 0..3 {
            while !runs.try_iter().any(|run| run != Run::ByWatchdog) {
                yield_now().await;
            }
            wait_for(&runs, Run::ByWatchdog);
            wait_for(&runs, Run::ByWatchdog);
        }
    });
}

#[test]
fn stops_driving_event_loop_after_the_time_limit() {
    let (watched, runs, work) = watched(Duration::from_secs(1));
    let runtime = Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(async {
        tokio::spawn(watched);
        work.send(()).expect("it runs");
        for _ in 0..2 {
            while !runs.try_iter().any(|run| run != Run::ByWatchdog) {
                yield_now().await;
            }
            wait_for(&runs, Run::ByWatchdog);
            while runs.recv_timeout(Duration::from_millis(500)).is_ok() {}
        }
    });
}

#[test]
fn sleeps_while_the_endpoint_is_idle() {
    let (watched, runs, work) = watched(TEST_TIMEOUT);
    let shared = Arc::clone(&watched.0);
    let runtime = Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
    runtime.spawn(watched);
    for _ in 0..2 {
        work.send(()).expect("it runs");
        wait_for(&runs, Run::Busy);
        while !shared.state.lock().is_watchdog_asleep {
            thread::yield_now();
        }
        while runs.try_recv().is_ok() {}
        assert_eq!(runs.recv_timeout(3 * (2 * INTERVAL)), Err(mpsc::RecvTimeoutError::Timeout));
    }
}

#[test]
fn ends_with_the_task() {
    let (watched, runs, _work) = watched(TEST_TIMEOUT);
    let shared = Arc::downgrade(&watched.0);
    drop(watched);
    let ended = runs.recv_timeout(TEST_TIMEOUT);
    assert_eq!(ended, Err(mpsc::RecvTimeoutError::Disconnected), "the event loop is dropped");
    while shared.strong_count() > 0 {
        thread::yield_now();
    }
}
