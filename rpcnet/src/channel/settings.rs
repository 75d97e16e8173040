//! The steps of a typed call that do not depend on the types of its method.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use super::{
    AnyChannel, AnyRequests, Pending, RawChannel, RawResponseStream,
    resume::Resumer,
    streaming::{self, Prepare},
};
use crate::{
    CapturedMetadata, Context, Metadata, Method, RpcError,
    call::{AnyRequest, Callee, MessageQueue, StreamingCall, UnaryCall, WaitingCall},
    limits::current_ticket,
    wire::{Body, Encoding},
};

/// The settings that a generated client applies to its calls.
#[derive(Clone, Debug, Default)]
pub(super) struct CallSettings {
    pub(super) timeout: Option<Duration>,
    pub(super) metadata: Option<Metadata>,
    pub(super) response_metadata: Option<CapturedMetadata>,
    /// `None` unless a director makes the calls.
    pub(super) forwarding: Option<Forwarding>,
}

/// The caller of a call that a director forwards.
#[derive(Clone, Debug)]
pub(super) struct Forwarding {
    /// Whether the caller is another director, whose own call becomes this director's own.
    pub(super) is_own_call: bool,
    pub(super) user: Option<Arc<str>>,
    /// The worker that another director has named.
    pub(super) worker: Option<Arc<str>>,
    /// The queue of its requests, if the call has a stream of them.
    pub(super) requests: Option<Arc<MessageQueue>>,
}

/// Appends the encoded arguments of a call to a buffer.
type EncodeArguments<'a> = &'a dyn Fn(Encoding, &mut Vec<u8>) -> Result<(), RpcError>;

impl CallSettings {
    /// Makes a unary call, and returns the encoded value.
    pub(super) async fn unary(
        &self,
        channel: &dyn RawChannel,
        callee: Callee,
        request: AnyRequest<'_>,
    ) -> Result<Body, RpcError> {
        CapturedMetadata::store(&self.response_metadata, None);
        let timeout = self.timeout.or(callee.method.and_then(Method::default_timeout));
        let properties = channel.properties();
        let timeout = timeout.unwrap_or_else(|| properties.default_timeout());
        let mut call = UnaryCall::new(callee, timeout, self.metadata.clone());
        call.request_bytes_max = properties.response_bytes_max;
        if let Some(forwarding) = &self.forwarding {
            call.is_forwarded = !forwarding.is_own_call;
            call.named_worker.clone_from(&forwarding.worker);
            call.forwarded_user.clone_from(&forwarding.user);
            call.paced_by = Context::pacing_responses();
        }
        let mut waiting = WaitingCall::new(&call);
        let error = match channel.unary(&call, request).await {
            Ok(response) => {
                CapturedMetadata::store(&self.response_metadata, response.metadata.as_deref());
                if response.is_ok() {
                    waiting.end();
                    return Ok(response.message);
                }
                RpcError::from_status(response.status, response.message.into_bytes())
            }
            Err(error) => error,
        };
        if let Some(deadline) = waiting.fail(&error) {
            deadline.await;
        }
        waiting.end();
        Err(error)
    }

    /// Describes a streaming call, and encodes its arguments.
    pub(super) fn open(
        &self,
        channel: &dyn RawChannel,
        callee: Callee,
        encode: EncodeArguments<'_>,
    ) -> Result<Opening, RpcError> {
        CapturedMetadata::store(&self.response_metadata, None);
        let properties = channel.properties();
        let mut call = StreamingCall::new(callee, self.timeout, properties.default_timeout(), self.metadata.clone());
        call.response_metadata.clone_from(&self.response_metadata);
        if let Some(forwarding) = &self.forwarding {
            call.is_forwarded = !forwarding.is_own_call;
            call.named_worker.clone_from(&forwarding.worker);
            call.forwarded_user.clone_from(&forwarding.user);
            call.forwarded_requests.clone_from(&forwarding.requests);
            call.pacing = Context::current().and_then(|forwarded| forwarded.pacing());
        }
        if self.is_forwarding() && call.deadline.is_none() && properties.timeout.is_none() {
            call.leave_timeout_to_caller();
        }
        let mut first = Vec::new();
        // The server is not known yet, and may not accept rows.
        encode(Encoding::MessagePack, &mut first).map_err(|error| error.in_call(call.method()))?;
        Ok(Opening { call, first })
    }

    /// Returns the state for resuming the stream of a call.
    pub(super) fn resumer(&self, channel: AnyChannel, Opening { call, .. }: &Opening) -> Resumer {
        if self.is_forwarding() {
            *call.owner.ticket.lock() = current_ticket();
        }
        Resumer::new(channel, call.method().into(), call.clone())
    }

    fn is_forwarding(&self) -> bool {
        self.forwarding.is_some()
    }
}

/// A streaming call that has not been made yet.
pub(super) struct Opening {
    call: StreamingCall,
    /// The encoded arguments.
    pub(super) first: Vec<u8>,
}

impl Opening {
    pub(super) fn server_streaming(self, channel: &dyn RawChannel) -> Pending<'_, RawResponseStream> {
        self.prepared(channel, |_| Ok(()))
    }

    pub(super) fn resumable(self, channel: &dyn RawChannel) -> Pending<'_, RawResponseStream> {
        self.prepared(channel, |call| {
            call.owner.set_ticket_of(&mut call.metadata);
            Ok(())
        })
    }

    fn prepared(self, channel: &dyn RawChannel, prepare: Prepare) -> Pending<'_, RawResponseStream> {
        let method = self.call.method().into();
        self.make(|call, first| streaming::prepared_server_streaming(channel, method, call, first, prepare))
    }

    pub(super) fn client_streaming<'a>(
        self,
        channel: &'a dyn RawChannel,
        items: AnyRequests<'a>,
    ) -> Pending<'a, Bytes> {
        self.make(|call, first| streaming::client_streaming(channel, call, Some(first), items))
    }

    pub(super) fn bidirectional<'a>(
        self,
        channel: &'a dyn RawChannel,
        items: AnyRequests<'static>,
    ) -> Pending<'a, RawResponseStream> {
        let method = self.call.method().into();
        self.make(|call, first| streaming::bidirectional(channel, method, call, Some(first), items))
    }

    /// Makes the call with `start`, so that it appears in the report of a handler that waits for it.
    fn make<'a, T: Send + 'a>(self, start: impl FnOnce(StreamingCall, Vec<u8>) -> Pending<'a, T>) -> Pending<'a, T> {
        let waiting = WaitingCall::streaming(&self.call);
        let started = start(self.call, self.first);
        Box::pin(async move { waiting.end_with(started.await).await })
    }
}
