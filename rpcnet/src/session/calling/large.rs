//! Makes unary calls whose request is too large for a lane, each on its own stream.

use bytes::Bytes;

use super::{CallPermit, Connection, ResponseFuture, duplex::ResponseMemory, stream_head};
use crate::{
    Executed, RpcError,
    call::{Response, UnaryCall, deadline_exceeded, expired_unsent},
    carrier::{FrameReceiver, Stream},
    codec::compress,
    error::executed_by,
    proto::{Fields, FrameKind, ResponseHead, StreamKind},
    sys::runtime::{Instant, timeout_at},
};

impl Connection {
    pub(super) fn submit_large<'a>(
        &'a self,
        permit: CallPermit<'a>,
        call: &'a UnaryCall,
        fields: Fields,
        message: Bytes,
    ) -> Result<ResponseFuture<'a>, RpcError> {
        self.check_request_size(message.len())?;
        Ok(ResponseFuture::large(async move {
            let _permit = permit;
            self.call_large(call, fields, message).await
        }))
    }

    /// Makes a call on its own stream.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the stream is reset, which cancels the call on the server.
    async fn call_large(&self, call: &UnaryCall, fields: Fields, message: Bytes) -> Result<Response, RpcError> {
        let (message, compression) = compress(message, self.shared.compression);
        let fields = Fields { compression, ..fields };
        let _permit =
            self.unless_closed(call.deadline, self.unless_callback(self.stream_permits.large_call())).await??;
        let stream = self.open_stream(call.deadline).await?;
        let packets_sent = self.shared.carrier.path().sent();
        let time_left_ms = call.time_left_ms(Instant::now()).ok_or_else(expired_unsent)?;
        let head = stream_head(StreamKind::Call, time_left_ms, call.method_id, fields);
        let exchange = self.exchange(stream, head.freeze(), message);
        let response = timeout_at(call.deadline, exchange).await.map_err(|_| deadline_exceeded(Executed::Maybe))?;
        response.map_err(|error| self.explain(error, Some(packets_sent)))
    }

    async fn exchange(&self, (receive, mut send): Stream, head: Bytes, message: Bytes) -> Result<Response, RpcError> {
        let mut frames = FrameReceiver::opened(receive);
        send.send(head).await?;
        let (response, sent_all) = {
            let reading = self.read_response(&mut frames);
            tokio::pin!(reading);
            // The response may arrive before the whole request was sent. If the server rejects the call after reading
            // its header, it stops reading, and sending fails.
            tokio::select! {
                biased;
                response = &mut reading => (response?, false),
                sent = send.message(message) => match sent {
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

    async fn read_response(&self, frames: &mut FrameReceiver) -> Result<Response, RpcError> {
        let bytes_max = self.shared.response_bytes_max;
        let head = read_head(frames).await?;
        let mut memory = ResponseMemory::new(self.shared.share.as_ref());
        let message = frames
            .message(bytes_max, |bytes| memory.add(bytes))
            .await
            .map_err(|error| error.with_executed(executed_by(head.status)))?;
        Response::from_stream(head, message, self.shared.compression, bytes_max)
    }
}

pub(super) async fn read_head(frames: &mut FrameReceiver) -> Result<ResponseHead, RpcError> {
    Ok(ResponseHead::read(frames.payload_of(FrameKind::Response).await?)?.0)
}
