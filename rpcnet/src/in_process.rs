//! A channel to a service in the same process.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    runtime::Handle,
    time::{Instant, timeout_at},
};

use crate::{
    Context, Executed, Metadata, MethodKind, PeerIdentity, RpcError, Service,
    call::{Encode, Origin, Reply, Response, StreamingCall, UnaryCall, deadline_exceeded, expired_unsent},
    channel::{Channel, RequestSink, ResponseReceiver, ResponseSource, sealed::Sealed},
    codec::Body,
    interceptors::{Attempt, Call, ended_by_interceptor},
    proto::Status,
    server::{HandlerTask, Router, StreamingRequest, spawn_streaming},
    service::EncodedCall,
};

/// A channel to a service in the same process, without a network. Useful for tests and mocks.
///
/// Typed clients use it like a connection to a server. Messages are encoded and decoded, and deadlines, cancellation
/// and panics of handlers work as they do over the network.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// use rpcnet::InProcess;
///
/// struct Mock;
///
/// impl Greeting for Mock {
///     async fn greet(&self, name: String) -> Result<String, String> {
///         Err(format!("{name} is out"))
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), rpcnet::RpcError> {
/// let client = GreetingClient::new(InProcess::new(GreetingServer::new(Mock)));
/// let error = client.greet("Ada".into()).await.unwrap_err();
/// assert_eq!(error.into_application(), Some("Ada is out".to_string()));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct InProcess {
    router: Arc<Router>,
    timeout: Duration,
    identity: Option<PeerIdentity>,
}

impl InProcess {
    /// Creates a channel to `service`.
    pub fn new<S: Service>(service: S) -> Self {
        let mut router = Router::default();
        // This fails only for duplicate services or methods, and there is only one service, whose methods are unique.
        let added = router.add_service(service);
        debug_assert!(added.is_ok(), "a single service can't be a duplicate: {added:?}");
        Self { router: Arc::new(router), timeout: TIMEOUT, identity: None }
    }

    /// Sets the default timeout of calls (default: 30 s). The maximum is 30 days.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the caller identity that is presented to the service: see
    /// [`Context::peer_identity`](crate::Context::peer_identity). By default there is none, so methods with `allow`
    /// refuse the calls.
    ///
    /// ```
    /// use rpcnet::{ErrorKind, InProcess, PeerIdentity};
    ///
    /// #[rpcnet::service]
    /// pub trait Ledger {
    ///     #[rpc(allow = "spiffe://prod/billing")]
    ///     async fn post(&self, cents: i64) -> Result<(), String>;
    /// }
    ///
    /// struct MyLedger;
    ///
    /// impl Ledger for MyLedger {
    ///     async fn post(&self, _cents: i64) -> Result<(), String> {
    ///         Ok(())
    ///     }
    /// }
    ///
    /// # #[tokio::main]
    /// # async fn main() {
    /// let ledger = InProcess::new(LedgerServer::new(MyLedger));
    /// let error = LedgerClient::new(ledger.clone()).post(5).await.unwrap_err();
    /// assert_eq!(error.rpc_error().unwrap().kind(), ErrorKind::PermissionDenied);
    ///
    /// let billing = PeerIdentity::new(["spiffe://prod/billing"]);
    /// assert!(LedgerClient::new(ledger.with_peer_identity(billing)).post(5).await.is_ok());
    /// # }
    /// ```
    #[must_use]
    pub fn with_peer_identity(mut self, identity: PeerIdentity) -> Self {
        self.identity = Some(identity);
        self
    }

    fn origin(&self) -> Origin {
        Origin { identity: self.identity.clone(), ..Origin::default() }
    }

    /// Calls the method `name` with raw bytes, like [`Client::call`](crate::Client::call).
    ///
    /// # Errors
    ///
    /// Fails like a call over the network, except for connection errors.
    ///
    /// # Panics
    ///
    /// Panics outside of a tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call.
    pub async fn call(&self, name: &str, message: impl Into<Bytes>) -> Result<Bytes, RpcError> {
        let response = async {
            let call = UnaryCall::raw(name, self.timeout, false);
            self.run(&call, call.metadata.clone(), message.into()).await.and_then(Reply::into_result)
        };
        response.await.map_err(|error| error.in_call(name.to_owned()))
    }

    async fn run(&self, call: &UnaryCall, metadata: Metadata, message: Bytes) -> Result<Reply, RpcError> {
        if call.deadline <= Instant::now() {
            return Err(expired_unsent());
        }
        let Some(route) = self.router.route(call.method_id) else {
            return Ok(Reply::status(Status::UnknownMethod, ""));
        };
        if !route.allows(self.identity.as_ref()) {
            return Ok(Reply::status(Status::PermissionDenied, ""));
        }
        let context = Context::new(route.name, Some(call.deadline), route.cancellable, self.origin(), metadata);
        let incoming = EncodedCall::new(call.method_id, message, call.encoding);
        let mut task = HandlerTask::spawn(&Handle::current(), &self.router, route, incoming, context, |reply| reply);
        // The handler's task stops by itself at the deadline, unless the method is `no_cancel`.
        timeout_at(call.deadline, task.reply()).await.map_err(|_| deadline_exceeded(Executed::Maybe))
    }
}

impl Sealed for InProcess {}

impl Channel for InProcess {
    async fn unary(&self, call: &UnaryCall, request: impl Encode + Send) -> Result<Response, RpcError> {
        let mut message = Vec::new();
        request.encode(call.encoding, &mut message)?;
        let attempt = match &call.interceptors {
            None => None,
            Some(interceptors) => match interceptors.start(Call::unary(call), None, call.deadline).await {
                Ok(attempt) => Some(attempt),
                Err(result) => return result,
            },
        };
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
        let response = async {
            let reply = self.run(call, metadata, message.into()).await?;
            Ok(Response::new(reply.head(0), reply.message.into_bytes()))
        };
        Attempt::run(attempt, response).await
    }

    async fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        call.time_left_ms().ok_or_else(expired_unsent)?;
        let Some(route) = self.router.route(call.method_id) else {
            return Err(RpcError::from_status(Status::UnknownMethod, Bytes::new()));
        };
        if !route.allows(self.identity.as_ref()) {
            return Err(RpcError::from_status(Status::PermissionDenied, Bytes::new()));
        }
        if route.kind == MethodKind::Unary {
            return Err(RpcError::from_status(Status::MalformedRequest, "not a streaming method".into()));
        }
        let (message, request) = match first {
            Some(first) if route.raw => (Body::default(), Some(Bytes::copy_from_slice(first))),
            first => (Bytes::copy_from_slice(first.unwrap_or_default()).into(), None),
        };
        let attempt = match &call.interceptors {
            None => None,
            Some(interceptors) => match interceptors.start(Call::streaming(call), None, call.start_deadline).await {
                Ok(attempt) => Some(attempt),
                Err(result) => {
                    return Err(result.map_or_else(|error| error, |response| ended_by_interceptor(&response)));
                }
            },
        };
        let encoding = call.encoding;
        let call = StreamingRequest {
            message,
            encoding,
            deadline: call.deadline,
            origin: self.origin(),
            metadata: attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone(),
            response_bytes_max: usize::MAX,
            budget: None,
        };
        let handler = spawn_streaming(&Handle::current(), &self.router, route, call, ());
        if let Some(request) = request {
            handler.requests.push(request);
        }
        let handler = Arc::new(handler);
        let sink = RequestSink::in_process(Arc::clone(&handler), encoding, usize::MAX);
        let receiver = ResponseReceiver::new(ResponseSource::InProcess(handler), usize::MAX).with_attempt(attempt);
        Ok((sink, receiver))
    }

    fn default_timeout(&self) -> Duration {
        self.timeout
    }

    fn response_bytes_max(&self) -> usize {
        usize::MAX
    }
}

impl fmt::Debug for InProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InProcess").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// The default timeout of calls. It is the same as in [`ClientConfig`](crate::ClientConfig).
const TIMEOUT: Duration = Duration::from_secs(30);
