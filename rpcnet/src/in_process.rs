//! A channel to a service in the same process.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use crate::{
    Context, Executed, Metadata, PeerIdentity, RpcError, Service,
    call::{
        Encode, Origin, Reply, Response, StreamingCall, UnaryCall, UserValue, deadline_exceeded, debug_fields,
        expired_unsent,
    },
    channel::{Channel, RequestSink, ResponseReceiver, ResponseSource, sealed::Sealed},
    codec::Body,
    config::DEFAULT_TIMEOUT,
    dispatch::{Arrival, Gate, Route, Router},
    interceptors::{Attempt, Call, ended_by_interceptor},
    proto::RequestHead,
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
    user: Option<UserValue>,
}

impl InProcess {
    /// Creates a channel to `service`.
    pub fn new<S: Service>(service: S) -> Self {
        let mut router = Router::default();
        // This fails only for duplicate services or methods, and there is only one service, whose methods are unique.
        let added = router.add_service(service);
        debug_assert!(added.is_ok(), "a single service can't be a duplicate: {added:?}");
        Self { router: Arc::new(router), timeout: DEFAULT_TIMEOUT, identity: None, user: None }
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

    /// Sets the value that handlers get from [`Context::user`] (default: none).
    #[must_use]
    pub fn with_user(mut self, value: impl std::any::Any + Send + Sync) -> Self {
        self.user = Some(Arc::new(value));
        self
    }

    fn context(&self, route: &Route, deadline: Option<Instant>, metadata: Metadata) -> Context {
        let origin = Origin { identity: self.identity.clone(), user: self.user.clone(), ..Origin::default() };
        Context::new(route.name, deadline, route.cancellable, origin, metadata)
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
        let gate = Gate::in_process(&self.router, self.identity.clone());
        let route = match gate.admit(&RequestHead::new(0, 0, call.method_id), Arrival::Unary) {
            Ok((route, _)) => route,
            Err(refusal) => return Ok(refusal),
        };
        let context = self.context(route, Some(call.deadline), metadata);
        let encoded = EncodedCall::new(call.method_id, message, call.encoding);
        let mut task = gate.start_unary(gate.prepare(route, encoded, context, Instant::now()), |reply| reply);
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
        let gate = Gate::in_process(&self.router, self.identity.clone());
        let admitted = gate.admit(&RequestHead::new(0, 0, call.method_id), Arrival::Streaming);
        let (route, _) =
            admitted.map_err(|refusal| RpcError::from_status(refusal.status, refusal.message.into_bytes()))?;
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
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
        let handler =
            gate.start_streaming(route, (message, call.encoding), self.context(route, call.deadline, metadata), ());
        if let Some(request) = request {
            handler.requests.push(request);
        }
        let handler = Arc::new(handler);
        let sink = RequestSink::in_process(Arc::clone(&handler), call.encoding);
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

debug_fields!(InProcess { timeout });
