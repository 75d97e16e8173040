//! The running of handlers: admits a call, authenticates its user, and chooses the task and the thread of its handler.
//!
//! Uses `sys`, `wire`, `call`, `limits`, `config`, `carrier` and `channel`.
//!
//! Offers a [`Gate`] for each caller, [`InProcess`], and the [`Batcher`] for handlers. It does no IO.
//!
//! An *entrance* is a way to a handler: a connection, a reverse call, a local channel, a gateway or a director. It only
//! translates: it describes a call to its gate as a [`CallRequest`], and delivers the reply.
//!
//! | step | module |
//! |---|---|
//! | check the caller, the method and the limits; set the deadline | `call_checks` |
//! | find the user: that of the connection, of a director, or from the authentication hook; stop the call when its login ends | `login`, `call_login`, `authentication` |
//! | create the context; poll a fast handler once | `start` |
//! | wait for the account's turn, or until the server's only handler is woken, and spawn a task | `tasks`, `sleeper` |
//! | wait for a slot, a core, and memory for the response; run until the end, a cancellation or the deadline | `reply_future` |
//!
//! The wait for memory relies on the size of the method's earlier unary responses. A lane records that size for every
//! call. A local channel, and so a gateway, records it only for handlers that run as tasks, so its fast handlers may
//! never wait. It also releases the memory when the handler returns, while a connection keeps it until the response is
//! transferred. `InProcess` has no budget.
//!
//! A handler that has started may hold something that others need, so no limit of calls applies to it again. If it
//! computes, it waits for a core, as a task waits for a worker thread. That wait ignores blocked threads, and is
//! bounded.

mod authentication;
mod batcher;
mod call_checks;
mod call_login;
mod computing;
mod dispatcher;
mod errors;
mod forwarding;
mod host;
mod in_process;
mod inherited;
mod learned_limit;
mod local;
mod login;
mod message_bytes;
mod offload;
mod reply_future;
mod response_memory;
mod router;
mod sleeper;
mod spare_threads;
mod start;
mod streaming_handler;
mod tasks;
mod thread_budget;
mod waste;

pub use batcher::{BatchError, Batcher};
pub use errors::ErrorCount;
pub use in_process::InProcess;

#[cfg(websocket)]
pub(crate) use authentication::{Decision, HookError};
pub(crate) use authentication::{Login, LoginPolicy, Logins, PERMIT_REFLECTION};
pub(crate) use call_checks::{AdmittedCall, Arrival, CallRequest, count_late_refusal, no_memory};
pub(crate) use host::Host;
pub(crate) use local::{Additions, LocalSession};
pub(crate) use login::{Evidence, Exemption};
pub(crate) use message_bytes::ByteCounter;
pub(crate) use reply_future::ReplyFuture;
pub(crate) use router::{MethodRoute, Router};
pub(crate) use start::{Begun, Starter};
pub(crate) use streaming_handler::QUEUE_BYTES_MAX;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tokio::runtime::Handle;

use message_bytes::MessageBytes;

use crate::{
    call::Origin,
    config::InlineHandlers,
    limits::{Holder, Semaphore, Share},
    reflection::internal::CallerUsage,
    sys::spawn_on,
};

/// Admits and starts the calls of one caller.
pub(crate) struct Gate {
    router: Arc<Router>,
    /// The runtime of handlers that run as tasks.
    application: Handle,
    inline_handlers: InlineHandlers,
    pub(crate) origin: Arc<Origin>,
    /// Identifies the caller in the pools of slots.
    pub(crate) holder: Holder,
    /// The maximum size of a request to a server.
    request_bytes_max: usize,
    /// `None` if the handlers belong to no server.
    limits: Option<CallerLimits>,
    /// `None` if the server requires no login.
    login: Option<Box<login::CallerLogin>>,
}

/// The limits and statistics that a server has for one caller.
struct CallerLimits {
    share: Arc<Share>,
    /// The runtime on which the calls arrive.
    io: Handle,
    /// The permits for the caller's handlers that wait in the queue of the application runtime for their first poll.
    starts: Arc<Semaphore<u64>>,
    usage: CallerUsage,
    sleeper: Arc<sleeper::Sleeper>,
}

impl Gate {
    /// Creates the gate for a caller of a server, whose calls arrive on the current runtime.
    pub(crate) fn new(host: &Host, share: &Arc<Share>, origin: Origin) -> Self {
        let origin = Origin {
            identity: share.identity.clone(),
            server: Some(Arc::clone(&host.accounts.life)),
            logins: Some(Arc::downgrade(&host.hook_runner.logins) as _),
            memory: Some(Arc::downgrade(share) as _),
            ..origin
        };
        let limits = CallerLimits {
            share: Arc::clone(share),
            io: Handle::current(),
            starts: share.starts(),
            usage: CallerUsage::new(&host.registry),
            sleeper: Arc::clone(&host.sleeper),
        };
        Self {
            application: host.application.clone(),
            inline_handlers: host.inline_handlers,
            request_bytes_max: share.limits().message_bytes_max(),
            limits: Some(limits),
            login: login::CallerLogin::new(host, share),
            ..Self::unlimited(&host.router, origin)
        }
    }

    /// Creates a gate without a server, whose handlers run on the current runtime.
    fn unlimited(router: &Arc<Router>, origin: Origin) -> Self {
        static NEXT_HOLDER: AtomicU64 = AtomicU64::new(0);
        Self {
            router: Arc::clone(router),
            application: Handle::current(),
            inline_handlers: InlineHandlers::Never,
            origin: Arc::new(origin),
            holder: NEXT_HOLDER.fetch_add(1, Ordering::Relaxed),
            request_bytes_max: usize::MAX,
            limits: None,
            login: None,
        }
    }

    /// Drops the values that handlers have kept for the caller's connection. Their destructors are user code, so they
    /// run as a task of the application.
    pub(crate) fn drop_connection_data(&self) {
        let values = self.origin.data.as_ref().map(|data| data.end()).unwrap_or_default();
        if !values.is_empty() {
            spawn_on(&self.application, async move { drop(values) });
        }
    }

    #[inline]
    fn share(&self) -> Option<&Arc<Share>> {
        self.limits.as_ref().map(|limits| &limits.share)
    }
}

#[cfg(test)]
mod tests;
