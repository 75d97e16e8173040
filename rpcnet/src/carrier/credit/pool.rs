//! Keeps the credit of a connection's streams within the carrier's window for the connection.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use crate::call::{Reader, WindowMemory};

/// The part of a connection's window that unread streams may fill. The rest is for the first credit of each stream, for
/// unary calls, and for the tenth that a carrier does not announce.
#[derive(Debug)]
pub(crate) struct WindowPool {
    capacity: usize,
    used: AtomicUsize,
}

impl WindowPool {
    pub(crate) fn new(connection_window: usize) -> Arc<Self> {
        Arc::new(Self { capacity: connection_window / 8 * POOLED_EIGHTHS, used: AtomicUsize::new(0) })
    }

    /// Returns the memory for the window of one stream, which `also` must permit as well.
    pub(crate) fn window(self: &Arc<Self>, also: Option<Box<dyn WindowMemory>>) -> Box<dyn WindowMemory> {
        Box::new(PooledWindow { pool: Arc::clone(self), bytes: 0, also })
    }

    /// Returns whether half of the pool is free, so that no stream must return its credit for another one.
    pub(crate) fn is_plentiful(&self) -> bool {
        self.used.load(Ordering::Relaxed) < self.capacity / 2
    }
}

#[derive(Debug)]
struct PooledWindow {
    pool: Arc<WindowPool>,
    bytes: usize,
    also: Option<Box<dyn WindowMemory>>,
}

impl WindowMemory for PooledWindow {
    fn resize(&mut self, promised: usize, wanted: usize, reader: Reader) -> usize {
        let others = self.pool.used.load(Ordering::Relaxed) - self.bytes;
        let window = wanted.min(self.pool.capacity.saturating_sub(others) / STREAM_PART);
        let window = self.also.as_mut().map_or(window, |also| also.resize(promised, window, reader));
        let bytes = window.max(promised);
        // If the size has decreased, the difference wraps around, so that adding it subtracts.
        self.pool.used.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
        self.bytes = bytes;
        window
    }

    fn is_scarce(&self) -> bool {
        self.also.as_ref().is_some_and(|also| also.is_scarce())
    }

    fn is_crowded(&self) -> bool {
        !self.pool.is_plentiful()
    }
}

impl Drop for PooledWindow {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

const POOLED_EIGHTHS: usize = 5;

/// One stream may take the free part of the pool divided by this number.
const STREAM_PART: usize = 8;
