//! The sending half of a lane's stream, which the driver shares with a lone caller.

use std::{
    mem,
    task::{self, Poll, Waker, ready},
};

use bytes::{Bytes, BytesMut};
use parking_lot::MutexGuard;

use super::{Lane, LaneRequest, LaneState};
use crate::{RpcError, call::debug_fields, carrier::SendStream, wire::StreamKind};

pub(super) struct Writer {
    send: SendStream,
    /// A batch that the carrier has not accepted yet.
    unsent: Bytes,
}

debug_fields!(Writer { unsent });

impl Writer {
    pub(super) fn new(send: SendStream) -> Self {
        Self { send, unsent: Bytes::copy_from_slice(&[StreamKind::Lane.byte()]) }
    }

    /// Passes the last batch and then `batch` to the carrier. Returns whether there was one. If `expects_more`, the
    /// carrier may wait for further ones.
    pub(super) fn poll_write(
        &mut self,
        batch: &mut BytesMut,
        expects_more: bool,
        cx: &mut task::Context<'_>,
    ) -> Poll<Result<bool, RpcError>> {
        let mut sent = false;
        loop {
            if self.unsent.is_empty() {
                if batch.is_empty() {
                    return Poll::Ready(Ok(sent));
                }
                self.unsent = mem::take(batch).freeze();
            }
            match expects_more {
                true => ready!(self.send.poll_send(&mut self.unsent, cx))?,
                false => ready!(self.send.poll_send_now(&mut self.unsent, cx))?,
            }
            sent = true;
        }
    }
}

impl Lane {
    /// Passes the request of the lane's only call to the carrier, because waking the driver can take two thread switches.
    /// Returns the driver's waker if the driver has to do it.
    pub(super) fn send_if_alone(
        &self,
        mut state: MutexGuard<'_, LaneState>,
        request: &LaneRequest<'_>,
    ) -> Option<Waker> {
        // Expired connections are left to the driver.
        let is_alone = !state.driver_woken && state.pending.len() == 1 && !self.has_expired();
        let mut guard = (is_alone && !request.is_elsewhere).then(|| self.writer.try_lock()).flatten();
        let writer = guard.as_deref_mut().and_then(Option::as_mut).filter(|writer| writer.unsent.is_empty());
        let Some(writer) = writer else { return state.wake_driver() };
        let mut batch = state.take_batch(self.path.sent());
        drop(state);
        let sent = writer.poll_write(&mut batch, false, &mut task::Context::from_waker(Waker::noop()));
        drop(guard);
        // If the carrier has no room or has failed, the driver tries again with its own waker.
        if matches!(sent, Poll::Ready(Ok(_))) { None } else { self.state.lock().driver.clone() }
    }
}
