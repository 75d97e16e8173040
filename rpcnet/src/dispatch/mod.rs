//! Admits calls and runs their handlers. This module does no IO.
//!
//! Every call passes a [`Gate`], whether it has arrived on a lane, on a stream of its own, or from the same process.

mod computing;
mod dispatcher;
mod handler_task;
pub(crate) mod local;
mod offload;
mod router;
mod streaming_handler;

use std::{
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use futures::future::join;
use tokio::{runtime::Handle, sync::Semaphore, task::yield_now, time::Instant};

pub(crate) use computing::ComputeSlots;
pub(crate) use dispatcher::{Dispatch, FirstPoll};
pub(crate) use handler_task::ReplyFuture;
pub(crate) use router::{Route, Router};
pub(crate) use streaming_handler::QUEUE_BYTES_MAX;

use crate::{
    Context, Metadata, MethodKind, PeerIdentity,
    limits::Share,
    proto::{CloseCode, RequestHead, Status},
    service::{EncodedCall, Reply},
    slots::Holder,
};
use router::is_optional_method;

/// The way in which a call has arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// A unary call on a lane or a server's channel, whose message has this many bytes.
    Lane(usize),
    /// A unary call whose message is still to be read.
    Unary,
    Streaming,
}

/// Admits and starts the calls of one caller.
pub(crate) struct Gate {
    pub(crate) router: Arc<Router>,
    /// The runtime of handlers that run as tasks.
    pub(crate) application: Handle,
    /// The runtime on which the calls arrive.
    io: Handle,
    identity: Option<PeerIdentity>,
    /// Identifies the caller in the pools of slots.
    pub(crate) holder: Holder,
    /// The resources of the caller's connection. `None` for a caller in the same process, which has no limits.
    share: Option<Arc<Share>>,
    /// The permits for the caller's handlers that wait in the queue of `application` for their first poll.
    starts: Option<Arc<Semaphore>>,
}

impl Gate {
    /// Creates the gate of a connection whose tasks run on the current runtime.
    pub(crate) fn of_connection(router: &Arc<Router>, application: &Handle, share: &Arc<Share>) -> Self {
        let gate = Self::in_process(router, share.identity.clone());
        Self { application: application.clone(), share: Some(Arc::clone(share)), starts: Some(share.starts()), ..gate }
    }

    /// Creates a gate whose handlers run on the current runtime.
    pub(crate) fn in_process(router: &Arc<Router>, identity: Option<PeerIdentity>) -> Self {
        static NEXT_HOLDER: AtomicU64 = AtomicU64::new(0);
        Self {
            holder: NEXT_HOLDER.fetch_add(1, Ordering::Relaxed),
            router: Arc::clone(router),
            application: Handle::current(),
            io: Handle::current(),
            identity,
            share: None,
            starts: None,
        }
    }

    /// Returns the route and metadata of a request, or the reply that refuses it.
    #[inline]
    pub(crate) fn admit(&self, head: &RequestHead, arrival: Arrival) -> Result<(&Arc<Route>, Metadata), Reply> {
        let share = self.share.as_deref();
        if share.is_some_and(Share::refuses_calls) {
            return Err(self.refuse(None, Status::Draining));
        }
        let Some(route) = self.router.route(head.method_id) else {
            return Err(self.refuse_unknown(head.method_id));
        };
        if !PeerIdentity::is_allowed(self.identity.as_ref(), route.allowed_peers) {
            return Err(self.deny(route));
        }
        if let Some(share) = share.filter(|_| head.fields.are_unsupported()) {
            share.log("call refused: it uses a feature of a newer version of rpcnet", "");
            return Err(self.refuse(Some(route), Status::Unsupported));
        }
        if (route.kind == MethodKind::Unary) == (arrival == Arrival::Streaming) {
            return Err(self.refuse_kind(route));
        }
        let Some(share) = share else { return Ok((route, Metadata::default())) };
        let metadata = check_limits(share, route, head, arrival).map_err(|status| self.refuse(Some(route), status))?;
        let has_room = match arrival {
            Arrival::Lane(bytes) => share.has_room_on_lane(bytes + metadata.memory_bytes()),
            Arrival::Unary | Arrival::Streaming => share.has_room_for_stream(),
        };
        if !has_room {
            route.refused.fetch_add(1, Ordering::Relaxed);
            return Err(Reply::status(share.refuse_for_memory(), ""));
        }
        Ok((route, metadata))
    }

    /// Returns whether the caller may call a method that has slots.
    pub(crate) fn may_use_slots(&self) -> bool {
        let mut pooled = self.router.routes().filter(|route| route.pool.get().is_some());
        pooled.any(|route| PeerIdentity::is_allowed(self.identity.as_ref(), route.allowed_peers))
    }

    /// Counts a refusal, and returns its reply. It also counts for `route`, if one is given.
    #[cold]
    fn refuse(&self, route: Option<&Route>, status: Status) -> Reply {
        if let Some(route) = route {
            route.refused.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(share) = &self.share {
            share.accounts.refusals.count_status(status);
        }
        Reply::status(status, "")
    }

    #[cold]
    fn refuse_unknown(&self, method_id: u64) -> Reply {
        let Some(share) = self.share.as_ref().filter(|_| !is_optional_method(method_id)) else {
            return Reply::status(Status::UnknownMethod, "");
        };
        share.log(
            "call refused: unknown method; the client has another version of the service, or the wrong server",
            "",
        );
        self.refuse(None, Status::UnknownMethod)
    }

    #[cold]
    fn deny(&self, route: &Route) -> Reply {
        if let Some(share) = &self.share {
            let names = self.identity.as_ref().map(|identity| format!("its certificate is for {identity}"));
            let caller = names.as_deref().unwrap_or("the client has no certificate");
            share.log("call refused: the client may not call ", format_args!("`{}` ({caller})", route.name));
        }
        self.refuse(Some(route), Status::PermissionDenied)
    }

    #[cold]
    fn refuse_kind(&self, route: &Route) -> Reply {
        let (is, called) =
            if route.kind == MethodKind::Unary { ("unary", "streaming") } else { ("streaming", "unary") };
        let status = self.refuse(Some(route), Status::MalformedRequest).status;
        Reply::status(status, format!("`{}` is a {is} method, but was called as a {called} one", route.name))
    }

    /// Returns the future of an admitted call, whose handler has not been polled. `now` is the current time.
    pub(crate) fn prepare(&self, route: &Arc<Route>, call: EncodedCall, context: Context, now: Instant) -> ReplyFuture {
        let handler = self.router.dispatcher(route.service).into_future(call);
        ReplyFuture::new(handler, context, Arc::clone(route), self.share.clone(), Some(now)).in_pool(self.holder)
    }

    /// Spawns the future that `run` makes of a call on the application runtime.
    ///
    /// That runtime polls tasks in the order of their arrival, so a peer with thousands of calls would delay the
    /// handlers of all others. Therefore, only a few of its handlers may wait there for their first poll. The others
    /// wait in tasks that are not ready.
    pub(crate) fn spawn<F>(&self, call: ReplyFuture, run: impl FnOnce(ReplyFuture) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let Some(starts) = self.starts.as_ref().filter(|_| !call.has_started()) else {
            return drop(self.application.spawn(run(call)));
        };
        let shares_runtime = self.io.id() == self.application.id();
        let start = move |permit, call| {
            let release = async move {
                if shares_runtime {
                    // A worker checks its sockets when its queue is empty, so the next handlers must not refill it.
                    yield_now().await;
                }
                drop(permit);
            };
            join(release, call)
        };
        if let Ok(permit) = Arc::clone(starts).try_acquire_owned() {
            return drop(self.application.spawn(start(Some(permit), run(call))));
        }
        let (application, context, cancellable) =
            (self.application.clone(), call.context().clone(), call.route().cancellable);
        let (call, starts) = (run(call), Arc::clone(starts));
        self.io.spawn(async move {
            let permit = tokio::select! {
                biased;
                permit = starts.acquire_owned() => permit.ok(),
                // A cancelled call releases its memory when it is polled, and its handler does not run.
                () = poll_fn(|cx| context.poll_cancelled(cx)), if cancellable => None,
            };
            application.spawn(start(permit, call));
        });
    }
}

/// Returns the metadata of a request, or the status with which the limits of its connection refuse it.
#[inline]
fn check_limits(share: &Share, route: &Route, head: &RequestHead, arrival: Arrival) -> Result<Metadata, Status> {
    if matches!(arrival, Arrival::Lane(bytes) if bytes > share.limits().message_bytes_max) {
        return Err(Status::RequestTooLarge);
    }
    if share.has_too_many_panics(route.id) {
        let reason = "call refused: the client's address causes more than 100 panics per second in ";
        share.log(reason, format_args!("`{}`", route.name));
        return Err(Status::Overloaded);
    }
    if !share.has_room_for_call(arrival == Arrival::Streaming) {
        share.log("call refused: the client has too many calls in flight", "");
        return Err(Status::Overloaded);
    }
    if head.fields.metadata.is_empty() {
        return Ok(Metadata::default());
    }
    Metadata::decode(&head.fields.metadata).ok_or_else(|| {
        // Checking the metadata costs the server more than the client.
        share.disconnect(CloseCode::Protocol, "client disconnected: protocol violation: invalid metadata");
        Status::MalformedRequest
    })
}

#[cfg(test)]
mod tests;
