//! Plugins: child processes that serve on their standard input and output.
//!
//! [`host`] starts one, and [`stdio`] serves in it. The plugin wraps its output in [`chunks`], so that the host can tell
//! it from printed text.

mod chunks;
mod host;
mod stdio;

use std::time::Duration;

/// How long a plugin that is ending may take until it has an exit status.
const EXIT_TIME: Duration = Duration::from_millis(500);
