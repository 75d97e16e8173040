//! Gives a connection more time between requests than for the head of one. hyper has one timeout for both.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::{Duration, Instant},
};

use hyper::rt::{Sleep, Timer};
use tokio::time::sleep;

/// The timer of one connection. hyper uses it only while it waits for a head.
#[derive(Clone, Debug)]
pub(crate) struct HeadTimer {
    stall_timeout: Duration,
    idle_timeout: Duration,
    state: Arc<State>,
}

#[derive(Debug, Default)]
struct State {
    has_waited: AtomicBool,
    /// Whether bytes have arrived since the last wait has started.
    has_read: AtomicBool,
}

impl HeadTimer {
    pub(crate) fn new(stall_timeout: Duration, idle_timeout: Duration) -> Self {
        Self { stall_timeout, idle_timeout, state: Arc::default() }
    }

    pub(crate) fn on_read(&self) {
        self.state.has_read.store(true, Ordering::Relaxed);
    }
}

impl Timer for HeadTimer {
    fn sleep(&self, _: Duration) -> Pin<Box<dyn Sleep>> {
        self.state.has_read.store(false, Ordering::Relaxed);
        let is_reused = self.state.has_waited.swap(true, Ordering::Relaxed);
        let limit = if is_reused { self.idle_timeout } else { self.stall_timeout };
        Box::pin(Wait { idle: is_reused.then(|| self.clone()), end: Box::pin(sleep(limit)) })
    }

    fn sleep_until(&self, _: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(self.stall_timeout)
    }
}

/// The wait for one head.
struct Wait {
    /// The timer, until the head has begun.
    idle: Option<HeadTimer>,
    end: Pin<Box<tokio::time::Sleep>>,
}

impl Sleep for Wait {}

impl Future for Wait {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(timer) = self.idle.take_if(|timer| timer.state.has_read.load(Ordering::Relaxed)) {
            self.end.set(sleep(timer.stall_timeout));
        }
        self.end.as_mut().poll(cx)
    }
}
