//! An executor that is not tokio.

use std::{
    pin::pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, Thread},
    time::{Duration, Instant},
};

use tokio::sync::oneshot;

const TIME_LIMIT: Duration = Duration::from_secs(60);

struct Unparker(Thread);

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Polls a future on this thread. Panics if it hangs.
pub fn block_on<F: Future>(future: F) -> F::Output {
    let waker = Waker::from(Arc::new(Unparker(thread::current())));
    let mut future = pin!(future);
    let started = Instant::now();
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        thread::park_timeout(TIME_LIMIT);
        assert!(started.elapsed() < TIME_LIMIT, "the future hangs");
    }
}

/// Polls and drops a future on a thread without a tokio runtime.
pub async fn without_tokio<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> T {
    let (sender, output) = oneshot::channel();
    thread::spawn(move || sender.send(block_on(future)));
    output.await.expect("no panic outside of tokio")
}
