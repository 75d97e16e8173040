//! The owner of a server's memory.
//!
//! The [`Ledger`] knows who holds memory and who waits for it, and applies the [`rules`]. This file locks it, wakes its
//! waiters, and checks it at intervals while memory is short.
//!
//! # An example
//!
//! The budget is 64 MiB. Its *reserve* is a sixteenth, 4 MiB, and the *shares* of the connections have the other 60 MiB.
//! A connection's share has room while it holds less than the part of the budget that is still free.
//!
//! Client A sends 20 requests of 4 MiB to handlers that are slow. It announces the size of each one, and the ledger
//! grants all of it or nothing:
//!
//! | request | A holds | free | answer |
//! |---|---|---|---|
//! | 1 to 8 | 0 to 28 MiB | 64 to 36 MiB | granted from its share |
//! | 9 | 32 MiB | 32 MiB | its share is used up, and the reserve serves only light clients. It gets the *turn*, with which one message of its kind can always move |
//! | 10 to 20 | 36 MiB | 28 MiB | they wait in their *line*, and their bytes stay at the client |
//!
//! Client B then does the same, from another address. Its share holds four requests: after them, it has 16 MiB, and only
//! 12 MiB are free. Clients C and D get two requests and one, and so the shares are full.
//!
//! Client E now sends 100 KB. It holds nothing, and needs less than half of the free reserve, so it does not wait.
//!
//! When the handler of A's ninth request ends, its turn goes to the next connection in the line. If A had instead stopped
//! in the middle of that request, it would have *stalled* after 30 s. The server would then cancel the call, but only
//! because others wait.

mod ledger;
mod rules;
mod totals;

use std::{
    mem,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::Waker,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};

pub(super) use ledger::{Answer, ConnectionId, HoldingId};
pub(crate) use rules::{Claimant, Precedence, Until};
pub(super) use rules::{MemoryClaim, MemoryLimits, MemoryLine, Standing};
pub(crate) use totals::TransferredBytes;
pub(crate) use totals::Use;
pub(super) use totals::{Cover, Size};

use super::{
    eviction::Client,
    progress::{PROGRESS_BYTES_MIN, STALL_TIMEOUT, StallRule},
};
use crate::sys::{sleep, spawn};

pub(super) type Ledger = ledger::MemoryLedger<Weak<dyn Client>>;

/// The memory of a server.
pub(crate) struct Memory {
    ledger: Mutex<Ledger>,
    /// Copies the ledger's answer, so that most calls need no lock.
    is_plentiful: AtomicBool,
    /// Whether a task checks the ledger. Changes only while the ledger is locked.
    is_short: AtomicBool,
}

impl Memory {
    pub(super) fn new(limits: MemoryLimits) -> Self {
        let checks = STALL_TIMEOUT.div_duration_f64(CHECK_INTERVAL).ceil() as u32;
        Self {
            ledger: Mutex::new(Ledger::new(limits, StallRule { checks, bytes: PROGRESS_BYTES_MIN })),
            is_plentiful: AtomicBool::new(true),
            is_short: AtomicBool::new(false),
        }
    }

    /// Returns whether so little is in use that every connection is within its share.
    #[inline]
    pub(crate) fn is_plentiful(&self) -> bool {
        self.is_plentiful.load(Ordering::Relaxed)
    }

    /// Returns whether calls wait for memory, or were refused recently. Only then are holdings revoked.
    #[inline]
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    /// Returns the bytes that all connections hold.
    pub(crate) fn held(&self) -> usize {
        self.ledger.lock().held()
    }

    /// Reads or changes the ledger.
    pub(super) fn with<T>(self: &Arc<Self>, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = self.ledger.lock();
        let result = change(&mut ledger);
        self.after_change(ledger);
        result
    }

    fn after_change(self: &Arc<Self>, mut ledger: MutexGuard<'_, Ledger>) {
        if ledger.is_plentiful() != self.is_plentiful() {
            self.is_plentiful.store(ledger.is_plentiful(), Ordering::Relaxed);
        }
        let needs_checks = ledger.is_short() && !self.is_short.swap(true, Ordering::Relaxed);
        let wakers = mem::take(&mut ledger.wakers);
        drop(ledger);
        wakers.into_iter().for_each(Waker::wake);
        if needs_checks {
            spawn(Checker(Some(Arc::clone(self))).run());
        }
    }
}

/// Checks the ledger until the shortage is over. If its runtime ends first, the next change starts another one.
struct Checker(Option<Arc<Memory>>);

impl Checker {
    async fn run(mut self) {
        while let Some(memory) = &self.0 {
            sleep(CHECK_INTERVAL).await;
            let (closed, is_short) = memory.with(|ledger| {
                let closed = ledger.check();
                memory.is_short.store(ledger.is_short(), Ordering::Relaxed);
                (closed, ledger.is_short())
            });
            for client in closed.iter().filter_map(Weak::upgrade) {
                client.evict("client disconnected: other calls need memory, and its calls make no progress");
            }
            self.0.take_if(|_| !is_short);
        }
    }
}

impl Drop for Checker {
    fn drop(&mut self) {
        if let Some(memory) = &self.0 {
            let _ledger = memory.ledger.lock();
            memory.is_short.store(false, Ordering::Relaxed);
        }
    }
}

/// The time between two checks during a shortage.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
