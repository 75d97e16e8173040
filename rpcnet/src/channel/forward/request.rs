//! The caller's arguments and requests, on their way to a worker.

use std::{
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
};

use bytes::Bytes;
use futures::StreamExt;

use super::types::MethodTypes;
use crate::{
    EncodedCall, ErrorKind, Executed, Reply, RpcError, Streaming,
    call::{CallStreams, Encode, Raw, ReservedMemory},
    channel::{
        AnyRequests, RequestError, RequestSink,
        pump::{PushRequests, Pushed},
    },
    wire::{self, DecodeItem, Encoding, ReceivedLists, ResponseLimits},
};

/// The encoded arguments of a forwarded call.
pub(super) struct Request {
    message: Raw,
    /// The encoding of the call to the worker.
    pub(super) encoding: Encoding,
    limits: ResponseLimits,
}

impl Request {
    /// Returns the arguments of `call` for a channel with `limits`, or the reply that rejects the call.
    pub(super) fn of(
        call: &EncodedCall,
        types: &MethodTypes,
        limits: ResponseLimits,
    ) -> Result<(Self, ReservedMemory), Reply> {
        let message = wire::copy_if_small(call.message.clone().into_bytes());
        let request = |message, encoding| Self { message: Raw(message), encoding, limits };
        // A worker refuses an argument that it does not have only if it gets JSON. Its results are then JSON too,
        // which the director's types do not rewrite.
        #[cfg(feature = "json")]
        if call.encoding == Encoding::Json
            && !(types.rewrites_values || types.rewrites_errors)
            && wire::has_other_keys(&message, types.method.arguments())
        {
            return Ok((request(message, call.encoding), None));
        }
        let body = message.clone().into();
        Ok(match call.counted(|memory| (types.arguments)(types.method, &body, call.encoding, memory))? {
            (Some(converted), reserved) => (request(converted, Encoding::MessagePack), reserved),
            (None, _) => (request(message, call.encoding), None),
        })
    }

    fn has_rows(&self) -> bool {
        wire::defines_lists(&self.message.0)
    }
}

impl Encode for Request {
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        let plain = match encoding {
            Encoding::MessagePack => wire::without_rows(&self.message.0, &mut ReceivedLists::default(), self.limits)?,
            _ => None,
        };
        out.extend_from_slice(plain.as_deref().unwrap_or(&self.message.0));
        Ok(())
    }

    fn large(&self) -> Option<Bytes> {
        self.message.large().filter(|_| !self.has_rows())
    }
}

/// The caller's stream of requests. If it fails, the worker's call is cancelled.
pub(super) struct Items {
    items: Streaming<Bytes>,
    /// The caller's lists of field names, if the worker does not accept rows.
    lists: ReceivedLists,
    limits: ResponseLimits,
    error: RequestError,
}

impl Items {
    /// Returns the requests of `streams`, whose error is stored in `error`.
    pub(super) fn boxed(
        streams: &CallStreams,
        accept: DecodeItem<Bytes>,
        limits: ResponseLimits,
        error: &RequestError,
    ) -> AnyRequests<'static> {
        let items = Streaming::new(streams, accept);
        Box::pin(Self { items, lists: ReceivedLists::default(), limits, error: Arc::clone(error) })
    }

    fn for_worker(&mut self, item: Bytes, sink: &RequestSink) -> Result<Bytes, RpcError> {
        let plain = if sink.accepts_rows() { None } else { wire::without_rows(&item, &mut self.lists, self.limits)? };
        Ok(plain.map_or(item, Bytes::from))
    }
}

impl PushRequests for Items {
    fn poll_push(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>, sink: &mut RequestSink) -> Poll<Option<Pushed>> {
        let Some(item) = ready!(self.items.poll_next_unpin(cx)) else { return Poll::Ready(None) };
        let item = item.and_then(|item| self.for_worker(item, sink)).map_err(|error| {
            let message = format!("call cancelled: the stream of requests failed: {error}");
            self.error.get_or_init(|| error);
            RpcError::new(ErrorKind::Cancelled, Executed::Maybe, message)
        });
        Poll::Ready(Some(
            sink.push(&|_, out| item.as_ref().map(|item| out.extend_from_slice(item)).map_err(Clone::clone)),
        ))
    }
}
