//! Limits the number of a listener's connections.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::RemoteCaller;
use tokio::{
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use crate::{Account, Budget, Charge};

/// The maximum number of connections, and what happens to a further one.
#[derive(Clone, Copy, Debug)]
pub enum ConnectionLimit {
    /// It replaces the oldest idle one, or one whose client does not read its response. This suits HTTP/1.1, whose
    /// clients open a connection for each call in flight.
    ReplacingIdle(usize),
    /// It is refused, and an address may have as many as it leaves free. This suits HTTP/2, whose clients keep one.
    ByAddress(usize),
}

impl ConnectionLimit {
    pub(crate) fn max(self) -> usize {
        let (Self::ReplacingIdle(max) | Self::ByAddress(max)) = self;
        max
    }
}

/// The tasks that serve connections. Dropping it closes them.
pub(crate) struct Connections {
    room: Room,
    tasks: JoinSet<()>,
    /// The connections that can be replaced. It may still list some that have ended.
    oldest_first: Vec<Replaceable>,
}

enum Room {
    Common(Arc<Account>),
    ByAddress(Arc<Budget>),
}

struct Replaceable {
    task: AbortHandle,
    busy: Busy,
    _place: Charge,
}

impl Connections {
    pub(crate) fn new(limit: ConnectionLimit) -> Self {
        let room = match limit {
            ConnectionLimit::ReplacingIdle(max) => Room::Common(Account::for_everyone(max)),
            ConnectionLimit::ByAddress(max) => Room::ByAddress(Budget::new(max)),
        };
        Self { room, tasks: JoinSet::new(), oldest_first: Vec::new() }
    }

    /// Serves a connection in a task. Returns `false` if there is no room for it.
    pub(crate) fn spawn(
        &mut self,
        addr: SocketAddr,
        busy: Busy,
        serve: impl Future<Output = ()> + Send + 'static,
    ) -> bool {
        self.forget_ended();
        match &self.room {
            Room::ByAddress(budget) => {
                let Ok(place) = budget.account(&RemoteCaller::new(addr)).charge(1) else { return false };
                self.tasks.spawn(async move {
                    serve.await;
                    drop(place);
                });
            }
            Room::Common(account) => {
                let account = Arc::clone(account);
                let place = account.charge(1).or_else(|_| {
                    self.close_one();
                    account.charge(1)
                });
                let Ok(place) = place else { return false };
                self.oldest_first.push(Replaceable { task: self.tasks.spawn(serve), busy, _place: place });
            }
        }
        true
    }

    /// Closes the oldest idle connection, or else the one that has waited longest for its client to read, if any.
    pub(crate) fn close_one(&mut self) {
        self.forget_ended();
        let idle = self.oldest_first.iter().position(|connection| !connection.busy.is_busy());
        if let Some(index) = idle.or_else(|| self.longest_unread()) {
            self.oldest_first.remove(index).task.abort();
        }
    }

    /// Waits until all connections have ended.
    pub(crate) async fn ended(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }

    fn forget_ended(&mut self) {
        while self.tasks.try_join_next().is_some() {}
        self.oldest_first.retain(|connection| !connection.task.is_finished());
    }

    fn longest_unread(&self) -> Option<usize> {
        let last_write =
            |(index, connection): (usize, &Replaceable)| Some(((*connection.busy.0.last_write.lock())?, index));
        let (last_write, index) = self.oldest_first.iter().enumerate().filter_map(last_write).min()?;
        (last_write.elapsed() >= UNREAD_MIN).then_some(index)
    }
}

/// Whether a connection has a call in progress, or a response that is not completely written.
#[derive(Clone, Debug, Default)]
pub struct Busy(Arc<Activity>);

#[derive(Debug, Default)]
struct Activity {
    is_calling: AtomicBool,
    /// The time of the last progress while a response is being written.
    last_write: Mutex<Option<Instant>>,
}

/// Marks a connection as busy with a call until this guard is dropped.
#[derive(Debug)]
pub struct BusyGuard(Busy);

impl Busy {
    /// Records the start of a call.
    pub fn begin(self) -> BusyGuard {
        self.0.is_calling.store(true, Ordering::Relaxed);
        BusyGuard(self)
    }

    /// Records an attempt to write a part of a response.
    pub fn writing(&self, has_progress: bool) {
        let mut last_write = self.0.last_write.lock();
        if has_progress || last_write.is_none() {
            *last_write = Some(Instant::now());
        }
    }

    /// Records that everything has been written.
    pub fn flushed(&self) {
        *self.0.last_write.lock() = None;
    }

    /// Returns whether a call is in progress.
    pub fn is_calling(&self) -> bool {
        self.0.is_calling.load(Ordering::Relaxed)
    }

    fn is_busy(&self) -> bool {
        self.is_calling() || self.0.last_write.lock().is_some()
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.0.is_calling.store(false, Ordering::Relaxed);
    }
}

/// If a client has read nothing of its response for this long, it can be evicted in favour of others. Clients that
/// receive a large response usually pause for less time.
const UNREAD_MIN: Duration = Duration::from_secs(1);
