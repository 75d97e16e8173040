//! Lends a connection's memory to the layers below `limits`: for decoded values, windows, and the responses of clients.

use std::sync::Arc;

use super::{
    Charge, Claimant, Exemption, MemoryReservation, Resource, SMALL_MESSAGE_BYTES, Share, Until, Use,
    decoding::{DecodedRequest, UndecodedMessage},
    memory::Cover,
    out_of_memory,
};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{ByteBudget, ClientMemory, DecodingWait, Reader, WindowMemory},
};

impl ClientMemory for Share {
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(DecodedRequest::new(&self))
    }

    fn reserve_response(self: Arc<Self>) -> Box<dyn ByteBudget> {
        Box::new(ArrivingResponse(MemoryReservation::new(&self, Until::Processed)))
    }

    fn reserve_window(self: Arc<Self>) -> Box<dyn WindowMemory> {
        Box::new(ResponseWindow {
            exemption: Exemption::new(&self, Cover::Unread, 0),
            window: ReservedWindow::new(&self, Claimant::default()),
            counted: Charge::new(&self, Resource::ResponseWindows, 0),
        })
    }

    fn exempt(self: Arc<Self>, bytes: usize) -> Box<dyn Send + Sync> {
        // A client that can wait needs no more than the budget.
        let is_exempt = bytes > SMALL_MESSAGE_BYTES && !self.can_wait();
        Box::new(Exemption::new(&self, Cover::Queue, if is_exempt { bytes } else { 0 }))
    }

    fn paces_responses(&self) -> bool {
        let limits = self.limits();
        // Waiting for memory costs a round trip. Few calls need no such care, even if all responses have the maximum size.
        let calls_max = limits.buffer_bytes_max() / 2 / limits.message_bytes_max();
        let has_many_calls = self.accounts.total(Resource::Calls) > calls_max;
        self.is_contended() || has_many_calls
    }

    fn wait_to_decode(self: Arc<Self>, kept_bytes: usize) -> Option<Box<dyn DecodingWait>> {
        Some(Box::new(UndecodedMessage::new(&self, kept_bytes)?))
    }

    fn depth_max(&self) -> u16 {
        self.limits().depth_max
    }

    fn refuse(&self, bytes: usize) -> RpcError {
        // Other calls nearly always use some memory, so a request that needs almost the whole share never fits.
        if self.limits().permits_decoded(bytes + bytes / 8) {
            self.count_refusal();
            return out_of_memory();
        }
        let message = "the decoded request needs more memory than a client may use: send it in parts, or increase the \
                       server's `with_memory_budget`";
        RpcError::new(ErrorKind::MessageTooLarge, Executed::Maybe, message)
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
pub(super) struct ReservedWindow(MemoryReservation);

impl ReservedWindow {
    pub(super) fn new(share: &Arc<Share>, claimant: Claimant) -> Self {
        Self(MemoryReservation::of_call(share, Until::Processed, claimant))
    }
}

impl WindowMemory for ReservedWindow {
    fn resize(&mut self, promised: usize, wanted: usize, reader: Reader) -> usize {
        let (own, claimant) = (self.0.bytes(), self.0.claimant);
        let (mut window, mut is_borrowed) = (0, false);
        self.0.resize_to(Use::Ahead, |standing| {
            let of_share = standing.room_ahead(own);
            let of_reserve = if reader == Reader::KeepsUp { standing.reserve_for_window(own, claimant) } else { 0 };
            window = wanted.min(of_share.max(of_reserve));
            is_borrowed = window > of_share;
            Some(window.max(promised))
        });
        if is_borrowed {
            self.0.borrow();
        }
        window
    }

    fn is_scarce(&self) -> bool {
        !self.0.share().accounts.memory.is_plentiful()
    }
}

/// Accounts for the credit of a stream of responses, whose data stays in the carrier until it is read.
#[derive(Debug)]
struct ResponseWindow {
    exemption: Exemption,
    window: ReservedWindow,
    counted: Charge,
}

impl WindowMemory for ResponseWindow {
    fn resize(&mut self, promised: usize, wanted: usize, reader: Reader) -> usize {
        let window = self.window.resize(promised, wanted, reader);
        self.exemption.resize(window.max(promised));
        self.counted.set(1);
        window
    }

    fn is_scarce(&self) -> bool {
        self.window.is_scarce()
    }
}
