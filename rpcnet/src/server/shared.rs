//! The state that is shared by the tasks of a server, and by the tasks of a connection.

use std::{
    fmt,
    future::Future,
    mem,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};

use futures::poll;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

#[cfg(feature = "reflection")]
use super::usage::{ClientVersions, ConnectionVersions};
use super::{
    addresses::{AddressUsage, Addresses},
    blocked_addresses::BlockedAddresses,
    drain::Drain,
    eviction::{Connections, Evicted, Resource},
    fair_queue::FairQueue,
    fair_share::{Purpose, Usage},
    hooks::Hooks,
    memory::{ConnectionMemory, MemoryReservation, SMALL_MESSAGE_BYTES},
    message_bytes::{MessageBytes, TotalBytes},
    refusals::{Refusal, Refusals},
    response_size::ResponseSizes,
    router::{Route, Router, is_optional_method},
};
#[cfg(feature = "reflection")]
use crate::proto::SchemaVersion;
use crate::{
    ErrorKind, Executed, Metadata, MethodKind, PeerIdentity, RpcError, ServerConfig,
    call::{Origin, time_spent::RESPONSE_MS_MAX},
    lifecycle::{CountGuard, Lifecycle},
    log_limit::LogLimit,
    proto::{CloseCode, Compression, Hello, RequestHead, Status},
    service::Reply,
    transport::{quic, tls::ClientCertificate},
};

/// The shared state of a server.
pub(crate) struct ServerShared {
    pub(crate) config: ServerConfig,
    pub(crate) router: Router,
    pub(crate) life: Arc<Lifecycle>,
    pub(crate) hooks: Hooks,
    /// Whether another process has taken over the port.
    pub(super) handed_over: watch::Sender<bool>,
    /// The memory in bytes that is used for the messages of all clients.
    pub(crate) buffered_bytes: AtomicUsize,
    /// The total size in bytes of the requests on all [lanes](super::lane) whose handlers have not started.
    pub(super) queued_bytes: AtomicUsize,
    /// The total size in bytes of the stream items that wait for memory.
    pub(super) delayed_bytes: AtomicUsize,
    /// The part of `buffered_bytes` that is for responses of streaming calls.
    pub(super) streamed_bytes: AtomicUsize,
    pub(super) message_bytes: TotalBytes,
    /// The versions of the typed services, as sent to clients.
    #[cfg(feature = "reflection")]
    pub(super) schema_versions: Vec<SchemaVersion>,
    /// The service versions that clients use, for counting the calls of each version. `None` if the server does not
    /// count calls.
    #[cfg(feature = "reflection")]
    pub(super) client_versions: Option<ClientVersions>,
    pub(super) addresses: Addresses,
    pub(super) blocked_addresses: BlockedAddresses,
    pub(super) connections: Connections,
    pub(super) log_limit: LogLimit,
    pub(super) refusals: Refusals,
    /// The number of open lanes.
    pub(super) lanes: AtomicUsize,
    /// The number of lanes with a [`ResponseTimer`](super::response_timer::ResponseTimer).
    pub(super) response_timers: AtomicUsize,
    /// The number of streaming calls in progress.
    pub(super) streams: AtomicUsize,
    pub(crate) started_at: Instant,
    /// The hashed id of this server's cluster node, or 0 if it is not part of a cluster, or its node has not started
    /// yet.
    pub(super) node: Arc<AtomicU64>,
    /// The runtime that the server was started on. Slow handlers run there, and so do all tasks that handlers spawn.
    pub(crate) application: tokio::runtime::Handle,
    /// The handlers that wait for their first poll on the application runtime.
    pub(super) handlers: Arc<FairQueue>,
    /// The number of threads of the application runtime.
    threads: usize,
    calls: AtomicUsize,
    /// The number of CPU-bound calls, each of which occupies a thread or waits for one.
    cpu_bound_calls: AtomicUsize,
}

/// The shared state of a connection.
pub(crate) struct ConnectionShared {
    pub(crate) server: Arc<ServerShared>,
    pub(crate) handle: quic::Handle,
    pub(crate) peer: SocketAddr,
    /// The client's certificate. `None` if the server does not verify clients, or if the client has no certificate.
    pub(super) certificate: Option<ClientCertificate>,
    /// Whether the client has opened its control stream.
    pub(super) has_control_stream: AtomicBool,
    /// The client's hello frame. Empty until it has arrived.
    pub(crate) hello: OnceLock<Hello>,
    pub(crate) memory: ConnectionMemory,
    /// The counters of message bytes, shared by all connections on the same IO thread.
    pub(super) message_bytes: Arc<MessageBytes>,
    #[cfg(feature = "reflection")]
    pub(super) versions: ConnectionVersions,
    /// The resources that all connections from the client's address use together.
    pub(super) address: Arc<AddressUsage>,
    pub(crate) drain: Drain,
    pub(crate) response_sizes: ResponseSizes,
    /// The number of unary and streaming calls in flight.
    calls: AtomicUsize,
    streaming_calls: AtomicUsize,
    /// The number of streams on which no request has started.
    unused_streams: AtomicUsize,
    pub(super) evicted: Evicted,
    /// When the server last ran out of memory for a request of this client.
    out_of_memory_at: Mutex<Option<Instant>>,
}

/// Counts a call towards the limits until the permit is dropped.
pub(crate) struct CallPermit {
    reservation: MemoryReservation,
    is_streaming: bool,
}

impl CallPermit {
    /// Returns the call's memory reservation.
    pub(crate) fn reservation(&mut self) -> &mut MemoryReservation {
        &mut self.reservation
    }

    /// Stops counting the call, and returns its memory reservation.
    pub(crate) fn into_reservation(mut self) -> MemoryReservation {
        let nothing = MemoryReservation::new(Arc::clone(self.reservation.connection()));
        mem::replace(&mut self.reservation, nothing)
    }
}

impl ServerShared {
    pub(crate) fn new(
        config: ServerConfig,
        router: Router,
        node: Arc<AtomicU64>,
        application: tokio::runtime::Handle,
    ) -> Self {
        let threads = application.metrics().num_workers();
        let (calls, cpu_bound_calls) = (AtomicUsize::new(0), AtomicUsize::new(0));
        Self {
            config,
            #[cfg(feature = "reflection")]
            schema_versions: router.schema_versions(),
            #[cfg(feature = "reflection")]
            client_versions: ClientVersions::new(&router),
            router,
            life: Arc::new(Lifecycle::new()),
            hooks: Hooks::default(),
            handed_over: watch::Sender::new(false),
            buffered_bytes: AtomicUsize::new(0),
            queued_bytes: AtomicUsize::new(0),
            delayed_bytes: AtomicUsize::new(0),
            streamed_bytes: AtomicUsize::new(0),
            message_bytes: TotalBytes::default(),
            addresses: Addresses::default(),
            blocked_addresses: BlockedAddresses::default(),
            connections: Connections::default(),
            log_limit: LogLimit::new(),
            refusals: Refusals::default(),
            lanes: AtomicUsize::new(0),
            response_timers: AtomicUsize::new(0),
            streams: AtomicUsize::new(0),
            started_at: Instant::now(),
            node,
            handlers: FairQueue::new(application.clone()),
            application,
            threads,
            calls,
            cpu_bound_calls,
        }
    }

    /// Returns whether an address may open another connection. If not, counts and logs the refusal.
    pub(super) fn admits_connection(&self, peer: SocketAddr) -> bool {
        let (all, own) = self.addresses.connections(peer.ip());
        let usage = Usage { server: all + 1, connection: 0, address: own + 1 };
        if !usage.is_fair(self.config.settings().limits.max_connections, CONNECTIONS_GUARANTEED, Purpose::New) {
            self.refuse_connection(peer);
            return false;
        }
        // No address is blocked while there are no clients with other addresses to protect, for example behind a proxy.
        let is_blocked = all > own && self.blocked_addresses.contains(peer.ip());
        if is_blocked {
            self.refusals.count(Refusal::AddressBlocked);
            self.log_refusal(peer, "client refused: its address repeatedly used too many resources and reconnected");
        }
        !is_blocked
    }

    /// Counts and logs that a connection was refused.
    #[cold]
    pub(super) fn refuse_connection(&self, peer: SocketAddr) {
        self.refusals.count(Refusal::TooManyConnections);
        self.log_refusal(peer, "client refused: too many connections, in total or from its address");
    }

    /// Logs why a client was refused or disconnected, with a rate limit for each reason.
    #[cold]
    pub(super) fn log_refusal(&self, peer: SocketAddr, reason: &'static str) {
        self.log_refusal_with(peer, reason, "");
    }

    /// Like [`log_refusal`](Self::log_refusal), with details that differ from case to case.
    #[cold]
    pub(super) fn log_refusal_with(&self, peer: SocketAddr, reason: &'static str, details: impl fmt::Display) {
        if let Some(suppressed) = self.log_limit.next_line(reason) {
            tracing::warn!(%peer, suppressed, "{reason}{details}");
        }
    }

    /// Returns the number of calls in flight. Calls that complete at their first poll are not counted.
    pub(crate) fn calls_in_flight(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }
}

/// A guard that counts a running CPU-bound handler.
pub(crate) struct CpuBoundGuard(Arc<ConnectionShared>);

impl CpuBoundGuard {
    pub(crate) fn begin(connection: &Arc<ConnectionShared>) -> Self {
        connection.server.cpu_bound_calls.fetch_add(1, Ordering::Relaxed);
        connection.address.cpu_bound_calls.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(connection))
    }

    /// Records that the handler no longer uses a thread. Returns an upper bound for the number of other handlers that
    /// are waiting for a thread and serve clients with the same address.
    pub(crate) fn stop(self) -> usize {
        let connection = Arc::clone(&self.0);
        drop(self);
        let server = &connection.server;
        let waiting = server.cpu_bound_calls.load(Ordering::Relaxed).saturating_sub(server.threads);
        waiting.min(connection.address.cpu_bound_calls.load(Ordering::Relaxed))
    }
}

impl Drop for CpuBoundGuard {
    fn drop(&mut self) {
        self.0.server.cpu_bound_calls.fetch_sub(1, Ordering::Relaxed);
        self.0.address.cpu_bound_calls.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ConnectionShared {
    pub(crate) fn new(
        server: Arc<ServerShared>,
        handle: quic::Handle,
        peer: SocketAddr,
        certificate: Option<ClientCertificate>,
        message_bytes: Arc<MessageBytes>,
    ) -> Self {
        let address = server.addresses.usage(peer.ip());
        Self {
            server,
            handle,
            peer,
            certificate,
            has_control_stream: AtomicBool::new(false),
            hello: OnceLock::new(),
            memory: ConnectionMemory::default(),
            message_bytes,
            #[cfg(feature = "reflection")]
            versions: ConnectionVersions::default(),
            address,
            drain: Drain::default(),
            response_sizes: ResponseSizes::default(),
            calls: AtomicUsize::new(0),
            streaming_calls: AtomicUsize::new(0),
            unused_streams: AtomicUsize::new(0),
            evicted: Evicted::default(),
            out_of_memory_at: Mutex::default(),
        }
    }

    /// Returns whether another call is within the limits.
    ///
    /// This does not count the call yet, because a call that completes at its first poll is never counted. So IO
    /// threads that check at the same time may exceed the server's limit by one call each.
    fn has_room_for_call(&self, kind: MethodKind) -> bool {
        let unary_calls_max = self.server.config.settings().limits.calls_per_connection_max as usize;
        let connection = 1 + self.calls.load(Ordering::Relaxed);
        let server = 1 + self.server.calls.load(Ordering::Relaxed);
        let address = 1 + self.address.calls.load(Ordering::Relaxed);
        let usage = Usage { server, connection, address };
        // QUIC limits the number of streaming calls, because each needs a stream of its own.
        let is_within_limit = kind != MethodKind::Unary
            || connection.saturating_sub(self.streaming_calls.load(Ordering::Relaxed)) <= unary_calls_max;
        let has_room = is_within_limit && (self.is_fair_for_call(usage) || self.makes_room_for_call(usage));
        if !has_room {
            self.server.log_refusal(self.peer, "call refused: the client has too many calls in flight");
        }
        has_room
    }

    fn is_fair_for_call(&self, usage: Usage) -> bool {
        usage.is_fair(self.server.config.settings().limits.max_calls, CALLS_GUARANTEED, Purpose::New)
    }

    /// If this client has few calls, tries to disconnect another one that has many. Returns whether this has made room
    /// for the call.
    #[cold]
    fn makes_room_for_call(&self, usage: Usage) -> bool {
        let is_modest = usage.connection <= CALLS_GUARANTEED;
        is_modest
            && self.server.connections.make_room_for(self, usage, Resource::Calls, |usage| self.is_fair_for_call(usage))
    }

    /// Returns whether the client's memory use is within its share.
    pub(super) fn has_room(&self) -> bool {
        self.is_fair(self.usage(), Purpose::New)
    }

    /// Like [`has_room`](Self::has_room), but if other clients have exceeded the limit of the server, tries to make
    /// room by disconnecting one of them.
    pub(super) fn has_room_to_send(&self) -> bool {
        let usage = self.usage();
        match usage.server > self.server.config.settings().limits.buffer_bytes_max() {
            true => self.allows(usage, Purpose::New),
            false => self.is_fair(usage, Purpose::New),
        }
    }

    /// Returns whether there is memory for a request of `bytes` on a lane.
    ///
    /// Requests whose handlers have not started may use only half of the memory of the server, and of the client's
    /// share. They wait until there is memory for their responses, so they would wait for each other if they used up
    /// the memory.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        if bytes <= SMALL_MESSAGE_BYTES {
            return true;
        }
        let usage = || {
            let Usage { server, connection, address } = self.usage();
            let server = server.max(2 * self.server.queued_bytes.load(Ordering::Relaxed));
            let connection = connection.max(2 * self.memory.queued());
            Usage { server, connection, address }.with(bytes)
        };
        if !self.is_within_share(usage(), Purpose::New) {
            // `allows` would subtract the released bytes even if the queued ones determine the result.
            self.release_read();
        }
        self.allows(usage(), Purpose::New)
    }

    /// Returns the current memory use.
    pub(super) fn usage(&self) -> Usage {
        Usage {
            server: self.server.buffered_bytes.load(Ordering::Relaxed),
            connection: self.memory.held(),
            address: self.address.bytes.load(Ordering::Relaxed),
        }
    }

    /// Returns whether the given memory usage is within the client's share. If not, logs it.
    pub(super) fn is_fair(&self, usage: Usage, purpose: Purpose) -> bool {
        let is_fair = self.is_within_share(usage, purpose);
        if !is_fair {
            let reason = "client uses more than its fair share of the memory: it reads too slowly, or makes too many large calls";
            self.server.log_refusal(self.peer, reason);
        }
        is_fair
    }

    pub(super) fn is_within_share(&self, usage: Usage, purpose: Purpose) -> bool {
        let limits = &self.server.config.settings().limits;
        usage.connection <= limits.buffer_bytes_per_connection_max()
            && usage.is_fair(limits.buffer_bytes_max(), limits.message_bytes_max, purpose)
    }

    /// Returns whether the given memory usage is permitted. If not, tries to make room by disconnecting another client,
    /// unless this is for new work of a connection that already uses more memory than one message of maximum size.
    /// Connections that have reached their own limit do not disconnect others either.
    pub(super) fn allows(&self, usage: Usage, purpose: Purpose) -> bool {
        if self.is_within_share(usage, purpose) {
            return true;
        }
        let usage = usage.without(self.release_read());
        let limits = &self.server.config.settings().limits;
        let evicts_up_to = match purpose {
            Purpose::New => limits.message_bytes_max,
            Purpose::Existing => limits.buffer_bytes_per_connection_max(),
        };
        self.is_fair(usage, purpose)
            || usage.connection <= evicts_up_to
                && self
                    .server
                    .connections
                    .make_room_for(self, usage, Resource::Memory, |usage| self.is_fair(usage, purpose))
    }

    /// Returns whether a large request may start. Half of the client's share is reserved for the requests in progress
    /// and their responses.
    fn has_room_for_request(&self) -> bool {
        let limits = &self.server.config.settings().limits;
        self.release_read();
        let Usage { server, connection, address } = self.usage();
        connection <= limits.buffer_bytes_per_connection_max() / 2
            && self.allows(Usage { server, connection: 2 * connection, address }, Purpose::New)
    }

    /// Returns the route and metadata of a request, or the status with which it is refused.
    #[inline]
    pub(crate) fn admit_request(&self, head: &RequestHead) -> Result<(&Arc<Route>, Metadata), Status> {
        self.check_request(head).inspect_err(|status| self.count_refusal(head, *status))
    }

    #[cold]
    fn count_refusal(&self, head: &RequestHead, status: Status) {
        if status != Status::UnknownMethod || !is_optional_method(head.method_id) {
            self.server.refusals.count_status(status);
        }
        // Clients repeat a call that a draining server has refused, so it has not failed.
        if status != Status::Draining {
            self.count_for_method(head);
        }
    }

    fn count_for_method(&self, head: &RequestHead) {
        if let Some(route) = self.server.router.route(head.method_id) {
            route.refused.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn check_request(&self, head: &RequestHead) -> Result<(&Arc<Route>, Metadata), Status> {
        if self.refuses_calls() {
            return Err(Status::Draining);
        }
        let Some(route) = self.server.router.route(head.method_id) else {
            let reason =
                "call refused: unknown method; the client has another version of the service, or the wrong server";
            if !is_optional_method(head.method_id) {
                self.server.log_refusal(self.peer, reason);
            }
            return Err(Status::UnknownMethod);
        };
        let identity = self.identity();
        if !route.allows(identity) {
            self.log_denied(route.name, identity);
            return Err(Status::PermissionDenied);
        }
        if head.fields.are_unsupported() {
            self.server.log_refusal(self.peer, "call refused: it uses a feature of a newer version of rpcnet");
            return Err(Status::Unsupported);
        }
        if route.panics.is_exceeded_by(self.peer.ip()) {
            let reason = "call refused: the client's address causes more than 100 panics per second in ";
            self.server.log_refusal_with(self.peer, reason, format_args!("`{}`", route.name));
            return Err(Status::Overloaded);
        }
        if !self.has_room_for_call(route.kind) {
            return Err(Status::Overloaded);
        }
        let metadata = match head.fields.metadata.is_empty() {
            true => Metadata::default(),
            false => Metadata::decode(&head.fields.metadata).ok_or_else(|| self.refuse_metadata())?,
        };
        Ok((route, metadata))
    }

    /// Disconnects a client that has sent invalid metadata, and returns the status of its request. Checking the
    /// metadata costs the server more than the client.
    #[cold]
    fn refuse_metadata(&self) -> Status {
        self.server.log_refusal(self.peer, "client disconnected: protocol violation: invalid metadata");
        self.close(CloseCode::Protocol);
        Status::MalformedRequest
    }

    /// Returns the route and metadata of a unary request, or the status with which it is refused.
    pub(crate) fn admit_unary(&self, head: &RequestHead) -> Result<(&Arc<Route>, Metadata), Status> {
        let admitted = self.admit_request(head)?;
        if admitted.0.kind == MethodKind::Unary { Ok(admitted) } else { Err(Status::MalformedRequest) }
    }

    /// Returns the route and metadata of a unary request with its own QUIC stream, or the status with which it is
    /// refused.
    pub(crate) fn admit_large_unary(&self, head: &RequestHead) -> Result<(&Arc<Route>, Metadata), Status> {
        if self.has_room_for_request() { self.admit_unary(head) } else { Err(self.refuse_large(head)) }
    }

    /// Returns the route and metadata of a streaming request, which counts as large, or the status with which it is
    /// refused.
    pub(crate) fn admit_large_request(&self, head: &RequestHead) -> Result<(&Arc<Route>, Metadata), Status> {
        if self.has_room_for_request() { self.admit_request(head) } else { Err(self.refuse_large(head)) }
    }

    #[cold]
    fn refuse_large(&self, head: &RequestHead) -> Status {
        self.count_for_method(head);
        self.refuse_for_memory()
    }

    /// Counts a call that is refused because there is no memory for it, and returns the status of its response.
    #[cold]
    pub(super) fn refuse_for_memory(&self) -> Status {
        self.server.refusals.count(Refusal::OutOfMemory);
        self.note_out_of_memory();
        Status::Overloaded
    }

    /// Records that there was no memory for a request. If this happens repeatedly, the client's address is
    /// [blocked](super::blocked_addresses).
    #[cold]
    pub(super) fn note_out_of_memory(&self) {
        *self.out_of_memory_at.lock() = Some(Instant::now());
    }

    /// Returns whether the server recently had no memory for a request of this client.
    pub(super) fn was_out_of_memory(&self) -> bool {
        self.out_of_memory_at.lock().is_some_and(|at| at.elapsed() < OUT_OF_MEMORY_RECENTLY)
    }

    /// Counts a response that is discarded because there is no memory for it, and returns the reply that replaces it.
    #[cold]
    pub(super) fn discard_response(&self) -> Reply {
        self.server.refusals.count(Refusal::ResponseDiscarded);
        Reply::status(Status::ResponseDiscarded, "")
    }

    /// Counts a call that did not complete at its first poll, until the permit is dropped.
    pub(crate) fn admit(self: &Arc<Self>, kind: MethodKind) -> CallPermit {
        let is_streaming = kind != MethodKind::Unary;
        if is_streaming {
            self.streaming_calls.fetch_add(1, Ordering::Relaxed);
        }
        self.calls.fetch_add(1, Ordering::Relaxed);
        self.address.calls.fetch_add(1, Ordering::Relaxed);
        self.server.calls.fetch_add(1, Ordering::Relaxed);
        CallPermit { reservation: MemoryReservation::new(Arc::clone(self)), is_streaming }
    }

    /// Waits for the first data on a stream that a client has opened. If nothing arrives within the stall timeout, the
    /// client is disconnected.
    pub(crate) async fn in_time<T>(
        self: &Arc<Self>,
        first: impl Future<Output = Result<T, RpcError>>,
    ) -> Result<T, RpcError> {
        let mut first = pin!(first);
        if let Poll::Ready(read) = poll!(&mut first) {
            return read;
        }
        let stream = MemoryReservation::of_stream(self);
        let _silent = CountGuard::begin(&self.unused_streams);
        let are_too_many = || self.unused_streams.load(Ordering::Relaxed) > UNUSED_STREAMS_MAX;
        if are_too_many() || stream.is_err() {
            // The first packet may have been lost, so the client gets time to send it again.
            if let Ok(read) = timeout(SILENCE_GRACE, &mut first).await {
                return read;
            }
        }
        let _stream = stream?;
        if !are_too_many()
            && let Ok(read) = timeout(self.server.config.settings().limits.stall_timeout, first).await
        {
            return read;
        }
        self.server.log_refusal(self.peer, "client disconnected: it opens streams without sending requests");
        self.close(CloseCode::Stalled);
        Err(RpcError::new(ErrorKind::Stream, Executed::No, "no data on a new stream"))
    }

    /// Returns the part of the [`Context`] that is the same for all calls on this connection.
    pub(crate) fn origin(self: &Arc<Self>) -> Origin {
        let server = Some(Arc::clone(&self.server.life));
        let (response_bytes_max, memory) = (Some(self.response_bytes_max()), Some(Arc::downgrade(self) as _));
        Origin { peer: Some(self.peer), identity: self.identity().cloned(), server, response_bytes_max, memory }
    }

    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.certificate.as_ref().map(|certificate| &certificate.identity)
    }

    #[cold]
    fn log_denied(&self, method: &str, identity: Option<&PeerIdentity>) {
        let caller = match identity {
            Some(identity) => format!("its certificate is for {identity}"),
            None => "the client has no certificate".to_owned(),
        };
        let details = format_args!("`{method}` ({caller})");
        self.server.log_refusal_with(self.peer, "call refused: the client may not call ", details);
    }

    /// Returns the number of calls in flight, including those whose responses have not been passed to QUIC yet. Calls
    /// that complete at their first poll are not counted.
    ///
    /// The atomic load synchronizes with the end of each call. So when a call is no longer counted, the memory
    /// reservation of its response is already visible.
    pub(super) fn calls_in_flight(&self) -> usize {
        self.calls.load(Ordering::Acquire)
    }

    /// If the connection is being drained, wakes the task that will close it. Called when a call has ended, or when the
    /// client has acknowledged data.
    pub(super) fn record_progress(&self) {
        if self.is_draining() {
            self.drain.record_progress();
        }
    }

    /// Returns whether the client has asked for load reports.
    pub(crate) fn wants_load_reports(&self) -> bool {
        self.hello.get().is_some_and(Hello::wants_load_reports)
    }

    /// Returns the compression for large messages. The client and the server both support it.
    pub(crate) fn compression(&self) -> Compression {
        let own = self.server.config.settings().connection.compression;
        self.hello.get().map_or(Compression::None, |hello| hello.common_compression(own))
    }

    /// Returns the number of calls in flight on other connections. The result is approximate, because the counters may
    /// change while they are read.
    pub(crate) fn calls_of_other_connections(&self) -> u32 {
        let (all, own) = (self.server.calls.load(Ordering::Relaxed), self.calls.load(Ordering::Relaxed));
        u32::try_from(all.saturating_sub(own)).unwrap_or(u32::MAX)
    }

    /// Closes the connection. Its tasks then end.
    pub(crate) fn close(&self, code: CloseCode) {
        quic::close(&self.handle, code);
    }

    /// Replaces a reply that is too large. If the reply refuses a call whose head had been accepted, also counts the
    /// refusal.
    pub(super) fn finish(&self, reply: Reply) -> Reply {
        if matches!(reply.status, Status::Expired | Status::RequestTooLarge) {
            self.server.refusals.count_status(reply.status);
        }
        reply.bounded(self.response_bytes_max())
    }

    /// Returns the maximum size in bytes of a response that both sides permit.
    pub(crate) fn response_bytes_max(&self) -> usize {
        let client = self.hello.get().map_or(u64::MAX, |hello| hello.message_bytes_max);
        usize::try_from(client).unwrap_or(usize::MAX).min(self.server.config.settings().limits.message_bytes_max)
    }
}

impl ServerShared {
    /// Returns the deadline for the handler of a unary request that arrived at `now`. See [`deadline_of`].
    pub(super) fn unary_deadline(&self, head: &RequestHead, now: Instant) -> Option<Instant> {
        let latest = now + self.config.settings().limits.timeout_max;
        Some(deadline_of(head, now).map_or(latest, |deadline| deadline.min(latest)))
    }
}

/// Returns the deadline for the handler of a request that arrived at `now`.
///
/// It is slightly earlier than the caller's deadline. If the handler misses it, the caller still receives the server's
/// error, which tells how the time was spent.
pub(crate) fn deadline_of(head: &RequestHead, now: Instant) -> Option<Instant> {
    let left_ms = head.time_left_ms;
    let for_response_ms = (left_ms / 32).min(RESPONSE_MS_MAX);
    (left_ms != 0).then(|| now + Duration::from_millis(u64::from(left_ms - for_response_ms)))
}

/// If a connection ends within this time after the server ran out of memory for its request, [`BlockedAddresses`]
/// counts an incident for its address.
const OUT_OF_MEMORY_RECENTLY: Duration = Duration::from_secs(10);

impl fmt::Debug for ConnectionShared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectionShared").field("peer", &self.peer).finish_non_exhaustive()
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        let connection = self.reservation.connection();
        connection.address.calls.fetch_sub(1, Ordering::Relaxed);
        connection.calls.fetch_sub(1, Ordering::Release);
        if self.is_streaming {
            connection.streaming_calls.fetch_sub(1, Ordering::Relaxed);
        }
        connection.record_progress();
        // Both operations are sequentially consistent: either `Lifecycle::wait_for` sees the end of this call, or this
        // code sees the waiting task.
        if connection.server.calls.fetch_sub(1, Ordering::SeqCst) == 1 {
            connection.server.life.notify_ended();
        }
    }
}

/// The maximum number of open streams without a request. Clients send a request as soon as they open a stream, so this
/// number is exceeded only if packets were lost.
const UNUSED_STREAMS_MAX: usize = 256;
const SILENCE_GRACE: Duration = Duration::from_secs(1);

/// The number of calls that a client may have even if it exceeds its fair share, as long as the server is not full.
pub(super) const CALLS_GUARANTEED: usize = 64;

/// Like [`CALLS_GUARANTEED`], for the connections from one address.
const CONNECTIONS_GUARANTEED: usize = 64;
