//! Workers that connect to their directors, because they cannot be reached.
//!
//! A [`worker`] serves on the connections that it opens, and registers on each of them. It can also call the directors
//! that have [`accepted`] it. The [`director`] keeps it in its [`roster`] for as long as the connection lives.
//!
//! Behind a load balancer, a worker reaches only one director. So each director has a [`link`] to each other one, on which
//! it receives a [`report`] of each worker there. The [`directory`] chooses among the reports of one name. A call then
//! names its worker, and the other director forwards it without routing it again.

mod accepted;
mod addresses;
mod director;
mod directory;
mod link;
mod registry;
mod report;
mod roster;
mod worker;

use std::{
    collections::BTreeMap,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::{Arc, Weak},
    time::Duration,
};

pub use accepted::Directors;
pub use director::{DialInWorkers, Registration};
use futures::Stream;
pub(crate) use registry::Registry;
pub(crate) use report::ReportedFate;
use report::Update;
use rpcnet::{
    __internal::connection::{Connection, LoadListener},
    Client, HandlerError,
};
pub use worker::DialIn;

use crate::NodeId;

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

    /// Sends another director the workers that have dialed in here, and then their changes.
    async fn watch(&self) -> Result<impl Stream<Item = Update>, HandlerError>;

    /// Checks that a worker still answers, because a process with its name has dialed in to another director.
    #[rpc(idempotent, timeout = "5s")]
    async fn probe(&self, name: String) -> Result<(), HandlerError>;

    /// Closes the connections of a worker, for another director.
    #[rpc(idempotent, timeout = "5s")]
    async fn disconnect(&self, name: String) -> Result<(), HandlerError>;
}

/// The lease of a registration that lasts as long as its connection.
const LASTING_LEASE: Duration = Duration::from_hours(24);

/// A connection that a source lends to its client. Calls wait while a weak one is gone.
#[derive(Clone, Debug)]
pub(crate) enum Lent {
    /// The director's client for a connection that the worker has opened.
    DialedIn(Client),
    /// A connection to the director to which the worker has dialed in.
    ViaDirector(Detour),
    /// A worker's connection to a director.
    Outgoing(Weak<Connection>),
}

/// The way to a worker of another director.
#[derive(Clone, Debug)]
pub(crate) struct Detour {
    director: Weak<Connection>,
    pub(crate) fate: ReportedFate,
}

impl Lent {
    pub(crate) fn connection(&self, worker: &NodeId, listener: Arc<dyn LoadListener>) -> Option<Arc<Connection>> {
        match self {
            Self::DialedIn(client) => client.reverse_connection(listener),
            Self::ViaDirector(Detour { director, .. }) => Some(director.upgrade()?.to_worker(worker.text())),
            Self::Outgoing(director) => director.upgrade(),
        }
    }
}

impl PartialEq for Lent {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::DialedIn(one), Self::DialedIn(other)) => one.is_same(other),
            (Self::ViaDirector(one), Self::ViaDirector(other)) => {
                one.director.ptr_eq(&other.director) && one.fate == other.fate
            }
            (Self::Outgoing(one), Self::Outgoing(other)) => one.ptr_eq(other),
            _ => false,
        }
    }
}

impl Eq for Lent {}

// A panic of a caller cannot leave a connection half changed.
impl UnwindSafe for Lent {}
impl RefUnwindSafe for Lent {}
