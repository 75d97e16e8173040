//! The state of a director, which its service, its source and its links share.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{Stream, StreamExt, future::join_all, stream};
use parking_lot::{Mutex, MutexGuard};
use rpcnet::{
    __internal::{connection::ConnectionHealth, random::random, timing::LogLimit},
    Context, ErrorKind, Executed, HandlerError, RpcError,
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

use super::{
    Director, DirectorClient, LASTING_LEASE, Lent, Registration,
    directory::Directory,
    report::{Reports, Update, updates},
    roster::{Entry, NAME_TAKEN, Roster},
};
use crate::{NodeId, Tags, WorkerInfo, discovery::SourceStatus};

/// The registrations of a director, and the reports of the other ones.
#[derive(Clone)]
pub(crate) struct Registry {
    /// How long a silent or disconnected worker stays listed, if the user has set that.
    pub(super) timeout: Option<Duration>,
    state: Arc<State>,
}

struct State {
    /// A random number with which the director recognizes itself.
    id: u64,
    authorize: Box<Authorize>,
    /// The patterns for the certificates of the other directors.
    directors: Mutex<Arc<[String]>>,
    /// The status of their source.
    source: Arc<SourceStatus>,
    roster: Mutex<Roster>,
    /// Locked after `roster`.
    directory: Mutex<Directory>,
    /// The own workers, as the other directors get them.
    reports: watch::Sender<Arc<Reports>>,
    changed: Notify,
}

type Authorize = dyn Fn(&Registration<'_>) -> Result<Tags, String> + Send + Sync;

impl Registry {
    pub(super) fn new(authorize: Box<Authorize>) -> Self {
        let (directors, source, roster, directory, reports, changed) = Default::default();
        let state = State { id: random(), authorize, directors, source, roster, directory, reports, changed };
        Self { timeout: None, state: Arc::new(state) }
    }

    pub(super) fn id(&self) -> u64 {
        self.state.id
    }

    pub(crate) fn directors(&self) -> MutexGuard<'_, Arc<[String]>> {
        self.state.directors.lock()
    }

    pub(super) fn directory(&self) -> MutexGuard<'_, Directory> {
        self.state.directory.lock()
    }

    pub(super) fn source_of_directors(&self) -> Arc<SourceStatus> {
        Arc::clone(&self.state.source)
    }

    pub(super) fn look_for_directors(&self) {
        self.state.source.request_refresh();
    }

    pub(super) fn notify(&self) {
        self.state.changed.notify_one();
    }

    /// Waits until the workers may have changed. Cancel safe.
    pub(super) async fn changed(&self) {
        self.state.changed.notified().await;
    }

    /// Authorizes the registrations again, and removes the workers that have not returned.
    pub(super) fn review(&self) {
        let authorize = |entry: &Entry| {
            let name = entry.worker.id.as_str();
            let registration = Registration { name, tags: &entry.claimed_tags, identity: entry.call.peer_identity() };
            entry.call.enter(|| (self.state.authorize)(&registration))
        };
        self.state.roster.lock().review(authorize, self.timeout, Instant::now());
        self.directory().review(Instant::now());
    }

    /// Reports the own workers to the other directors. Returns the workers of all directors, unless they equal `known`.
    pub(super) fn update(&self, known: Option<&[WorkerInfo]>) -> Option<Vec<WorkerInfo>> {
        let (mut roster, directory) = (self.state.roster.lock(), self.directory());
        let lists_overdue = self.timeout.is_none();
        if !self.directors().is_empty() {
            roster.compare_with(&directory);
            let reports: Reports = roster.workers(lists_overdue).map(Entry::report).collect();
            if **self.state.reports.borrow() != reports {
                self.state.reports.send_replace(Arc::new(reports));
            }
        }
        let workers = directory.choose(roster.workers(lists_overdue).map(Entry::candidate));
        let is_known = known.is_some_and(|known| workers.iter().copied().eq(known));
        (!is_known).then(|| workers.into_iter().cloned().collect())
    }

    /// Closes the connections of a worker at all directors.
    pub(crate) async fn disconnect_everywhere(&self, name: &str) -> Result<(), RpcError> {
        self.disconnect_here(name);
        let clients = self.directory().clients();
        let requests = clients.into_iter().map(async |client| {
            DirectorClient::new(client.clone()).disconnect(name.to_owned()).await.map_err(|error| {
                let message = format!("the director at {} may still have the worker: {error}", client.peer_addr());
                RpcError::of_channel(ErrorKind::Connection, Executed::Maybe, message)
            })
        });
        join_all(requests).await.into_iter().collect()
    }

    fn disconnect_here(&self, name: &str) {
        if let Ok(name) = NodeId::new(name) {
            self.state.roster.lock().disconnect(&name);
            self.notify();
        }
    }

    /// Returns the context of the current call if its caller is another director.
    fn call_of_director(&self) -> Result<Context, HandlerError> {
        let is_listed = |call: &Context| {
            call.peer_identity().is_some_and(|peer| self.directors().iter().any(|pattern| peer.has_name(pattern)))
        };
        let reason =
            "only other directors may call this: `with_other_directors` does not list the caller's certificate";
        Context::current().filter(is_listed).ok_or_else(|| HandlerError::denied(reason))
    }

    /// Waits until no other process holds the name at another director. A holder that has crashed is noticed by a probe.
    async fn claim(&self, name: &NodeId, run: u64) -> Result<(), String> {
        let holders = || self.directory().holders(name, run);
        let probes = holders().into_iter().map(|client| DirectorClient::new(client).probe(name.as_str().to_owned()));
        let released = async {
            while !holders().is_empty() {
                sleep(CLAIM_CHECK_INTERVAL).await;
            }
        };
        let probed = async {
            join_all(probes).await;
            std::future::pending().await
        };
        let either = async {
            tokio::select! {
                biased;
                () = released => {}
                () = probed => {}
            }
        };
        timeout(CLAIM_TIME, either).await.map_err(|_| NAME_TAKEN.to_owned())
    }

    fn apply_timeout(&self, health: &ConnectionHealth) {
        static LOG: LogLimit = LogLimit::new();
        let Some(timeout) = self.timeout else { return };
        health.set_tolerance(timeout);
        if let Some(silence_timeout) = health.silence_timeout().filter(|limit| *limit < timeout)
            && let Some(suppressed) = LOG.next_line("a silent worker is disconnected before its timeout")
        {
            let advice = "a silent worker is disconnected before its timeout: set `with_silence_timeout` on the server";
            tracing::warn!(?timeout, ?silence_timeout, suppressed, "{advice}");
        }
    }
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Registry").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl Director for Registry {
    async fn register(
        &self,
        name: String,
        run: u64,
        connection: u64,
        tags: BTreeMap<String, String>,
    ) -> Result<u64, String> {
        let call = Context::current();
        let Some((call, caller)) = call.as_ref().and_then(|call| Some((call, call.caller()?))) else {
            return Err("the director cannot call its clients: its server needs `with_calls_to_clients`".into());
        };
        let id = NodeId::new(&name).map_err(|error| format!("invalid name: {error}"))?;
        let tags = Tags::from_map(&tags).map_err(|error| format!("invalid tags: {error}"))?;
        // The first registration can overtake the hello frames of the other direction.
        let Some(health) = caller.wait_for_connection(|_| {}).await.map(|link| Arc::clone(link.health())) else {
            return Err("the connection is closing".into());
        };
        let addr = caller.peer_addr();
        let worker = WorkerInfo { generation: run, lent: Some(Lent::DialedIn(caller)), ..WorkerInfo::new(id, addr) };
        let authorize = || {
            let granted =
                (self.state.authorize)(&Registration { name: &name, tags: &tags, identity: call.peer_identity() });
            granted.inspect_err(|_| {
                self.state.roster.lock().remove(&worker);
                self.notify();
            })
        };
        let mut granted = authorize()?;
        if !call.bind_to_worker(&name) {
            return Err("this connection has registered a worker with another name".into());
        }
        if !self.directory().holders(&worker.id, run).is_empty() {
            self.claim(&worker.id, run).await?;
            // The worker may have been revoked meanwhile.
            granted = authorize()?;
        }
        self.apply_timeout(&health);
        let entry = Entry::new(WorkerInfo { tags: granted, ..worker }, tags, call.clone(), connection, health);
        let registered = self.state.roster.lock().register(entry);
        self.notify();
        registered.map(|()| LASTING_LEASE.as_millis() as u64)
    }

    async fn watch(&self) -> Result<impl Stream<Item = Update>, HandlerError> {
        let call = self.call_of_director()?;
        let (id, mut reports) = (self.id(), self.state.reports.subscribe());
        reports.mark_changed();
        let changes = stream::unfold((reports, Arc::<Reports>::default()), move |(mut reports, before)| async move {
            reports.changed().await.ok()?;
            let now = Arc::clone(&reports.borrow_and_update());
            Some((stream::iter(updates(id, &before, &now)), (reports, now)))
        });
        Ok(changes.flatten().take_until(call.draining()))
    }

    async fn probe(&self, name: String) -> Result<(), HandlerError> {
        self.call_of_director()?;
        self.state.roster.lock().probe(&NodeId::new(&name)?);
        self.notify();
        Ok(())
    }

    async fn disconnect(&self, name: String) -> Result<(), HandlerError> {
        self.call_of_director()?;
        self.disconnect_here(&name);
        Ok(())
    }
}

/// How long a registration waits for another director to lose the holder of its name.
const CLAIM_TIME: Duration = Duration::from_secs(2);
const CLAIM_CHECK_INTERVAL: Duration = Duration::from_millis(50);
