//! Closes connections when the server shuts down.
//!
//! A client closes its connection itself when it has read the go-away frame and all its responses. Calls that it sends
//! before it reads this frame are served. The server does not wait for slow clients for long: after a grace period it
//! refuses new calls, and closes the connection once the client has acknowledged every response. If a client
//! acknowledges nothing, its connection is closed as well.
//!
//! The server ends the lanes before it closes the connection. From the end of a lane, a client knows that its requests
//! without a response never ran, and sends them again elsewhere.

use std::{
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::SetOnce,
    time::{sleep, timeout},
};

use super::{Session, response_queue::ResponseQueue};
use crate::{
    Context,
    call::Lifecycle,
    carrier::PING_INTERVAL,
    limits::Resource,
    limits::STALL_TIMEOUT,
    sys::{LogLimit, RepeatableMap},
    wire::{CloseCode, LANES_MAX, ProtocolError},
};

/// The work that must finish before a connection can be closed.
#[derive(Default)]
pub(super) struct Drain {
    /// The lanes that are open or have unacknowledged responses, keyed by stream id.
    lanes: Mutex<RepeatableMap<u64, Arc<ResponseQueue>>>,
    /// The calls with their own streams whose responses are not acknowledged, keyed by stream id. The context is set
    /// when the handler starts.
    calls: Mutex<RepeatableMap<u64, Option<Context>>>,
    /// Whether a response to a call on a lane was sent on a separate stream.
    pub(super) used_response_stream: AtomicBool,
    /// Whether the lanes must end. No calls are in flight then.
    pub(super) ends_lanes: AtomicBool,
    /// Set when the client should replace this connection, for example because of its age.
    replaced: SetOnce<()>,
}

/// A guard that registers a lane or a call with its own stream.
pub(super) struct StreamRegistration<'a> {
    session: &'a Session,
    id: u64,
}

impl StreamRegistration<'_> {
    /// Registers the context of a call's handler, so that the handler is cancelled when the server stops.
    pub(super) fn start(&self, context: &Context) {
        self.session.drain.calls.lock().insert(self.id, Some(context.clone()));
    }
}

impl Drop for StreamRegistration<'_> {
    fn drop(&mut self) {
        let drain = &self.session.drain;
        if drain.calls.lock().remove(&self.id).is_none() {
            drain.lanes.lock().remove(&self.id);
        }
        self.session.share.notify();
    }
}

impl Session {
    /// Registers a lane. Also returns the number of open lanes, including this one.
    pub(super) fn open_lane(
        &self,
        id: u64,
        queue: Arc<ResponseQueue>,
    ) -> Result<(StreamRegistration<'_>, usize), ProtocolError> {
        let mut lanes = self.drain.lanes.lock();
        if lanes.len() >= LANES_MAX {
            return Err(ProtocolError::TooManyLanes);
        }
        lanes.insert(id, queue);
        Ok((StreamRegistration { session: self, id }, lanes.len()))
    }

    /// Registers a call with its own stream.
    pub(super) fn open_call(&self, id: u64) -> StreamRegistration<'_> {
        self.drain.calls.lock().insert(id, None);
        StreamRegistration { session: self, id }
    }

    /// Asks the client to use another connection.
    pub(crate) fn send_go_away(&self) {
        let _ = self.drain.replaced.set(());
    }

    /// Returns whether the client is asked to use another connection.
    pub(super) fn is_going_away(&self) -> bool {
        self.drain.replaced.initialized() || self.host.accounts.life.is_draining()
    }

    /// Waits until the client is asked to use another connection, although this server is not shutting down.
    pub(crate) async fn replaced(&self) {
        self.drain.replaced.wait().await;
    }

    /// Asks the client to use another connection, and waits until this one can be closed.
    pub(crate) async fn replace(&self) -> CloseCode {
        self.send_go_away();
        self.deliver_responses().await
    }

    /// Waits until the server shuts down and this connection can be closed.
    pub(super) async fn drained(&self) -> CloseCode {
        self.host.accounts.life.draining().await;
        // The future is boxed, because it would make all connections larger.
        let drained = async {
            tokio::select! {
                code = self.deliver_responses() => return code,
                () = self.unresponsive() => self.abandon("pings unanswered"),
                _ = self.carrier.peer_gone() => self.abandon("its port is unreachable"),
                () = self.cancel_on_stop() => {}
            }
            CloseCode::Done
        };
        Box::pin(drained).await
    }

    /// Records the loss of the client during a shutdown, which cancels its calls.
    fn abandon(&self, evidence: &str) {
        static LOG: LogLimit = LogLimit::new();
        let peer = self.share.link.peer_addr();
        let calls = self.share.usage(Resource::Calls).connection;
        if calls == 0 {
            return tracing::debug!(%peer, "client lost during the shutdown: {evidence}");
        }
        self.host.accounts.life.abandon(calls);
        if let Some(suppressed) = LOG.next_line("client lost during the shutdown") {
            tracing::warn!(%peer, cancelled_calls = calls, suppressed, "client lost during the shutdown: {evidence}");
        }
    }

    /// Pings the client until too many pings in a row are unanswered. Counts pings instead of measuring the time, which
    /// also passes while this process is suspended.
    async fn unresponsive(&self) {
        let path = self.carrier.path();
        // A client with calls in flight gets more time, because a disconnect makes these calls fail. On a byte
        // stream, responses that count as acknowledged may still be on their way, and this end may have calls, too.
        let may_have_calls = path.is_byte_stream || self.duplex().is_some();
        let silence_max = || if self.has_calls() || may_have_calls { GRACE } else { SHORT_GRACE };
        let mut heard = path.heard();
        let mut unanswered = 0;
        let mut limit = silence_max();
        // The shortest round-trip time is used, because measurements on a busy machine may be far too high.
        while unanswered * PING_INTERVAL < limit + 2 * path.min_rtt() {
            self.carrier.ping();
            sleep(PING_INTERVAL).await;
            let is_paused_call = path.outlasts_silence && self.has_calls();
            let is_silent = mem::replace(&mut heard, path.heard()) == heard && !is_paused_call;
            // The limit is not lowered if a call ends during the silence, because the client may not have its response.
            (unanswered, limit) =
                if is_silent { (unanswered + 1, limit.max(silence_max())) } else { (0, silence_max()) };
        }
    }

    fn has_calls(&self) -> bool {
        self.share.usage(Resource::Calls).connection > 0 || !self.drain.calls.lock().is_empty()
    }

    /// Waits until the client has all its responses, and this end's own calls on the connection have ended.
    async fn deliver_responses(&self) -> CloseCode {
        let Some(duplex) = self.duplex() else { return self.end_calls().await };
        let code = tokio::select! {
            code = self.end_calls() => code,
            () = duplex.confirmed.wait() => CloseCode::Done,
        };
        self.share.is_closing.store(true, Ordering::Relaxed);
        let _ = duplex.served.set(());
        duplex.released.wait().await;
        code
    }

    /// Serves the calls that arrive until the client should have read the go-away frame. Then waits until the calls in
    /// flight have ended and the client has acknowledged their responses.
    async fn end_calls(&self) -> CloseCode {
        let share = &self.share;
        let drain = &self.drain;
        let step = (GRACE + 2 * self.carrier.path().min_rtt()) / GRACE_STEPS;
        let grace = async {
            for _ in 0..GRACE_STEPS {
                sleep(step).await;
            }
        };
        tokio::select! {
            () = grace => {}
            () = share.accounts.life.stopped() => {}
        }
        share.is_closing.store(true, Ordering::Relaxed);
        share.wait_until(|| !self.has_calls() && share.untransferred.load(Ordering::Relaxed) == 0).await;
        if drain.used_response_stream.load(Ordering::Relaxed) {
            // The client may not have read the large response yet. If its lane ended first, the client would conclude
            // that the call never ran.
            self.delivered().await;
            sleep(SHORT_GRACE).await;
            return CloseCode::Done;
        }
        drain.ends_lanes.store(true, Ordering::Release);
        self.wake_lanes();
        share.wait_until(|| drain.lanes.lock().is_empty()).await;
        self.delivered().await;
        CloseCode::Drained
    }

    async fn delivered(&self) {
        // A client may send pings, but never answer one.
        let _ = timeout(STALL_TIMEOUT, self.carrier.delivered()).await;
    }

    /// When the server stops, cancels the calls in flight and waits for a grace period. Lanes cancel their own calls.
    async fn cancel_on_stop(&self) {
        let life = &self.host.accounts.life;
        life.stopped().await;
        self.wake_lanes();
        self.drain.calls.lock().values().flatten().for_each(Context::cancel);
        sleep(stop_grace(life)).await;
    }

    fn wake_lanes(&self) {
        self.drain.lanes.lock().values().for_each(|queue| queue.wake());
    }
}

/// Returns the time after the stop of a server at which its connections are closed.
pub(crate) fn stop_grace(life: &Lifecycle) -> Duration {
    life.stop_limit().unwrap_or(STOP_GRACE).clamp(STOP_GRACE_MIN, STOP_GRACE)
}

/// How long the server waits for a client on an overloaded machine, in addition to two round trips: to read the go-away
/// frame, and to answer a ping while it has calls in flight. Calls that arrive in this period are served, because calls
/// with a stream of requests can't be sent again.
///
/// A client confirms the go-away frame by closing its connection after the last response, usually within milliseconds.
/// Only clients that ignore the frame delay the shutdown by the whole period.
const GRACE: Duration = Duration::from_secs(2);

/// The number of waits that make up [`GRACE`], so that a suspension of this process cuts only one of them short.
const GRACE_STEPS: u32 = 20;

/// How long the server waits for a client without calls in flight: to answer a ping, or to read its last large
/// response. This keeps a shutdown below a second if all unreachable clients are idle.
const SHORT_GRACE: Duration = Duration::from_millis(500);

/// The time for cancelled handlers to end, and for the client to acknowledge its responses. The connection is then
/// closed, and the client cannot tell which of the unanswered calls never ran. So this time must suffice on a busy
/// machine.
pub(crate) const STOP_GRACE: Duration = Duration::from_millis(250);

/// The minimum grace period if a short shutdown timeout leaves less time than [`STOP_GRACE`]. The shutdown may exceed
/// its timeout by this time.
pub(crate) const STOP_GRACE_MIN: Duration = Duration::from_millis(50);
