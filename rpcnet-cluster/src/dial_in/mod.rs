//! Workers that connect to their directors, because they cannot be reached.
//!
//! A [`worker`] serves on the connections that it opens, and registers on each of them. The [`director`] keeps it in
//! its [`roster`] for as long as the connection lives.

mod addresses;
mod director;
mod roster;
mod worker;

use std::{
    collections::BTreeMap,
    panic::{RefUnwindSafe, UnwindSafe},
    time::Duration,
};

pub use director::{DialInWorkers, Registration};
use rpcnet::Client;
pub use worker::DialIn;

#[rpcnet::service(name = "rpcnet.cluster.Director")]
trait Director {
    /// Registers the caller as a worker, or renews its registration. `run` is a random number that identifies its
    /// process, and `connection` is higher for its newer connections. Returns the time in milliseconds for which the
    /// registration is valid, or a day if it lasts as long as the connection.
    #[rpc(idempotent, timeout = "5s")]
    async fn register(
        &self,
        name: String,
        run: u64,
        connection: u64,
        tags: BTreeMap<String, String>,
    ) -> Result<u64, String>;
}

/// The lease of a registration that lasts as long as its connection.
const LASTING_LEASE: Duration = Duration::from_hours(24);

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
