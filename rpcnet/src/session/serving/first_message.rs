//! Reads the request of a unary call that has a stream of its own, or the arguments of a streaming call.

use std::{cmp::Reverse, sync::Arc};

use bytes::Bytes;
use tokio::time::Instant;

use super::{Session, incoming, sleep_until_some};
use crate::{
    ErrorKind, RpcError,
    call::Reply,
    carrier::{FrameReceiver, SendStream},
    dispatch::AdmittedCall,
    limits::{ArrivingMessage, CallCharge, CallState, MemoryReservation, Precedence, Until, Use, Wait},
    wire::{Body, Compression, Flow, FrameKind, Status, UNANNOUNCED_BYTES_MAX, decompress, frame_header},
};

/// The properties of a call that decide how its first message is read.
pub(super) struct FirstMessage<'a> {
    session: &'a Arc<Session>,
    deadline: Option<Instant>,
    rank: Precedence,
    flow: Flow,
    /// Whether the client of a stream would rather use another server than wait for memory.
    has_alternative: bool,
    compression: Compression,
    method: &'static str,
}

impl<'a> FirstMessage<'a> {
    pub(super) fn new(
        session: &'a Arc<Session>,
        call: &AdmittedCall<'_>,
        flow: Flow,
        compression: Compression,
    ) -> Self {
        let rank = Precedence::Priority(Reverse(call.metadata.priority().unwrap_or(0)));
        let has_alternative = call.has_alternative;
        Self { session, deadline: call.deadline, rank, flow, has_alternative, compression, method: call.route.name }
    }

    /// Reads the message and decompresses it, unless the deadline passes or the server stops. The inner error is a reply
    /// that refuses the call, and the outer one a failure of the stream.
    pub(super) async fn read(
        &self,
        (frames, send): (&mut FrameReceiver, &mut SendStream),
        mut permit: CallCharge,
    ) -> Result<Result<(Body, CallCharge), Reply>, RpcError> {
        let session = self.session;
        permit.memory.set_until(Until::Transferred);
        let read = tokio::select! {
            biased;
            read = self.receive(frames, send, &mut permit.memory) => read,
            () = sleep_until_some(self.deadline) => {
                let waited = permit.memory.bytes() == 0;
                return Ok(Err(Reply::status(Status::Expired, if waited { WAITED_FOR_MEMORY } else { "" })));
            }
            // The handler has not run, so the client can retry on another server.
            () = session.host.accounts.life.stopped() => return Ok(Err(Reply::status(Status::Draining, ""))),
        };
        // From here on, any delay is caused by the handler, not by the client.
        permit.memory.set_until(Until::Processed);
        if permit.memory.bytes() <= 1 {
            permit.memory.release();
        }
        // Other clients could be refused while the request also counts as unread data.
        session.share.release_read();
        let read = match read.inspect(|message| session.message_bytes.add(message.len(), 0)) {
            Ok(message) if self.compression != Compression::None => {
                let Some(read) = self.decompress(message, permit).await else { return Ok(Err(Reply::dropped(false))) };
                read
            }
            read => read.map(|message| (message, permit)),
        };
        let error = match read {
            Ok(read) => return Ok(Ok(read)),
            Err(error) => error,
        };
        let status = match error.kind() {
            ErrorKind::Overloaded => Status::Overloaded,
            ErrorKind::MessageTooLarge => Status::RequestTooLarge,
            ErrorKind::Serialization => Status::MalformedRequest,
            _ => return Err(error),
        };
        Ok(Err(Reply::status(status, error.to_string())))
    }

    async fn receive(
        &self,
        frames: &mut FrameReceiver,
        send: &mut SendStream,
        memory: &mut MemoryReservation,
    ) -> Result<Body, RpcError> {
        let share = &self.session.share;
        let mut unannounced = 0;
        match self.flow {
            Flow::Waiting(size) => {
                self.wait_for_memory(size as usize, frames, memory).await?;
                send.send(Bytes::copy_from_slice(&frame_header(FrameKind::Continue, 0))).await?;
            }
            Flow::Size(size) => memory.grow_to(Use::Request, self.checked(size as usize)?)?,
            _ if frames.read_ahead.is_some() => {
                memory.await_data();
                unannounced = UNANNOUNCED_BYTES_MAX;
                if let Some(size) = incoming::announced_size(share, frames).await? {
                    match self.has_alternative {
                        true => memory.grow_to(Use::Request, self.checked(size)?)?,
                        false => self.wait_for_memory(size, frames, memory).await?,
                    }
                    frames.grant_message(size);
                }
            }
            _ => {}
        }
        if let Flow::Waiting(size) | Flow::Size(size) = self.flow {
            frames.expect_message(size);
        }
        memory.await_data();
        let arriving = ArrivingMessage::request(memory, unannounced);
        incoming::message(share, frames, arriving).await?.ok_or_else(|| FrameKind::End.unexpected())
    }

    /// Waits until the client may send the whole message.
    async fn wait_for_memory(
        &self,
        size: usize,
        frames: &mut FrameReceiver,
        memory: &mut MemoryReservation,
    ) -> Result<(), RpcError> {
        let waiting = CallState::new(self.method, Instant::now(), self.deadline, Wait::Memory);
        let _watched = self.session.share.activity.watch(waiting);
        let size = self.checked(size)?;
        tokio::select! {
            biased;
            answer = memory.await_request(size, self.rank) => answer,
            error = frames.failed() => Err(error),
        }
    }

    fn checked(&self, size: usize) -> Result<usize, RpcError> {
        let bytes_max = self.session.share.limits().message_bytes_max();
        if size <= bytes_max { Ok(size) } else { Err(RpcError::message_too_large(bytes_max)) }
    }

    /// Decompresses the message in a task. Returns `None` if the task was dropped.
    async fn decompress(&self, message: Body, mut permit: CallCharge) -> Option<Result<(Body, CallCharge), RpcError>> {
        let session = Arc::clone(self.session);
        let compression = self.compression;
        // The task owns the permit, so that its memory counts until it has ended.
        let task = self.session.host.application.spawn(async move {
            let bytes_max = session.share.limits().message_bytes_max();
            let reserve = |length: usize| permit.memory.grow_to(Use::Request, length);
            let work = || decompress(message, compression, bytes_max, reserve);
            let message = session.host.run_compression(&session.share, work).await?;
            Ok((message, permit))
        });
        task.await.ok()
    }
}

/// The description of a call that has expired in the line for memory.
const WAITED_FOR_MEMORY: &str = "the call was waiting for memory: see `with_memory_budget`";
