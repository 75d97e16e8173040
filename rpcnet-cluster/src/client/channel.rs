//! The channel that connects a generated client to the workers of a cluster.

use std::{
    fmt,
    future::{pending, ready},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use rpcnet::{
    __internal::{
        attempts::{make_call, start_stream},
        channel::{
            AnyCall, AnyRequest, Availability, Halves, Outlook, Pending, Properties, Raw, RawChannel, Response,
            StreamingCall, UnaryCall,
        },
    },
    Channel, ErrorKind, Executed, RpcError,
};

use super::{
    owner::OwnedKey,
    route::ClusterRoute,
    shared::{Handle, Shared},
    worker_group::{Group, Picked, Snapshot},
};
use crate::{
    Filter, FilterError,
    balance::{Balancer, CallKind, Hedging, LoadBalancingStrategy, PickRequest, affinity_key},
    membership::Time,
};

/// A channel to the workers that match a filter, created by [`ClusterClient::channel`](super::ClusterClient::channel).
/// Generated clients use it like a connection to a single server. Cloning is cheap.
///
/// See [`ClusterClient`](super::ClusterClient) for retries and errors.
#[derive(Clone)]
pub struct ClusterChannel {
    inner: Arc<Inner>,
}

#[derive(Clone)]
struct Inner {
    handle: Arc<Handle>,
    /// The workers that match the filter. If the filter is invalid, every call fails with the error.
    group: Result<Arc<Group>, FilterError>,
    balancer: Arc<dyn Balancer>,
    key: Key,
}

/// The key that ties the calls of a channel to one worker.
#[derive(Clone, Copy)]
enum Key {
    None,
    Affinity(u64),
    Owned(OwnedKey),
}

impl ClusterChannel {
    pub(super) fn new(handle: Arc<Handle>, filter: Result<Filter, FilterError>) -> Self {
        let group = filter.map(|filter| handle.shared.group(filter));
        let balancer = Arc::clone(&handle.shared.settings.balancer);
        Self { inner: Arc::new(Inner { handle, group, balancer, key: Key::None }) }
    }

    /// Returns a channel that sends all its calls to one worker, which [`LoadBalancingStrategy::Affinity`] chooses by
    /// `key`. Channels with equal keys use the same worker, as long as it is not overloaded. Use this for workers that
    /// cache data. If the worker has no free slot, a call waits for it for a limited time.
    ///
    /// That wait lasts as long as the worker usually needs to start 3 calls, and at least 100 ms, but at most a quarter
    /// of the call's timeout. If a busy worker must keep its keys, use [`to_owner_of`](Self::to_owner_of).
    #[must_use]
    pub fn with_affinity(&self, key: impl AsRef<[u8]>) -> Self {
        let key = Key::Affinity(affinity_key(key.as_ref()));
        let balancer = Arc::new(LoadBalancingStrategy::Affinity);
        Self { inner: Arc::new(Inner { key, balancer, ..Inner::clone(&self.inner) }) }
    }

    /// Returns a channel to the worker that owns `key`: its [`key_owner`](crate::key_owner) among this channel's workers
    /// that are not draining. The channel is cheap, and shares the client's connections.
    ///
    /// Each attempt goes to the current owner. With gossip, that is the owner in the [view](crate::View), which changes
    /// only when a node joins, drains, leaves or fails. Strategies, subsets and the workers' load have no effect. If
    /// this node [loses its gossip](super::ClusterClient#connections), keys may move for some seconds, and then return.
    ///
    /// | the owner | calls |
    /// |---|---|
    /// | drains | complete there if they have started, and otherwise go to the next owner |
    /// | is busy or silent | wait for it, or for the next owner |
    /// | is unreachable | wait for it, or for gossip's verdict; fail with another source or with [`with_fail_fast`](rpcnet::ClientConfigBuilder::with_fail_fast) |
    /// | is lost while it has the call | are repeated at the next or the restarted owner if they are `idempotent` |
    ///
    /// A stream of responses follows its key. When the key gets another owner, a resumable stream moves there. Any
    /// other stream ends 30 s later with an [`ErrorKind::Connection`] that names the new owner, and you can then call
    /// the method again. There are two exceptions:
    ///
    /// - A stream with a timeout runs until its deadline, so set a timeout for a long download.
    /// - If the owner is draining, the stream runs until the drain ends.
    ///
    /// ```
    /// # #[rpcnet::service]
    /// # pub trait Cache { async fn get(&self, key: String) -> Option<String>; }
    /// # async fn example(cluster: rpcnet_cluster::ClusterClient) -> Result<(), Box<dyn std::error::Error>> {
    /// let shards = cluster.channel("role=shard");
    /// let value = CacheClient::new(shards.to_owner_of("user/42")).get("user/42".into()).await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn to_owner_of(&self, key: impl AsRef<[u8]>) -> Self {
        let mut inner = Inner { key: Key::Owned(OwnedKey::new(key.as_ref())), ..Inner::clone(&self.inner) };
        if self.shared().settings.candidates.subset.is_some() {
            inner.group = inner.group.map(|group| self.shared().group(group.filter.without_subset()));
        }
        Self { inner: Arc::new(inner) }
    }

    /// Returns a channel to this channel's workers whose tag `name` is `value`.
    ///
    /// Unlike the text of a [`Filter`], `value` is not parsed, so it may come from a request.
    #[must_use]
    pub fn with_tag(&self, name: &str, value: impl AsRef<str>) -> Self {
        let narrow = |group: Arc<Group>| self.shared().group(group.filter.with_tag(name, value.as_ref()));
        let group = self.inner.group.clone().map(narrow);
        Self { inner: Arc::new(Inner { group, ..Inner::clone(&self.inner) }) }
    }

    /// Returns a channel to the same workers that chooses among them with a different [`LoadBalancingStrategy`] or a
    /// custom [`Balancer`].
    #[must_use]
    pub fn with_strategy(&self, balancer: impl Balancer + 'static) -> Self {
        Self { inner: Arc::new(Inner { balancer: Arc::new(balancer), ..Inner::clone(&self.inner) }) }
    }

    /// Waits until a worker is connected, without a time limit.
    ///
    /// Calls wait for the first connection attempt anyway. Use this in programs that start before their workers. To
    /// limit the wait, use `tokio::time::timeout`. If that expires, make a call: its error tells why there is no
    /// worker.
    ///
    /// # Errors
    ///
    /// Returns an error if the filter is invalid, or the client was [closed](super::ClusterClient::close).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn ready(&self) -> Result<(), RpcError> {
        self.wait_for_workers(1).await
    }

    /// Waits until at least `workers` workers are connected, without a time limit.
    ///
    /// This never happens if [`with_subset`](super::ClusterClientBuilder::with_subset) limits the client to fewer
    /// workers.
    ///
    /// # Errors
    ///
    /// Returns an error if the filter is invalid, or the client was [closed](super::ClusterClient::close).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_for_workers(&self, workers: usize) -> Result<(), RpcError> {
        let group = self.group()?;
        let mut changes = group.changes();
        loop {
            let (connected, is_closed) = {
                let snapshot = group.snapshot();
                (snapshot.workers().len(), snapshot.unconnected.is_closed)
            };
            if is_closed {
                return Err(super::closed());
            }
            // `changed` never fails here, because the sender lives as long as the group.
            if connected >= workers || changes.changed().await.is_err() {
                return Ok(());
            }
        }
    }

    /// Returns the number of connected workers.
    pub fn connected_count(&self) -> usize {
        self.group().map_or(0, |group| group.snapshot().workers().len())
    }

    /// Calls the method `name` with encoded arguments, and returns the encoded response.
    ///
    /// The call is only sent to another worker if the handler certainly did not run at the first one. See
    /// [`call_idempotent`](Self::call_idempotent) for methods that can run twice.
    ///
    /// # Errors
    ///
    /// Fails like [`Client::call`](rpcnet::Client::call), and with [`ErrorKind::NoWorker`] if no worker is available.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call at its worker.
    pub async fn call(&self, name: &str, message: impl Into<Bytes>) -> Result<Bytes, RpcError> {
        self.call_encoded(name, message.into(), false).await
    }

    /// Calls an idempotent method with encoded arguments, and returns the encoded response. The call is also retried if
    /// the worker is lost while the handler may be running, and hedged if hedging is enabled.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::call`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call at its worker.
    pub async fn call_idempotent(&self, name: &str, message: impl Into<Bytes>) -> Result<Bytes, RpcError> {
        self.call_encoded(name, message.into(), true).await
    }

    async fn call_encoded(&self, name: &str, message: Bytes, idempotent: bool) -> Result<Bytes, RpcError> {
        let answer = async {
            let call = UnaryCall::raw(name, self.properties().default_timeout(), idempotent);
            let route = || ClusterRoute::new(self, name, AnyCall::Unary(&call));
            make_call(self.handle().runtime, route, &call, &mut Raw(message)).await?.into_result()
        };
        answer.await.map_err(|error| error.in_call(name.to_owned()))
    }

    /// Returns the channel for a call whose worker another director has named.
    #[inline]
    fn to_named_worker(&self, call: AnyCall<'_>) -> Option<Self> {
        call.named_worker().map(|name| Self::new(Arc::clone(self.handle()), Ok(Filter::of_named_worker(name))))
    }

    #[inline]
    fn start_unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        let route = move || ClusterRoute::new(self, call.method(), AnyCall::Unary(call));
        make_call(self.handle().runtime, route, call, request)
    }

    fn start_streaming<'a>(&'a self, call: &'a StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        match ClusterRoute::new(self, call.method(), AnyCall::Streaming(call)) {
            Ok(route) => start_stream(self.handle().runtime, route, call, first),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    pub(super) fn handle(&self) -> &Arc<Handle> {
        &self.inner.handle
    }

    #[inline]
    pub(super) fn shared(&self) -> &Shared {
        &self.inner.handle.shared
    }

    #[inline]
    pub(super) fn group(&self) -> Result<&Arc<Group>, RpcError> {
        let unusable =
            |error: &FilterError| RpcError::of_channel(ErrorKind::Configuration, Executed::No, error.to_string());
        self.inner.group.as_ref().map_err(unusable)
    }

    /// Picks a worker that the call has not tried yet.
    pub(super) fn pick(&self, route: &mut ClusterRoute<'_>) -> Option<Picked> {
        let snapshot = route.group.snapshot();
        if route.awaits_other_worker(&snapshot) {
            return None;
        }
        if let Some(kind) = route.kind {
            route.shunned = snapshot.candidates().shunned_for(kind, &route.request(&snapshot));
        }
        let request = route.request(&snapshot);
        let mut picked = self.pick_from(&snapshot, request)?;
        if snapshot.has_better_than(&picked, route.method_id, &request) {
            let unable = snapshot.unable_to_serve(route.method_id, &request);
            let other = self.pick_from(&snapshot, request.with_excluded(&unable));
            picked = other.filter(|other| self.check_accepted(other, route).is_ok()).unwrap_or(picked);
        }
        Some(picked)
    }

    #[inline]
    pub(super) fn pick_from(&self, snapshot: &Snapshot, mut request: PickRequest<'_>) -> Option<Picked> {
        match self.inner.key {
            Key::None => {}
            Key::Affinity(key) => request = request.with_affinity_key(key),
            Key::Owned(key) => return snapshot.connected_owner(key).filter(|it| !request.avoids(&it.worker)).cloned(),
        }
        snapshot.pick(&*self.inner.balancer, &request)
    }

    pub(super) fn balancer(&self) -> &dyn Balancer {
        &*self.inner.balancer
    }

    pub(super) fn affinity_key(&self) -> Option<u64> {
        match self.inner.key {
            Key::Affinity(key) => Some(key),
            Key::None | Key::Owned(_) => None,
        }
    }

    pub(super) fn owned_key(&self) -> Option<OwnedKey> {
        match self.inner.key {
            Key::Owned(key) => Some(key),
            Key::None | Key::Affinity(_) => None,
        }
    }

    /// Returns the kind of a call for the breakers of methods, or `None` if it has a session. The failures of a session
    /// gather at one worker, also if they are polls that end by their timeout.
    #[inline]
    pub(super) fn kind_of(&self, method_id: u64, timeout: Duration) -> Option<CallKind> {
        matches!(self.inner.key, Key::None).then(|| CallKind::new(method_id, timeout))
    }

    pub(super) fn wait_for_ready(&self) -> bool {
        self.shared().config.wait_for_ready()
    }

    /// Returns the hedging state of the method, if this call may be hedged.
    #[inline]
    pub(super) fn hedging(&self, call: AnyCall<'_>, now: Time) -> Option<Arc<Hedging>> {
        match call {
            AnyCall::Unary(call) if call.is_idempotent() => {
                self.shared().hedging.as_ref()?.for_call(call.method_id(), now)
            }
            _ => None,
        }
    }
}

impl Channel for ClusterChannel {}

impl RawChannel for ClusterChannel {
    fn properties(&self) -> &Properties {
        &self.shared().properties
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        match self.to_named_worker(AnyCall::Unary(call)) {
            None => self.start_unary(call, request),
            Some(named) => Box::pin(async move { named.start_unary(call, request).await }),
        }
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        let call = &*call;
        match self.to_named_worker(AnyCall::Streaming(call)) {
            None => self.start_streaming(call, first),
            Some(named) => Box::pin(async move { named.start_streaming(call, first).await }),
        }
    }

    fn next_change(&self, method_id: u64) -> BoxFuture<'_, ()> {
        let Ok(group) = self.group() else { return Box::pin(pending()) };
        let mut snapshots = group.changes();
        // The snapshot stays the same if a director gets workers, or if a silence ends before the snapshot shows it.
        let snapshot = group.snapshot();
        let healths = snapshot.members().iter().map(|member| member.connection.health());
        let unsettled = healths.filter(|health| health.is_director() || health.outlook(method_id) != Outlook::Served);
        let mut healths: FuturesUnordered<_> = unsettled.map(|health| health.next_change()).collect();
        Box::pin(async move {
            tokio::select! {
                _ = snapshots.changed() => {}
                Some(()) = healths.next() => {}
            }
        })
    }

    fn availability(&self, call: &StreamingCall) -> Availability {
        if self.group().map_or(true, |group| group.snapshot().unconnected.is_closed) {
            return Availability::Never;
        }
        match self.outlook(call.method_id(), call.version_id()) {
            Outlook::Served => Availability::Now,
            _ => Availability::Later,
        }
    }

    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        let Ok(group) = self.group() else { return Outlook::Stalled };
        match self.owned_key() {
            Some(key) => group.snapshot().outlook_of_owner(key, method_id),
            None => group.snapshot().outlook(method_id, version_id),
        }
    }
}

impl fmt::Debug for ClusterChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let filter = self.inner.group.as_ref().map(|group| group.filter.to_string());
        f.debug_struct("ClusterChannel")
            .field("filter", &filter)
            .field("connected", &self.connected_count())
            .finish_non_exhaustive()
    }
}
