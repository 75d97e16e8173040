//! Records what happened to the calls on both sides. The records survive crashes of the simulated hosts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rpcnet::{ErrorKind, Executed};

use crate::pause::Pauses;

/// The records of one simulation.
#[derive(Debug, Default)]
pub struct Ledger {
    records: Mutex<BTreeMap<u64, Record>>,
    violations: Mutex<Vec<String>>,
    /// How long each process has been paused in total.
    pub(crate) pauses: Pauses,
}

/// The record of one call.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// The number of handlers that were started.
    pub started: u32,
    /// The number of handlers that returned a value or an error.
    pub completed: u32,
    /// The number of handlers that have finished or were dropped.
    pub ended: u32,
    /// The number of responses that the handler has produced.
    pub produced: u32,
    /// The requests that the handler has received.
    pub received: Vec<u32>,
    /// Whether the handler has reached the end of the stream of requests.
    pub received_all: bool,
    /// The number of requests that the caller has sent.
    pub sent: u32,
    /// Whether the caller has sent all its requests.
    pub sent_all: bool,
    pub outcome: Option<Outcome>,
}

/// The outcome of a call, as seen by its caller.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub ended: Ended,
    /// The numbers of the received items.
    pub items: Vec<u32>,
    /// The duration of the call, excluding the pauses of the caller and its process.
    pub took: Duration,
    /// Whether a value or an item differs from what the handler sent.
    pub wrong: bool,
}

/// The result of a call, as seen by its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ended {
    Ok,
    /// The handler returned an error.
    Application,
    Failed(ErrorKind, Executed, String),
    /// The caller dropped the call.
    Dropped,
}

impl Ledger {
    /// Records the start of a handler.
    pub(crate) fn begin(self: &Arc<Self>, call: u64) -> Execution {
        self.note(call, |record| record.started += 1);
        Execution { ledger: Arc::clone(self), call }
    }

    pub(crate) fn note(&self, call: u64, change: impl FnOnce(&mut Record)) {
        change(self.records.lock().entry(call).or_default());
    }

    /// Records the result of a call whose items are not checked.
    pub(crate) fn finish(&self, call: u64, ended: Ended) {
        let outcome = Outcome { ended, items: Vec::new(), took: Duration::ZERO, wrong: false };
        self.note(call, |record| record.outcome = Some(outcome));
    }

    /// Records a violation that is not visible in the record of a call.
    pub(crate) fn violation(&self, text: String) {
        self.violations.lock().push(text);
    }

    pub(crate) fn record(&self, call: u64) -> Record {
        self.records.lock().get(&call).cloned().unwrap_or_default()
    }

    /// Returns the records of all calls, and the violations that are not visible in them.
    pub(crate) fn close(&self) -> (BTreeMap<u64, Record>, Vec<String>) {
        (self.records.lock().clone(), std::mem::take(&mut self.violations.lock()))
    }
}

/// A running handler. Records its end when it is dropped.
#[derive(Debug)]
pub(crate) struct Execution {
    ledger: Arc<Ledger>,
    call: u64,
}

impl Execution {
    pub(crate) fn complete(&self) {
        self.ledger.note(self.call, |record| record.completed += 1);
    }

    pub(crate) fn produced(&self, items: u32) {
        self.ledger.note(self.call, |record| record.produced = items);
    }

    pub(crate) fn received(&self, number: u32) {
        self.ledger.note(self.call, |record| record.received.push(number));
    }

    pub(crate) fn received_all(&self) {
        self.ledger.note(self.call, |record| record.received_all = true);
    }
}

impl Drop for Execution {
    fn drop(&mut self) {
        self.ledger.note(self.call, |record| record.ended += 1);
    }
}
