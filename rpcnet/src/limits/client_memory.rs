//! Lends a connection's memory to the layers below `limits`: for decoded values, windows, and the responses of clients.

use std::sync::Arc;

use super::{Charge, MemoryReservation, Resource, SMALL_MESSAGE_BYTES, Share, Until, Use, out_of_memory};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{ByteBudget, ClientMemory, WindowMemory},
    proto::FIRST_CREDIT_BYTES,
};

impl ClientMemory for Share {
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(DecodedRequest(MemoryReservation::new(&self, Until::Processed)))
    }

    fn reserve_response(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(ArrivingResponse(MemoryReservation::new(&self, Until::Processed)))
    }

    fn reserve_window(self: Arc<Self>) -> Box<dyn WindowMemory> {
        Box::new(ResponseWindow { window: Window::new(&self), credit: Charge::new(&self, Resource::ResponseCredit, 0) })
    }

    fn exempt(self: Arc<Self>, bytes: usize) -> Box<dyn Send + Sync> {
        // A client that can wait needs no more than the budget.
        let is_exempt = bytes > SMALL_MESSAGE_BYTES && !self.can_wait();
        Box::new(MemoryReservation::of_server(&self, Use::Queued, if is_exempt { bytes } else { 0 }))
    }

    fn depth_max(&self) -> u16 {
        self.limits().depth_max
    }

    fn refuse(&self, bytes: usize) -> RpcError {
        // Other calls nearly always use some memory, so a request that needs almost the whole share never fits.
        if self.limits().permits_decoded(bytes + bytes / 8) {
            self.count_refusal();
            return out_of_memory(self);
        }
        self.note_incident_if_refusing();
        let message = format!(
            "the decoded request needs more memory than a client may use: send it in parts, or increase the server's {}",
            self.limits().memory_settings()
        );
        RpcError::new(ErrorKind::MessageTooLarge, Executed::Maybe, message)
    }
}

/// Accounts for a decoded request. If there is no memory for it, the call is refused.
#[derive(Debug)]
struct DecodedRequest(MemoryReservation);

impl ByteBudget for DecodedRequest {
    fn resize(&mut self, bytes: usize) -> bool {
        self.0.share().limits().permits_decoded(bytes) && self.0.resize(Use::Decoded, bytes)
    }
}

/// Accounts for a response of a client that serves.
#[derive(Debug)]
struct ArrivingResponse(MemoryReservation);

impl ByteBudget for ArrivingResponse {
    fn resize(&mut self, bytes: usize) -> bool {
        self.0.resize_if(Use::Item, bytes, |standing, more| standing.keeps_response_of_client(more))
            || self.0.resize(Use::Item, bytes)
    }
}

/// Accounts for the credit of a stream.
#[derive(Debug)]
pub(crate) struct Window(MemoryReservation);

impl Window {
    pub(crate) fn new(share: &Arc<Share>) -> Self {
        Self(MemoryReservation::new(share, Until::Processed))
    }
}

impl WindowMemory for Window {
    fn resize(&mut self, promised: usize, wanted: usize) -> usize {
        let own = self.0.bytes();
        let mut window = 0;
        self.0.resize_to(Use::Ahead, |standing| {
            window = wanted.min(standing.room_ahead(own));
            Some(window.max(promised))
        });
        window
    }
}

/// Accounts for the credit of a stream of responses, whose data stays in the carrier until it is read.
#[derive(Debug)]
struct ResponseWindow {
    window: Window,
    credit: Charge,
}

impl WindowMemory for ResponseWindow {
    fn resize(&mut self, promised: usize, wanted: usize) -> usize {
        let window = self.window.resize(promised, wanted);
        self.credit.set(FIRST_CREDIT_BYTES + window.max(promised));
        window
    }
}
