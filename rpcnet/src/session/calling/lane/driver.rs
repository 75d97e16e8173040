//! The task of a client's lane: sends requests, and completes calls when responses arrive.

use std::{
    future::Future,
    mem,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
};

use super::{Exchange, Lane, Writer, tasks_dropped};
use crate::{
    RpcError,
    call::Response,
    carrier::{Path, ReceiveStream, SendStream},
    session::calling::{load_reports::LoadReports, permits::draining_error},
    sys::{Gather, Instant, Sleep, sleep_until},
    wire::{Frame, FrameKind, FrameReader, ProtocolError, ResponseHead, Status, read_load},
};

pub(crate) struct Driver {
    lane: Arc<Lane>,
    receive: ReceiveStream,
    reader: FrameReader,
    exchange: Exchange,
    load_reports: LoadReports,
    /// Whether the carrier has not accepted the last batch yet.
    is_blocked: bool,
    /// Fires when the first call may have expired.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Driver {
    pub(crate) fn new(
        lane: Arc<Lane>,
        (receive, send): (ReceiveStream, SendStream),
        load_reports: LoadReports,
    ) -> Self {
        *lane.writer.lock() = Some(Writer::new(send));
        Self {
            lane,
            receive,
            reader: FrameReader::default(),
            exchange: Exchange::default(),
            load_reports,
            is_blocked: true,
            timer: None,
        }
    }

    /// Runs until the lane fails or the server ends it. All calls of the lane have ended when this method returns.
    pub(crate) async fn run(&mut self) -> RpcError {
        let mut requests = Gather::default();
        let drive = std::future::poll_fn(|cx| {
            ready!(requests.poll(self.exchange.has_several_calls, cx));
            self.poll_drive(cx)
        });
        let error = drive.await;
        self.lane.close(&error);
        error
    }

    /// Sends requests and receives responses. Returns the error that ends the lane.
    fn poll_drive(&mut self, cx: &mut task::Context<'_>) -> Poll<RpcError> {
        let mut read = self.read(cx);
        if self.is_blocked {
            // The carrier may have been blocked for a long time. With the current time, the lane withdraws expired
            // requests instead of sending them.
            self.exchange.now = Some(Instant::now());
        }
        // If the server has dropped the idle connection, the requests stay in the lane. They then fail as "not sent",
        // and can be retried.
        let has_expired = self.lane.has_expired();
        loop {
            self.exchange.is_blocked = has_expired || self.is_blocked;
            // Responses that arrived before a failure are delivered first.
            let exchanged = self.lane.exchange(&mut self.exchange, cx);
            if let Err(error) = mem::replace(&mut read, Ok(())).and(exchanged.map_err(RpcError::from)) {
                return Poll::Ready(error);
            }
            if has_expired {
                return Poll::Ready(self.read_to_end(Path::expired_error(), cx));
            }
            let sent = match self.poll_write(cx) {
                Poll::Ready(Err(error)) => return Poll::Ready(self.read_to_end(error, cx)),
                Poll::Ready(Ok(sent)) => sent,
                Poll::Pending => false,
            };
            // If a batch was sent or the timer has fired, the loop continues: there may be another batch, or cancel
            // frames after a deadline.
            if !sent && self.poll_timer(cx).is_pending() {
                return Poll::Pending;
            }
        }
    }

    /// Delivers the responses that arrived before sending failed. Returns `failure`, or a more specific error if the
    /// server has ended the lane.
    fn read_to_end(&mut self, failure: RpcError, cx: &mut task::Context<'_>) -> RpcError {
        loop {
            let read = self.read(cx);
            let is_idle = self.exchange.responses.is_empty();
            // Nothing can be sent any more, so the lane must not return another batch.
            self.exchange.is_blocked = true;
            let exchanged = self.lane.exchange(&mut self.exchange, cx);
            match read.and(exchanged.map_err(RpcError::from)) {
                Ok(()) if is_idle => return failure,
                Ok(()) => {}
                Err(error) => return error,
            }
        }
    }

    /// Reads the received frames and reports the server's load.
    fn read(&mut self, cx: &mut task::Context<'_>) -> Result<(), RpcError> {
        let mut load = None;
        let read = self.read_frames(cx, &mut load);
        self.load_reports.report(!self.exchange.responses.is_empty(), load);
        read
    }

    /// Reads the received frames.
    fn read_frames(&mut self, cx: &mut task::Context<'_>, load: &mut Option<u32>) -> Result<(), RpcError> {
        let mut frames = 0;
        while frames < FRAMES_AT_ONCE {
            match self.receive.poll_receive(cx)? {
                Poll::Ready(Some(chunk)) => {
                    // The size counts as well, because the reader skips frames of unknown types without counting them.
                    frames += chunk.len() / BYTES_PER_COUNTED_FRAME;
                    self.reader.push(chunk);
                }
                // The server ends its lanes when it shuts down. Requests without a response never ran.
                Poll::Ready(None) if self.reader.is_at_boundary() => return Err(draining_error()),
                Poll::Ready(None) => return Err(ProtocolError::Truncated.into()),
                Poll::Pending => return Ok(()),
            }
            while let Some(Frame { kind, mut payload }) = self.reader.next()? {
                frames += 1;
                match kind {
                    FrameKind::Response if let Some(call_id) = ResponseHead::read_plain(&mut payload) => {
                        self.exchange.responses.push((call_id, Ok(Response::of(Status::Ok, payload))));
                    }
                    FrameKind::Response => {
                        let (head, message) = ResponseHead::read(payload)?;
                        self.exchange.responses.push((head.call_id, Response::from_frame(head, message)));
                    }
                    FrameKind::Load => *load = Some(read_load(&payload)?),
                    FrameKind::Void => {}
                    _ => return Err(kind.unexpected()),
                }
            }
        }
        // There may be more frames, but the callers should run first.
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Passes the batch to the carrier. Returns whether there was a batch to send.
    fn poll_write(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<bool, RpcError>> {
        let Exchange { batch, has_several_calls, .. } = &mut self.exchange;
        let written = match &mut *self.lane.writer.lock() {
            Some(writer) => writer.poll_write(batch, *has_several_calls, cx),
            None => Poll::Ready(Ok(false)),
        };
        self.is_blocked = written.is_pending();
        written
    }

    /// Returns `Poll::Ready` when a call may have expired.
    fn poll_timer(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        let Some(due) = self.exchange.next_due else {
            return Poll::Pending;
        };
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(due)));
        // The timer is only moved to an earlier time, so that most calls do not have to change it.
        if timer.deadline() > due {
            timer.as_mut().reset(due);
        }
        ready!(timer.as_mut().poll(cx));
        self.timer = None;
        self.exchange.now = Some(Instant::now());
        Poll::Ready(())
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        // If the runtime has dropped the task, callers must not wait for it.
        self.lane.close(&tasks_dropped());
        let _writer = self.lane.writer.lock().take();
    }
}

/// The maximum number of frames to read before callers can run.
const FRAMES_AT_ONCE: usize = 1024;

/// The number of received bytes that count as one frame towards [`FRAMES_AT_ONCE`]. The driver therefore reads at most
/// 1 MiB before it wakes callers.
const BYTES_PER_COUNTED_FRAME: usize = 1024;
