//! Makes unary calls whose request is too large for a lane, which is a QUIC stream that many calls share.

use std::future::poll_fn;

use bytes::Bytes;
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{Instant, timeout_at},
};

use super::{CallPermit, Connection, stream_head};
use crate::{
    Executed, RpcError,
    call::{Response, UnaryCall, deadline_exceeded, expired_unsent},
    channel::reset_when_delivered,
    client::lane::ResponseFuture,
    codec::compress,
    error::executed_by,
    proto::{Fields, FrameKind, ResponseHead, StreamKind},
    transport::{
        frames::{FrameReceiver, FrameSender},
        quic::{self, BidirectionalStream},
    },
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
            tokio::select! {
                biased;
                response = self.call_large(call, fields, message) => response,
                error = self.silence.abandoned(), if call.can_move() => Err(error),
            }
        }))
    }

    /// Makes a call on its own QUIC stream.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the stream is reset, which cancels the call on the server.
    async fn call_large(&self, call: &UnaryCall, fields: Fields, message: Bytes) -> Result<Response, RpcError> {
        let (message, compression) = compress(message, self.compression);
        let fields = Fields { compression, ..fields };
        let (stream, _permit) = self.unless_closed(call.deadline, self.open_large_stream()).await??;
        let packets_sent = self.path.sent();
        let time_left_ms = call.time_left_ms(Instant::now()).ok_or_else(expired_unsent)?;
        let head = stream_head(StreamKind::Call, time_left_ms, call.method_id, fields);
        let exchange = self.exchange(stream, head.freeze(), message);
        let response = timeout_at(call.deadline, exchange).await.map_err(|_| deadline_exceeded(Executed::Maybe))?;
        response.map_err(|error| self.unless_sent(self.explain(error), packets_sent))
    }

    async fn open_large_stream(&self) -> Result<(BidirectionalStream, OwnedSemaphorePermit), RpcError> {
        let permit = self.stream_permits.large_call().await;
        Ok((self.open_quic_stream().await?, permit))
    }

    async fn exchange(&self, stream: BidirectionalStream, head: Bytes, message: Bytes) -> Result<Response, RpcError> {
        let (receive, send) = quic::split(stream);
        let (mut send, mut frames) = (FrameSender::new(send), FrameReceiver::opened(receive));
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
        if send.unacknowledged() > 0 {
            let permits = self.stream_permits.undelivered();
            reset_when_delivered(permits, async move { poll_fn(|cx| send.poll_acknowledged(cx)).await });
        } else if sent_all {
            // This fails if the server has stopped reading.
            let _ = send.finish();
        }
        self.load_reports.on_response();
        Ok(response)
    }

    async fn read_response(&self, frames: &mut FrameReceiver) -> Result<Response, RpcError> {
        let bytes_max = self.response_bytes_max;
        let head = read_head(frames).await?;
        let message = frames.message(bytes_max).await.map_err(|error| error.with_executed(executed_by(head.status)))?;
        Response::from_stream(head, message, self.compression, bytes_max)
    }
}

pub(super) async fn read_head(frames: &mut FrameReceiver) -> Result<ResponseHead, RpcError> {
    Ok(ResponseHead::read(frames.payload_of(FrameKind::Response).await?)?.0)
}
