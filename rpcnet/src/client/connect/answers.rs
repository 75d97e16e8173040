//! Keeps further connections from being opened while the server works on one.
//!
//! Attempts, addresses and carriers overlap because packets may be lost. But a server authenticates each connection
//! before it sends its hello, so a slow hook would run once for each of them.

use std::{
    convert::Infallible,
    sync::atomic::{AtomicUsize, Ordering},
};

use tokio::sync::watch;

use crate::{
    carrier::{Connection, path::PING_INTERVAL},
    config::Probing,
    sys::runtime::{sleep, timeout},
};

/// The number of connections that wait for the hello of a server that answers, in all attempts of one reconnection.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Answers(watch::Sender<usize>);

impl Answers {
    /// Waits until the server answers on no connection.
    pub(in crate::client) async fn none(&self) {
        self.wait_for(|count| count == 0).await;
    }

    async fn wait_for(&self, is_wanted: impl Fn(usize) -> bool) {
        // This cannot fail, because `self` contains the sender.
        let _ = self.0.subscribe().wait_for(|count| is_wanted(*count)).await;
    }
}

/// The part of the [`Answers`] that belongs to one attempt.
pub(super) struct AttemptAnswers<'a> {
    all: &'a Answers,
    own: AtomicUsize,
}

impl<'a> AttemptAnswers<'a> {
    pub(super) fn new(all: &'a Answers) -> Self {
        Self { all, own: AtomicUsize::new(0) }
    }

    /// Opens a carrier once no connection is answered. Starts over if the server answers another attempt meanwhile.
    #[cfg(not(browser))]
    pub(super) async fn dial<F: Future>(&self, dial: impl Fn() -> F) -> F::Output {
        loop {
            self.all.none().await;
            tokio::select! {
                biased;
                () = self.all.wait_for(|count| count > self.own.load(Ordering::Relaxed)) => {}
                dialed = dial() => return dialed,
            }
        }
    }

    /// Counts a connection while its server answers pings. Some firewalls pass a handshake, and drop the rest.
    pub(super) async fn count_while_heard(&self, carrier: &Connection) -> Infallible {
        let path = carrier.path();
        let mut heard = 0;
        loop {
            path.heard_after(heard).await;
            let _counted = Counted::new(self);
            while path.heard() != heard {
                heard = path.heard();
                sleep(PING_INTERVAL).await;
                carrier.ping();
                let patience = Probing::Adaptive { keep_alive: None }.silent_after(path.probe_timeout());
                let _ = timeout(patience, path.heard_after(heard)).await;
            }
        }
    }
}

struct Counted<'a>(&'a AttemptAnswers<'a>);

impl<'a> Counted<'a> {
    fn new(answers: &'a AttemptAnswers<'a>) -> Self {
        answers.own.fetch_add(1, Ordering::Relaxed);
        answers.all.0.send_modify(|count| *count += 1);
        Self(answers)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.all.0.send_modify(|count| *count -= 1);
        self.0.own.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::pending, pin::pin};

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn no_carrier_is_dialed_while_the_server_answers_on_one() {
        let answers = Answers::default();
        let [attempt, other] = [&answers; 2].map(AttemptAnswers::new);
        let dials = Cell::new(0);
        let mut dialing = pin!(attempt.dial(|| async {
            dials.set(dials.get() + 1);
            pending::<()>().await;
        }));
        let mut dials_after_poll = async || poll!(&mut dialing).is_pending().then(|| dials.get());
        let own = Counted::new(&attempt);
        assert_eq!(dials_after_poll().await, Some(0));
        drop(own);
        assert_eq!(dials_after_poll().await, Some(1));
        // The carriers of one attempt complete their race, but another attempt ends it.
        for (answered, dials_afterwards) in [(&attempt, 1), (&other, 2)] {
            let counted = Counted::new(answered);
            assert_eq!(dials_after_poll().await, Some(1));
            drop(counted);
            assert_eq!(dials_after_poll().await, Some(dials_afterwards));
        }
    }
}
