//! Lets the responses of concurrent calls share a write.
//!
//! Each call is a task, whose response wakes the task of the connection. tokio runs a woken task next, so each response
//! would get a TLS record and a system call of its own.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

/// Counts the calls of a connection whose responses have not started.
#[derive(Default)]
pub(crate) struct Unanswered(Arc<()>);

enum Turn {
    Calls,
    Connection,
}

impl Unanswered {
    /// Returns a guard that counts a call.
    pub(crate) fn begin(&self) -> impl Send + use<> {
        Arc::clone(&self.0)
    }

    /// Runs a connection. While calls are unanswered, it lets the other ready tasks run once before each poll.
    pub(crate) async fn drive<F: Future>(&self, mut connection: Pin<&mut F>) -> F::Output {
        let mut turn = Turn::Calls;
        let poll = |cx: &mut Context<'_>| match turn {
            Turn::Calls if Arc::strong_count(&self.0) > 1 => {
                turn = Turn::Connection;
                // A task that wakes itself goes to the end of the queue.
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            Turn::Calls | Turn::Connection => {
                turn = Turn::Calls;
                connection.as_mut().poll(cx)
            }
        };
        poll_fn(poll).await
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        sync::atomic::{AtomicUsize, Ordering},
    };

    use tokio::sync::Notify;

    use super::*;

    /// Returns the number of responses that are ready when the first one has woken the connection.
    async fn first_batch(unanswered: Unanswered, calls: usize) -> usize {
        let shared = Arc::new((AtomicUsize::new(0), Notify::new()));
        let connection = pin!(async {
            for _ in 0..calls {
                let call = unanswered.begin();
                let shared = Arc::clone(&shared);
                tokio::spawn(async move {
                    let (responses, wakeup) = &*shared;
                    responses.fetch_add(1, Ordering::Relaxed);
                    wakeup.notify_one();
                    drop(call);
                });
            }
            let (responses, wakeup) = &*shared;
            wakeup.notified().await;
            responses.load(Ordering::Relaxed)
        });
        unanswered.drive(connection).await
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn collects_ready_responses_without_waiting_for_slow_calls() {
        let unanswered = Unanswered::default();
        let _slow = unanswered.begin();
        assert_eq!(tokio::spawn(first_batch(unanswered, 20)).await.expect("no panic"), 20);
    }
}
