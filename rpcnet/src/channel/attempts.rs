//! Runs interceptors around each attempt of a call.

use std::{future::Future, sync::Arc, time::Duration};

use super::{Channel, LocalServer, RemoteCaller, RequestSink, ResponseReceiver, sealed::Sealed};
use crate::{
    RpcError,
    call::{Encode, HttpRequest, Response, StreamingCall, UnaryCall, Verdict},
    interceptors::{AttemptInterceptors, Call, Interception, Next, Success},
    proto::Outlook,
};

/// A channel that runs an interceptor around each attempt of a call. Created by [`Channel::with_attempt_interceptor`].
#[derive(Clone, Debug)]
pub struct InterceptedAttempts<C> {
    pub(super) channel: C,
    pub(super) interceptors: Arc<AttemptInterceptors>,
}

impl<C> Sealed for InterceptedAttempts<C> {}

impl<C: Channel> Channel for InterceptedAttempts<C> {
    async fn unary(&self, call: &UnaryCall, request: impl Encode + Send) -> Result<Response, RpcError> {
        let interceptors = Some(self.interceptors.after(call.interceptors.as_ref()));
        self.channel.unary(&UnaryCall { interceptors, ..call.clone() }, request).await
    }

    async fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        let outer = call.interceptors.take();
        call.interceptors = Some(self.interceptors.after(outer.as_ref()));
        let streams = self.channel.streaming(call, first).await;
        // Restores the original interceptors, because the next attempt adds the interceptors of this channel again.
        call.interceptors = outer;
        streams
    }

    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool {
        self.channel.may_repeat(call, error, verdict)
    }

    fn is_closed(&self) -> bool {
        self.channel.is_closed()
    }

    fn is_available(&self, call: &StreamingCall) -> bool {
        self.channel.is_available(call)
    }

    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        self.channel.outlook(method_id, version_id)
    }

    fn configured_timeout(&self) -> Option<Duration> {
        self.channel.configured_timeout()
    }

    fn response_bytes_max(&self) -> usize {
        self.channel.response_bytes_max()
    }

    fn server_address(&self) -> Option<&Arc<str>> {
        self.channel.server_address()
    }

    fn for_caller(&self, caller: &RemoteCaller) -> Self {
        Self { channel: self.channel.for_caller(caller), interceptors: Arc::clone(&self.interceptors) }
    }

    fn for_request(self, request: Arc<HttpRequest>) -> Self {
        Self { channel: self.channel.for_request(request), ..self }
    }

    fn local_server(&self) -> Option<LocalServer> {
        self.channel.local_server()
    }

    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        self.channel.intercept(call, next)
    }

    fn intercept_stream(&self, call: &StreamingCall) -> Option<Interception> {
        self.channel.intercept_stream(call)
    }
}
