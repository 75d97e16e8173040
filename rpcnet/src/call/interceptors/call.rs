//! A call as interceptors see it.

use std::{any::Any, net::SocketAddr, sync::Arc, time::Duration};

use super::AttemptCount;
use crate::{
    Context, Metadata, Method,
    call::{Extensions, MessageCounts},
    sys::{Instant, SystemInstant, system_instant},
    wire::Encoding,
};

/// A call as an [`Interceptor`](super::Interceptor) sees it.
#[derive(Debug)]
pub struct Call {
    method: &'static Method,
    metadata: Metadata,
    has_new_metadata: bool,
    /// `None` until an interceptor adds one. Then it includes those of the context.
    extensions: Option<Box<Extensions>>,
    /// The encoding of the call's messages. Only used on a client.
    encoding: Encoding,
    deadline: Option<Instant>,
    /// The handler's context. `None` on a client.
    context: Option<Context>,
    /// The address of the server. Set only for an attempt that a client makes.
    server: Option<SocketAddr>,
    /// The host name or address to which a [`Client`](crate::Client) has connected.
    server_address: Option<Arc<str>>,
    server_port: Option<u16>,
    attempt: Option<u32>,
    worker: Option<Arc<str>>,
    /// Counts the messages in the streams of the call. `None` for unary calls.
    messages: Option<Arc<MessageCounts>>,
}

impl Call {
    /// Returns the called method with its name, kind and options. On a client, the name is empty for the calls of a
    /// `JsonClient`.
    pub fn method(&self) -> &'static Method {
        self.method
    }

    /// Returns the metadata of the request.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Returns a mutable reference to the request's metadata, which can be changed before the call continues.
    ///
    /// The handler receives the changed metadata. Entries that were set by [`Metadata::insert_propagated`] are also
    /// sent with the calls that the handler makes. On a client, the request is sent with the changed metadata.
    ///
    /// Callers set metadata too, so a handler can trust only the entries that an interceptor always replaces. To pass a
    /// trusted value, prefer [`insert_extension`](Self::insert_extension).
    pub fn metadata_mut(&mut self) -> &mut Metadata {
        self.has_new_metadata = true;
        &mut self.metadata
    }

    /// Adds a value to the call, and replaces an earlier one of its type. It is never sent.
    ///
    /// Later interceptors read it with [`Call::extension`], and the handler with [`Context::extension`].
    ///
    /// ```
    /// use rpcnet::{Context, RpcError, interceptors::{Call, Interceptor, Next, Success}};
    ///
    /// struct Tenant(String);
    /// struct FindTenant;
    ///
    /// impl Interceptor for FindTenant {
    ///     async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
    ///         call.insert_extension(Tenant("acme".to_owned()));
    ///         next.run(call).await
    ///     }
    /// }
    ///
    /// // In a handler:
    /// fn tenant() -> Option<String> {
    ///     Some(Context::current()?.extension::<Tenant>()?.0.clone())
    /// }
    /// ```
    pub fn insert_extension<T: Any + Send + Sync>(&mut self, value: T) {
        // The report on an expired call is made outside of the interceptors, where the extensions are gone.
        if let Some(context) = self.context.as_ref().filter(|_| <dyn Any>::is::<super::SendErrorTexts>(&value)) {
            context.set_sends_error_texts();
        }
        let mut extensions = self.extensions().cloned().unwrap_or_default();
        extensions.insert(value);
        self.extensions = Some(Box::new(extensions));
    }

    /// Returns the value of the type `T` that an interceptor has [added](Self::insert_extension).
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.extensions()?.get()
    }

    fn extensions(&self) -> Option<&Extensions> {
        self.extensions.as_deref().or_else(|| self.context.as_ref()?.extensions())
    }

    /// Returns the context in which the handler runs, if an interceptor has changed the call.
    #[inline]
    pub(crate) fn changed_context(&self) -> Option<Context> {
        let context = self.context.as_ref().filter(|_| self.has_new_metadata || self.extensions.is_some())?;
        Some(context.with_changes(self.metadata.clone(), self.extensions().cloned().unwrap_or_default()))
    }

    /// Returns the deadline of the call, if it has one.
    pub fn deadline(&self) -> Option<SystemInstant> {
        self.deadline.map(system_instant)
    }

    pub(crate) fn deadline_instant(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns the time until the deadline: zero if it has passed, and `None` if there is none.
    pub fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Returns the handler's context, which also describes the caller. `None` on a client.
    pub fn context(&self) -> Option<&Context> {
        self.context.as_ref()
    }

    /// Returns the address of the caller or, on a client, the address of the server. `None` for in-process calls, and
    /// for a client's calls before a server was chosen: only interceptors of
    /// [attempts](crate::Channel::with_attempt_interceptor) know the server's address.
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        match &self.context {
            Some(context) => context.peer_addr(),
            None => self.server,
        }
    }

    /// Returns the number of this attempt, starting with 1. `None` except in interceptors of
    /// [attempts](crate::Channel::with_attempt_interceptor).
    pub fn attempt(&self) -> Option<u32> {
        self.attempt
    }

    /// Returns the name of the cluster's worker to which this [attempt](Self::attempt) is sent.
    pub fn worker(&self) -> Option<&str> {
        self.worker.as_deref()
    }

    /// Makes this the next attempt of a call.
    pub(crate) fn into_attempt(self, attempts: &AttemptCount, worker: Option<&Arc<str>>) -> Self {
        Self { attempt: Some(attempts.next()), worker: worker.cloned(), ..self }
    }

    /// Creates a `Call` that describes the call that the current handler serves.
    #[inline]
    pub(crate) fn incoming(method: &'static Method, messages: Option<Arc<MessageCounts>>) -> Self {
        let context = Context::current();
        let metadata = context.as_ref().map(|context| context.metadata().clone()).unwrap_or_default();
        let deadline = context.as_ref().and_then(Context::deadline_instant);
        Self { context, ..Self::new(Some(method), metadata, Encoding::default(), deadline, messages) }
    }

    #[inline]
    pub(crate) fn new(
        method: Option<&'static Method>,
        metadata: Metadata,
        encoding: Encoding,
        deadline: Option<Instant>,
        messages: Option<Arc<MessageCounts>>,
    ) -> Self {
        Self {
            method: method.unwrap_or(UNNAMED),
            metadata,
            has_new_metadata: false,
            extensions: None,
            encoding,
            deadline,
            context: None,
            server: None,
            server_address: None,
            server_port: None,
            attempt: None,
            worker: None,
            messages,
        }
    }

    pub(crate) fn with_server_address(mut self, address: Option<&Arc<str>>, port: Option<u16>) -> Self {
        self.server_address = address.cloned();
        self.server_port = port;
        self
    }

    /// Returns the port of the server, if this is an attempt or a call of a client with a single server.
    pub(crate) fn server_port(&self) -> Option<u16> {
        self.server_port.or(self.server.map(|server| server.port()))
    }

    /// Returns the host name or address of the server, if this is a call of a client with a single server.
    pub(crate) fn server_address(&self) -> Option<&Arc<str>> {
        self.server_address.as_ref()
    }

    /// Creates a `Call` that describes an attempt of this call.
    pub(crate) fn for_attempt(&self, metadata: Metadata, server: Option<SocketAddr>) -> Self {
        let call = Self::new(Some(self.method), metadata, self.encoding, self.deadline, self.messages());
        let extensions = self.extensions.clone();
        Self {
            server,
            extensions,
            server_port: self.server_port,
            attempt: self.attempt,
            worker: self.worker.clone(),
            ..call
        }
    }

    /// Copies the call for a `tower` layer, which needs to own it.
    #[cfg(feature = "tower")]
    pub(crate) fn copy(&self) -> Self {
        let context = self.context.clone();
        let server_address = self.server_address.clone();
        Self { context, server_address, ..self.for_attempt(self.metadata.clone(), self.server) }
    }

    pub(crate) fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Returns the counters for the messages in the streams of the call, or `None` for a unary call.
    pub(crate) fn messages(&self) -> Option<Arc<MessageCounts>> {
        self.messages.clone()
    }

    /// Returns the maximum size in bytes of the handler's response.
    #[inline]
    pub(crate) fn response_bytes_max(&self) -> usize {
        self.context.as_ref().map_or(usize::MAX, Context::response_bytes_max)
    }

    /// Returns the metadata if an interceptor has changed it.
    #[inline]
    pub(crate) fn new_metadata(&self) -> Option<&Metadata> {
        self.has_new_metadata.then_some(&self.metadata)
    }
}

/// A placeholder for a client's JSON calls, which have no static [`Method`]. Raw calls have none either, but do not
/// pass through interceptors.
const UNNAMED: &Method = &Method::new("", &[]);
