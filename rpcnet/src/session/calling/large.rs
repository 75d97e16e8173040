//! Makes unary calls whose request is too large for a lane or waits for memory, each on its own stream.

use bytes::Bytes;

use super::{
    CallPermit, Connection, ResponseFuture, duplex::ResponseMemory, silent_error, stream_head, unsent::UnsentPermit,
};
use crate::{
    Executed, RpcError,
    call::{Phase, Response, UnaryCall, deadline_exceeded, expired_unsent},
    carrier::{FrameReceiver, SendStream},
    sys::{Instant, timeout_at},
    wire::{Fields, Flow, Frame, FrameKind, ProtocolError, ResponseHead, StreamKind, compress, executed_by},
};

impl Connection {
    /// Returns whether a call that has failed with `error` can be repeated to wait for memory. A server in Python or
    /// TypeScript cannot let calls wait. A callback must not wait for memory, which the calls that wait for it may hold.
    pub fn can_wait_after(&self, error: &RpcError) -> bool {
        error.is_budget_full()
            && error.executed() == Executed::No
            && self.shared.credit.limits_requests()
            && !self.is_callback()
    }

    /// Waits until a request of `bytes` may be encoded.
    ///
    /// # Errors
    ///
    /// Fails like [`Connection::acquire`], and if a cluster should take the call away from this silent worker.
    pub(super) async fn room_to_encode(
        &self,
        call: &UnaryCall,
        bytes: usize,
    ) -> Result<Option<UnsentPermit>, RpcError> {
        call.timeline.enter(Phase::Permit);
        tokio::select! {
            biased;
            permit = self.unless_closed(call.deadline, self.unsent.acquire(call, bytes)) => permit,
            () = self.health().overdue(), if self.worker.get().is_some() => Err(silent_error()),
        }
    }

    pub(super) fn submit_large<'a>(
        &'a self,
        (permit, unsent): (CallPermit<'a>, Option<UnsentPermit>),
        call: &'a UnaryCall,
        fields: Fields,
        message: Bytes,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        self.check_request_size(message.len())?;
        Ok(ResponseFuture::large(async move {
            let _permit = permit;
            self.call_large(call, fields, message, unsent).await
        }))
    }

    /// Makes a call on its own stream.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the stream is reset, which cancels the call on the server.
    async fn call_large(
        &self,
        call: &UnaryCall,
        fields: Fields,
        message: Bytes,
        unsent: Option<UnsentPermit>,
    ) -> Result<Response, RpcError> {
        // In a cluster, the call may have begun to wait at another worker than its handler's caller.
        let flow = self.shared.credit.flow_of_request(message.len(), call.waits_for_memory() && !self.is_callback());
        let (message, compression) = compress(message, self.shared.compression);
        let fields = Fields { compression, flow, ..fields };
        let waiting = match flow {
            Flow::Waiting(_) => Some(self.unless_closed(call.deadline, self.stream_permits.waiting_call()).await?),
            _ => None,
        };
        let _permit =
            self.unless_closed(call.deadline, self.unless_callback(self.stream_permits.large_call())).await??;
        let stream = self.open_stream(call.deadline).await?;
        let packets_sent = self.shared.carrier.path().sent();
        let time_left_ms = call.time_left_ms(Instant::now()).ok_or_else(expired_unsent)?;
        let head = stream_head(StreamKind::Call, time_left_ms, call.method_id, fields);
        let (receive, mut send) = stream;
        let mut frames = FrameReceiver::opened(receive);
        let mut executed = Executed::Maybe;
        let exchange = async {
            send.send(head.freeze()).await?;
            if let Some(_permit) = waiting {
                // The handler cannot run without its request.
                executed = Executed::No;
                if let Some(refusal) = read_permission(&mut frames).await? {
                    return self.read_message(call, refusal, &mut frames).await;
                }
                executed = Executed::Maybe;
            }
            self.exchange(call, (&mut frames, send), message, unsent).await
        };
        let response =
            timeout_at(call.deadline, exchange).await.unwrap_or_else(|_| Err(deadline_exceeded(Executed::Maybe)));
        let response =
            response.map_err(|error| if executed == Executed::No { error.with_executed(executed) } else { error });
        response.map_err(|error| self.explain(error, Some(packets_sent)))
    }

    async fn exchange(
        &self,
        call: &UnaryCall,
        (frames, mut send): (&mut FrameReceiver, SendStream),
        message: Bytes,
        mut unsent: Option<UnsentPermit>,
    ) -> Result<Response, RpcError> {
        let (response, sent_all) = {
            let reading = async { self.read_message(call, read_head(frames).await?, frames).await };
            tokio::pin!(reading);
            // The response may arrive before the whole request was sent. If the server rejects the call after reading
            // its header, it stops reading, and sending fails.
            tokio::select! {
                biased;
                response = &mut reading => (response?, false),
                sent = send.message(message) => match sent {
                    Ok(()) if unsent.as_ref().is_some_and(UnsentPermit::is_contended) => tokio::select! {
                        biased;
                        response = &mut reading => (response?, true),
                        () = send.acknowledged() => {
                            unsent.take();
                            (reading.await?, true)
                        }
                    },
                    Ok(()) => (reading.await?, true),
                    Err(error) => (reading.await.map_err(|_| error)?, false),
                }
            }
        };
        // The sending half stays open until here, because the server treats closing it as a cancellation.
        send.end_request(sent_all, &self.stream_permits.undelivered);
        self.shared.load_reports.on_response();
        Ok(response)
    }

    async fn read_message(
        &self,
        call: &UnaryCall,
        head: ResponseHead,
        frames: &mut FrameReceiver,
    ) -> Result<Response, RpcError> {
        let bytes_max = self.shared.response_bytes_max;
        let mut memory = ResponseMemory::new(self.shared.share.as_ref());
        let reading = async {
            self.shared.credit.accept_response(&head, frames, call.paced_by.as_ref()).await?;
            frames.message(bytes_max, |bytes| memory.add(bytes)).await
        };
        let message = reading.await.map_err(|error| error.with_executed(executed_by(head.status)))?;
        Response::from_stream(head, message, self.shared.compression, bytes_max)
    }
}

pub(super) async fn read_head(frames: &mut FrameReceiver) -> Result<ResponseHead, RpcError> {
    Ok(ResponseHead::read(frames.payload_of(FrameKind::Response).await?)?.0)
}

/// Waits until the server has memory for the request. Returns the head of its response if it refuses the call instead.
async fn read_permission(frames: &mut FrameReceiver) -> Result<Option<ResponseHead>, RpcError> {
    match frames.next().await?.ok_or(ProtocolError::Truncated)? {
        Frame { kind: FrameKind::Continue, .. } => Ok(None),
        Frame { kind: FrameKind::Response, payload } => Ok(Some(ResponseHead::read(payload)?.0)),
        Frame { kind, .. } => Err(kind.unexpected()),
    }
}
