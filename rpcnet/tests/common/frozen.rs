//! A runtime for a server's handlers, on which no time passes.

use std::{ops::Deref, sync::mpsc};

use tokio::runtime::{Builder, Runtime};

/// A single-threaded runtime whose clock stands still. Its tasks run only while a test blocks on it.
///
/// A server times its handlers and its batches with the clock of the runtime that it was started on. On this one, every
/// poll is fast and no batch runs out of time, however busy the machine is. Clients need another runtime.
pub struct FrozenRuntime {
    /// Ends the blocking task. Declared first, because dropping the runtime waits for that task.
    _hold: mpsc::Sender<()>,
    runtime: Runtime,
}

impl FrozenRuntime {
    pub fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
        let (hold, held) = mpsc::channel();
        // While a blocking task runs, tokio does not advance a paused clock to the next timer.
        runtime.spawn_blocking(move || held.recv());
        Self { _hold: hold, runtime }
    }
}

impl Deref for FrozenRuntime {
    type Target = Runtime;

    fn deref(&self) -> &Runtime {
        &self.runtime
    }
}

/// The number of fast calls after which a server runs a method's handler on its IO thread.
pub const CALLS_UNTIL_INLINE: u32 = 50;
