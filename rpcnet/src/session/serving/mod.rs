//! The serving half of a session.
//!
//! A session is one task. [`streams`] accepts and serves the streams that the caller opens: the [`control`] stream,
//! [`lane`]s, and calls with their [own stream](own_stream). [`watch`] disconnects a caller that stalls, and [`drain`]
//! ends the session when the server shuts down. If this end makes calls, too, [`duplex`] ends both directions together.

mod control;
mod drain;
mod duplex;
mod future_set;
mod lane;
mod lender;
mod message_bytes;
mod outlet;
mod own_stream;
mod responder;
mod response_queue;
mod streaming;
mod streams;
mod watch;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::Instant,
};

#[cfg(feature = "tcp")]
pub(crate) use drain::stop_grace;
pub(crate) use drain::{STOP_GRACE, STOP_GRACE_MIN};
pub(crate) use duplex::Duplex;
pub(crate) use message_bytes::MessageBytes;

use crate::{
    MethodKind, PeerIdentity, ServerConfig,
    call::{Origin, Reply, UserValue, time_spent::RESPONSE_MS_MAX},
    carrier::{Acceptor, Connection},
    dispatch::{ComputeSlots, Gate, Route, Router},
    limits::{Accounts, MemoryReservation, Refusal, ResponseSizes, Share},
    proto::{CloseCode, Compression, Hello, RequestHead, Status},
    reflection::internal::{CallerUsage, Registry},
    sys::PerThread,
};
use drain::Drain;
use streams::Streams;

/// The services and limits that all serving sessions of a program share.
pub(crate) struct Host {
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) accounts: Arc<Accounts>,
    /// The runtime of slow handlers, and of all tasks that handlers spawn.
    pub(crate) application: Handle,
    /// Whether the connections run on `application` as well.
    pub(crate) shares_runtime: bool,
    /// The slots for compressing and decompressing, if the runtime is shared.
    compression_slots: Option<ComputeSlots>,
    pub(crate) message_bytes: PerThread<MessageBytes>,
    /// The number of streaming calls in progress.
    pub(crate) streams: AtomicUsize,
    /// The number of open lanes.
    lanes: AtomicUsize,
    /// The hashed id of the cluster node, or 0 if there is none yet.
    node: Arc<AtomicU64>,
    compression: Compression,
    hello_timeout: Duration,
}

impl Host {
    /// Creates a host whose handlers run on the current runtime.
    pub(crate) fn new(config: &ServerConfig, router: Router, registry: Arc<Registry>, node: Arc<AtomicU64>) -> Self {
        let settings = config.settings();
        let application = Handle::current();
        // A single-threaded runtime cannot pass its tasks to another thread while a handler computes.
        let shares_runtime =
            settings.io_threads.is_none() && application.runtime_flavor() == RuntimeFlavor::MultiThread;
        if shares_runtime {
            router.share_runtime(&application);
        }
        Self {
            shares_runtime,
            compression_slots: shares_runtime.then(|| ComputeSlots::new(&application)),
            router: Arc::new(router),
            registry,
            accounts: Arc::new(Accounts::new(settings.limits.clone(), application.metrics().num_workers())),
            application,
            message_bytes: PerThread::default(),
            streams: AtomicUsize::new(0),
            lanes: AtomicUsize::new(0),
            node,
            compression: settings.connection.compression,
            hello_timeout: settings.handshake_timeout,
        }
    }
}

/// The state that the streams and handlers of a connection share.
pub(crate) struct Session {
    host: Arc<Host>,
    carrier: Arc<Connection>,
    share: Arc<Share>,
    gate: Gate,
    user: Option<UserValue>,
    has_control_stream: AtomicBool,
    /// The caller's hello frame. Empty until it has arrived.
    hello: OnceLock<Hello>,
    message_bytes: Arc<MessageBytes>,
    usage: CallerUsage,
    drain: Drain,
    duplex: Option<Box<Duplex>>,
    response_sizes: ResponseSizes,
    /// The number of streams on which no request has started.
    unused_streams: AtomicUsize,
    /// Whether a lane has used up its turn in the current poll of the session.
    is_turn_over: AtomicBool,
}

impl Session {
    /// Creates a session that runs on the current runtime. `identity` has the verified names of the peer.
    pub(crate) fn new(
        host: &Arc<Host>,
        carrier: &Arc<Connection>,
        identity: Option<PeerIdentity>,
        user: Option<UserValue>,
        duplex: Option<Box<Duplex>>,
    ) -> Arc<Self> {
        let share = Share::new(&host.accounts, Arc::clone(carrier) as _, identity);
        Arc::new(Self {
            gate: Gate::of_connection(&host.router, &host.application, &share),
            share,
            user,
            has_control_stream: AtomicBool::new(false),
            hello: OnceLock::new(),
            message_bytes: host.message_bytes.get_or(MessageBytes::default),
            usage: CallerUsage::new(&host.registry),
            drain: Drain::default(),
            duplex,
            response_sizes: ResponseSizes::default(),
            unused_streams: AtomicUsize::new(0),
            is_turn_over: AtomicBool::new(false),
            host: Arc::clone(host),
            carrier: Arc::clone(carrier),
        })
    }

    /// Serves calls until the connection ends, the server has shut down, or `end` completes. Then closes the
    /// connection.
    pub(crate) async fn serve(self: &Arc<Self>, acceptor: Acceptor, end: impl Future<Output = CloseCode> + Send) {
        let end = async {
            tokio::select! {
                reason = watch::misbehaviour(self) => {
                    self.share.log(reason, "");
                    CloseCode::Stalled
                }
                code = self.drained() => code,
                code = end => code,
            }
        };
        let mut streams = Streams::new(self, acceptor, Box::pin(end));
        // The guard is dropped before the streams, whose resets would otherwise precede the close.
        let mut closing = CloseOnDrop { share: &self.share, code: CloseCode::Done };
        closing.set_code(streams.serve().await);
    }

    /// Closes the connection from any thread. Requests that the session has read already are not admitted.
    pub(crate) fn cut(&self) {
        self.share.link.close(CloseCode::Done);
        self.share.is_closing.store(true, Ordering::SeqCst);
    }

    /// Compresses or decompresses a large message, which can take milliseconds. Must run on the application runtime.
    async fn run_compression<T>(&self, work: impl FnOnce() -> T) -> T {
        match &self.host.compression_slots {
            Some(slots) => slots.acquire(self.share.starts()).await.run(work),
            None => work(),
        }
    }

    /// Returns the part of the [`Context`](crate::Context) that is the same for all calls on this connection.
    fn origin(&self) -> Origin {
        Origin {
            peer: Some(self.share.link.peer_addr()),
            identity: self.share.identity.clone(),
            user: self.user.clone(),
            server: Some(Arc::clone(&self.host.accounts.life)),
            response_bytes_max: Some(self.response_bytes_max()),
            memory: Some(Arc::downgrade(&self.share) as _),
            caller: self.duplex().map(|duplex| duplex.caller.clone()),
            connection: Arc::as_ptr(&self.carrier).addr(),
        }
    }

    /// Counts a call whose whole request has arrived at `now`.
    #[inline]
    fn count_call(&self, route: &Route, head: &RequestHead, now: Instant) {
        self.usage.count((route.service, route.position), &head.fields, now);
    }

    /// Returns the deadline for the handler of a request that has arrived at `now`.
    ///
    /// It is slightly earlier than the caller's deadline. If the handler misses it, the caller still receives the
    /// server's error, which tells how the time was spent.
    #[inline]
    fn deadline(&self, route: &Route, head: &RequestHead, now: Instant) -> Option<Instant> {
        let left_ms = head.time_left_ms - (head.time_left_ms / 32).min(RESPONSE_MS_MAX);
        let left = (left_ms != 0).then(|| Duration::from_millis(left_ms.into()));
        let longest = self.share.limits().timeout_max;
        match route.kind {
            MethodKind::Unary => Some(now + left.map_or(longest, |left| left.min(longest))),
            _ => left.map(|left| now + left),
        }
    }

    /// Returns the compression for large messages. Both ends support it.
    fn compression(&self) -> Compression {
        self.hello.get().map_or(Compression::None, |hello| hello.common_compression(self.host.compression))
    }

    /// Returns the maximum size in bytes of a response that both ends permit.
    fn response_bytes_max(&self) -> usize {
        let caller = self.hello.get().map_or(u64::MAX, |hello| hello.message_bytes_max);
        usize::try_from(caller).unwrap_or(usize::MAX).min(self.share.limits().message_bytes_max)
    }

    /// Replaces a reply that is too large. If the reply refuses a call that had been admitted, also counts the refusal.
    fn finish(&self, reply: Reply) -> Reply {
        if matches!(reply.status, Status::Expired | Status::RequestTooLarge) {
            self.host.accounts.refusals.count_status(reply.status);
        }
        reply.bounded(self.response_bytes_max())
    }
}

/// Closes a session's connection, also if the session is dropped because its runtime ends.
struct CloseOnDrop<'a> {
    share: &'a Share,
    code: CloseCode,
}

impl CloseOnDrop<'_> {
    fn set_code(&mut self, code: CloseCode) {
        self.code = code;
    }
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.share.link.close(self.code);
        self.share.on_end();
    }
}

/// Reserves `bytes` for a reply. If there is no memory for it, counts it as discarded and returns its replacement.
fn reserve_reply(memory: &mut MemoryReservation, bytes: usize, reply: Reply) -> Reply {
    if memory.resize_for_response(bytes) {
        return reply;
    }
    memory.share().accounts.refusals.count(Refusal::ResponseDiscarded);
    Reply::status(Status::ResponseDiscarded, "")
}

/// Waits until `deadline`, or forever if there is none.
async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
