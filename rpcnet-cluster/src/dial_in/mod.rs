//! Workers that connect to their directors, because they cannot be reached.
//!
//! A [`worker`] serves on the connections that it opens, and registers on each of them. The [`director`] grants a
//! lease, which the worker renews. So a dead worker is noticed even while it gets no calls, and NATs keep their
//! mappings.

mod director;
mod worker;

use std::{
    collections::BTreeMap,
    panic::{RefUnwindSafe, UnwindSafe},
};

pub use director::{DialInWorkers, Registration};
use rpcnet::Client;
pub use worker::DialIn;

#[rpcnet::service(name = "rpcnet.cluster.Director")]
trait Director {
    /// Registers the caller as a worker, or renews its registration. `run` is a random number that identifies its
    /// process, and `connection` is higher for its newer connections. Returns the time in milliseconds for which the
    /// registration is valid.
    #[rpc(idempotent, timeout = "5s")]
    async fn register(
        &self,
        name: String,
        run: u64,
        connection: u64,
        tags: BTreeMap<String, String>,
    ) -> Result<u64, String>;
}

/// The director's client for a connection that a worker has opened.
#[derive(Clone, Debug)]
pub(crate) struct DialedIn(pub(crate) Client);

impl PartialEq for DialedIn {
    fn eq(&self, other: &Self) -> bool {
        self.0.is_same(&other.0)
    }
}

impl Eq for DialedIn {}

// A panic of a caller cannot leave a client half changed.
impl UnwindSafe for DialedIn {}
impl RefUnwindSafe for DialedIn {}
