//! Decides whether a call may run, and until when.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::Instant;

use super::{Evidence, Gate, MethodRoute, call_login::CallLogin, router::is_optional_method};
use crate::{
    Metadata, MethodKind, PeerIdentity,
    call::{Extensions, NamedWorker, Reply},
    limits::{CallCharge, Claimant, SMALL_MESSAGE_BYTES, Share, out_of_memory},
    wire::{CloseCode, Encoding, Fields, Pacing, Status},
};

/// A call without its message, as an entrance describes it.
pub(crate) struct CallRequest<'a> {
    pub(crate) method_id: u64,
    pub(crate) arrival: Arrival,
    /// The time after which the caller needs the reply.
    pub(crate) time_left: Option<Duration>,
    pub(crate) fields: &'a Fields,
    /// The metadata of a local call. That of a remote one is encoded in `fields`.
    pub(crate) metadata: Metadata,
    /// The priority of a local call. That of a remote one is in its metadata.
    pub(crate) priority: Option<i16>,
    pub(crate) evidence: Option<&'a Evidence>,
}

/// The way in which a call has arrived.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// A unary call together with its message, which has this many bytes.
    Whole(usize),
    /// A unary call whose message is still to be read.
    Unary,
    /// A streaming call, of whose first message this many bytes have arrived.
    Streaming(usize),
}

impl Arrival {
    #[inline]
    pub(crate) fn is_streaming(self) -> bool {
        matches!(self, Self::Streaming(_))
    }

    /// Creates the record of a served call. An entrance does so as soon as the call outlasts its first poll, or its message
    /// is still to be read. A whole request counts until the handler has ended.
    pub(crate) fn record(self, share: &Arc<Share>, claimant: Claimant) -> CallCharge {
        let mut charge = CallCharge::new(share, self.is_streaming(), claimant);
        if let Self::Whole(bytes) = self
            && bytes > SMALL_MESSAGE_BYTES
        {
            charge.memory.count_request(bytes);
        }
        charge
    }

    #[inline]
    fn bytes(self) -> usize {
        match self {
            Self::Whole(bytes) | Self::Streaming(bytes) => bytes,
            Self::Unary => 0,
        }
    }
}

/// A call that may run. Only [`Gate::admit`] creates one, and no handler starts without it.
pub(crate) struct AdmittedCall<'a> {
    pub(crate) route: &'a Arc<MethodRoute>,
    pub(crate) deadline: Option<Instant>,
    /// Whether the deadline is that of the server's limit, instead of the caller's.
    pub(super) is_capped: bool,
    pub(crate) metadata: Metadata,
    /// The number of handlers that wait for the call.
    pub(crate) depth: u8,
    pub(super) pacing: Option<Pacing>,
    /// Whether a director or a gateway makes the call for another caller.
    pub(super) is_forwarded: bool,
    pub(super) named_worker: Option<Box<NamedWorker>>,
    /// Whether the caller would rather use another server than wait for memory.
    pub(crate) has_alternative: bool,
    pub(super) priority: Option<i16>,
    pub(super) encoding: Encoding,
    /// The fingerprint of the caller's schema, or 0.
    pub(super) schema: u64,
    /// `None` unless the call has a login of its own.
    pub(super) login: Option<Box<CallLogin>>,
    pub(super) extensions: Option<&'a Extensions>,
}

impl<'a> AdmittedCall<'a> {
    /// Sets the values with which the context of a local call begins.
    pub(super) fn with_extensions(self, extensions: Option<&'a Extensions>) -> Self {
        Self { extensions, ..self }
    }
}

impl Gate {
    /// Admits a request that has arrived at `now`, or returns the reply that refuses it.
    #[inline(always)]
    pub(crate) fn admit(&self, request: CallRequest<'_>, now: Instant) -> Result<AdmittedCall<'_>, Reply> {
        let CallRequest { method_id, arrival, mut time_left, fields, mut metadata, priority, evidence } = request;
        if let Some(share) = self.share() {
            share.activity.count_call();
            if share.refuses_calls() {
                return Err(self.refuse(None, Status::Draining));
            }
        }
        let route = self.router.route(method_id);
        let mut named_worker = match &fields.worker {
            Some(name) => Some(self.accept_named_worker(name, route, fields)?),
            None => None,
        };
        let Some(route) = route else {
            return Err(self.refuse_unknown(method_id));
        };
        if !self.is_allowed(route) {
            return Err(self.deny(route));
        }
        if let Some(share) = self.share().filter(|_| fields.are_unsupported()) {
            share.log("call refused: it uses a feature of a newer version of rpcnet", "");
            return Err(self.refuse(Some(route), Status::Unsupported));
        }
        if (route.kind == MethodKind::Unary) == arrival.is_streaming() {
            return Err(self.refuse_kind(route));
        }
        let mut is_capped = false;
        if let Some(share) = self.share() {
            if arrival.bytes() > self.request_bytes_max {
                return Err(self.refuse(Some(route), Status::RequestTooLarge));
            }
            check_limits(share, route, arrival).map_err(|status| self.refuse(Some(route), status))?;
            if !fields.metadata.is_empty() {
                metadata = decode_metadata(share, fields).map_err(|status| self.refuse(Some(route), status))?;
            }
            if !has_memory(share, arrival, &metadata, Claimant::of(fields)) {
                if share.count_refusal() {
                    route.refused.fetch_add(1, Ordering::Relaxed);
                    route.errors.count(Status::Overloaded, None);
                }
                return Err(overloaded());
            }
            if !arrival.is_streaming() {
                let longest = share.limits().timeout_max(route.timeout);
                is_capped = time_left.is_none_or(|left| left > longest);
                if is_capped {
                    time_left = Some(longest);
                }
            }
        }
        let login = match &self.login {
            Some(caller) => self.find_login(caller, route, fields, evidence, &metadata)?,
            None => None,
        };
        if !metadata.is_empty() {
            metadata.distrust_marks();
            if let Some(named) = &mut named_worker {
                named.metadata.clone_from(&metadata);
            }
        }
        let deadline = time_left.map(|left| now + left);
        Ok(AdmittedCall {
            route,
            deadline,
            is_capped,
            metadata,
            depth: fields.depth,
            pacing: fields.pacing,
            is_forwarded: fields.is_forwarded(),
            named_worker,
            has_alternative: fields.has_alternative,
            priority,
            encoding: fields.encoding,
            schema: fields.schema,
            login,
            extensions: None,
        })
    }

    /// Returns whether the caller may call a method that has slots.
    pub(crate) fn may_use_slots(&self) -> bool {
        self.router.routes().any(|route| route.pool.get().is_some() && self.is_allowed(route))
    }

    /// Returns whether the caller may call a method that the server forwards.
    pub(crate) fn may_reach_workers(&self) -> bool {
        self.router.routes().any(|route| route.workers.is_some() && self.is_allowed(route))
    }

    #[inline]
    fn is_allowed(&self, route: &MethodRoute) -> bool {
        match route.allowed_peers {
            // Workers that have dialed in must not command each other.
            [] => route.workers.is_none() || self.origin.worker.get().is_none(),
            patterns => PeerIdentity::is_allowed(self.origin.identity.as_ref(), patterns),
        }
    }

    /// Checks a call that must reach the worker `name`, and no handler of this server.
    #[inline(never)]
    fn accept_named_worker(
        &self,
        name: &Arc<str>,
        route: Option<&Arc<MethodRoute>>,
        fields: &Fields,
    ) -> Result<Box<NamedWorker>, Reply> {
        let refuse = |status: Status, reason: &'static str| {
            self.share().inspect(|share| share.log("call for a named worker refused: ", reason));
            Reply::status(self.refuse(route.map(Arc::as_ref), status).status.of_worker(), reason)
        };
        let Some(workers) = route.and_then(|route| route.workers.as_ref()) else {
            return Err(refuse(Status::UnknownMethod, "the worker's director does not `forward` this service"));
        };
        let is_listed = |peer: &PeerIdentity| workers.directors.iter().any(|pattern| peer.has_name(pattern));
        if !self.origin.identity.as_ref().is_some_and(is_listed) {
            return Err(refuse(Status::PermissionDenied, "`with_other_directors` does not list the caller"));
        }
        Ok(Box::new(NamedWorker {
            name: Arc::clone(name),
            user: fields.user.clone(),
            is_own_call: !fields.is_forwarded(),
            metadata: Metadata::new(),
        }))
    }

    /// Counts a refusal, and returns its reply. It also counts for `route`, if one is given.
    #[cold]
    fn refuse(&self, route: Option<&MethodRoute>, status: Status) -> Reply {
        if let Some(route) = route {
            route.refused.fetch_add(1, Ordering::Relaxed);
            route.errors.count(status, None);
        }
        if let Some(share) = self.share() {
            share.accounts.refusals.count_status(status);
        }
        Reply::status(status, "")
    }

    #[cold]
    fn refuse_unknown(&self, method_id: u64) -> Reply {
        let Some(share) = self.share().filter(|_| !is_optional_method(method_id)) else {
            return Reply::status(Status::UnknownMethod, "");
        };
        share.log(
            "call refused: unknown method; the client has another version of the service, or the wrong server",
            "",
        );
        self.refuse(None, Status::UnknownMethod)
    }

    #[cold]
    fn deny(&self, route: &MethodRoute) -> Reply {
        if let Some(share) = self.share() {
            let names = self.origin.identity.as_ref().map(|identity| format!("the client is {identity}"));
            let caller = match route.allowed_peers {
                [] => "a worker that has dialed in needs the `allow` of a forwarded service",
                _ => names.as_deref().unwrap_or("the client has no certificate"),
            };
            share.log("call refused: the client may not call ", format_args!("`{}` ({caller})", route.name));
        }
        self.refuse(Some(route), Status::PermissionDenied)
    }

    #[cold]
    fn refuse_kind(&self, route: &MethodRoute) -> Reply {
        let (is, called) =
            if route.kind == MethodKind::Unary { ("unary", "streaming") } else { ("streaming", "unary") };
        let status = self.refuse(Some(route), Status::MalformedRequest).status;
        Reply::status(status, format!("`{}` is a {is} method, but was called as a {called} one", route.name))
    }
}

/// Returns the status with which the limits of its caller refuse a call.
#[inline(always)]
fn check_limits(share: &Share, route: &MethodRoute, arrival: Arrival) -> Result<(), Status> {
    if share.has_too_many_panics(route.id) {
        let reason = "call refused: the client's address causes more than 100 panics per second in ";
        share.log(reason, format_args!("`{}`", route.name));
        return Err(Status::Overloaded);
    }
    if !share.has_room_for_call(arrival.is_streaming()) {
        share.log("call refused: the client has too many calls in flight", "");
        return Err(Status::Overloaded);
    }
    Ok(())
}

fn decode_metadata(share: &Share, fields: &Fields) -> Result<Metadata, Status> {
    Metadata::decode(&fields.metadata).ok_or_else(|| {
        // Checking the metadata costs the server more than the client.
        share.disconnect(CloseCode::Protocol, "client disconnected: protocol violation: invalid metadata");
        Status::MalformedRequest
    })
}

#[inline]
fn has_memory(share: &Share, arrival: Arrival, metadata: &Metadata, claimant: Claimant) -> bool {
    match arrival {
        Arrival::Whole(bytes) => share.has_room_for_request(bytes + metadata.memory_bytes(), claimant),
        // These calls wait for memory when the size of their message is known.
        Arrival::Unary | Arrival::Streaming(_) => true,
    }
}

/// Counts a reply as a refusal if it refuses a call that had been admitted.
#[inline]
pub(crate) fn count_late_refusal(share: &Share, reply: &Reply) {
    if matches!(reply.status.plain(), Status::Expired | Status::RequestTooLarge) {
        share.accounts.refusals.count_status(reply.status);
    }
}

/// Counts a call for which there is no memory, and returns its reply.
#[cold]
pub(crate) fn no_memory(share: &Share) -> Reply {
    share.count_refusal();
    overloaded()
}

#[cold]
fn overloaded() -> Reply {
    Reply::status(Status::Overloaded, out_of_memory().to_string())
}
