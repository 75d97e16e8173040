//! Runs interceptors around each attempt of a call.

use std::sync::Arc;

use super::{Availability, Behalf, Channel, Halves, Pending, Properties, RawChannel};
use crate::{
    RpcError,
    call::{AnyRequest, Response, StreamingCall, UnaryCall, Verdict},
    interceptors::AttemptInterceptors,
    proto::Outlook,
};

/// A channel that runs an interceptor around each attempt of a call. Created by [`Channel::with_attempt_interceptor`].
#[derive(Clone, Debug)]
pub struct InterceptedAttempts<C> {
    pub(super) channel: C,
    pub(super) interceptors: Arc<AttemptInterceptors>,
}

impl<C: Channel> Channel for InterceptedAttempts<C> {
    fn on_behalf(&self, behalf: Behalf<'_>) -> Self {
        Self { channel: self.channel.on_behalf(behalf), interceptors: Arc::clone(&self.interceptors) }
    }
}

impl<C: Channel> RawChannel for InterceptedAttempts<C> {
    fn properties(&self) -> &Properties {
        self.channel.properties()
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        let interceptors = Some(self.interceptors.after(call.interceptors.as_ref()));
        let call = UnaryCall { interceptors, ..call.clone() };
        Box::pin(async move { self.channel.unary(&call, request).await })
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        Box::pin(async move {
            let outer = call.interceptors.take();
            call.interceptors = Some(self.interceptors.after(outer.as_ref()));
            let streams = self.channel.streaming(call, first).await;
            // Restores the original interceptors, because the next attempt adds the interceptors of this channel again.
            call.interceptors = outer;
            streams
        })
    }

    fn may_repeat(&self, call: &mut StreamingCall, error: &RpcError, verdict: Verdict) -> bool {
        self.channel.may_repeat(call, error, verdict)
    }

    fn availability(&self, call: &StreamingCall) -> Availability {
        self.channel.availability(call)
    }

    fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        self.channel.outlook(method_id, version_id)
    }
}
