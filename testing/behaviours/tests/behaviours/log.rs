//! A shared list of events that a test can wait for.

use tokio::sync::watch;

#[derive(Clone, Default)]
pub(crate) struct Log(watch::Sender<Vec<String>>);

impl Log {
    pub(crate) fn push(&self, entry: impl Into<String>) {
        self.0.send_modify(|entries| entries.push(entry.into()));
    }

    pub(crate) fn entries(&self) -> Vec<String> {
        self.0.borrow().clone()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Removes all entries, and returns them.
    pub(crate) fn take(&self) -> Vec<String> {
        self.0.send_replace(Vec::new())
    }

    /// Waits until there are at least `count` entries.
    pub(crate) async fn until_len(&self, count: usize) {
        self.0.subscribe().wait_for(|entries| entries.len() >= count).await.expect("the sender exists");
    }
}
