//! The credit of the calling half's streams.

use std::sync::Arc;

use crate::{
    Context, RpcError,
    call::{ClientMemory, StreamingCall},
    carrier::{CreditReceiver, Credits, FrameReceiver, Path, WindowPool, Windows},
    channel::RequestCredit,
    wire::{Flow, Grant, Hello, ResponseHead},
};

/// The state of credit on one connection.
pub(super) struct Credit {
    pub(super) grants: Arc<Credits>,
    server: Hello,
    /// The windows of the streams of responses.
    pool: Arc<WindowPool>,
    windows: Windows,
    path: Arc<Path>,
}

impl Credit {
    pub(super) fn new(server: Hello, windows: Windows, path: Arc<Path>) -> Self {
        let pool = WindowPool::new(windows.connection as usize);
        Self { grants: Arc::default(), server, pool, windows, path }
    }

    pub(super) fn limits_requests(&self) -> bool {
        self.server.limits_requests()
    }

    /// Returns the field with which a unary request of `bytes` is sent on a stream of its own.
    pub(super) fn flow_of_request(&self, bytes: usize, waits: bool) -> Flow {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        match (self.server.limits_requests(), waits) {
            (false, _) => Flow::None,
            (true, false) => Flow::Size(bytes),
            (true, true) => Flow::Waiting(bytes),
        }
    }

    /// Lets the server send a response that it holds back, as soon as the forwarded call `paced_by` has memory for it.
    ///
    /// # Errors
    ///
    /// Returns the error of the stream if it fails meanwhile.
    pub(super) async fn accept_response(
        &self,
        head: &ResponseHead,
        frames: &mut FrameReceiver,
        paced_by: Option<&Context>,
    ) -> Result<(), RpcError> {
        let (Flow::Waiting(bytes), Some(call)) = (head.fields.flow, paced_by) else { return Ok(()) };
        tokio::select! {
            biased;
            () = call.accept_response(bytes as usize) => {}
            error = frames.failed() => return Err(error),
        }
        self.grants.send(Grant::new(frames.position().0, u64::MAX));
        Ok(())
    }

    /// Returns the rules for the requests of a streaming call. `send_buffer_bytes` is the size of the carrier's buffer.
    pub(super) fn of_requests(&self, call: &StreamingCall, send_buffer_bytes: usize) -> RequestCredit<'_> {
        match self.server.limits_requests() {
            false => RequestCredit::Reports(&self.grants),
            // A director leaves the requests in its server, which counts them.
            true if call.forwarded_requests.is_some() => RequestCredit::Limits(&self.grants, 0),
            true => RequestCredit::Limits(&self.grants, send_buffer_bytes),
        }
    }

    /// Opens the window for the responses on a stream, and returns the field that announces it. If the peer is a
    /// client, the window counts towards its `share`.
    pub(super) fn of_responses(&self, stream: u64, share: Option<&Arc<dyn ClientMemory>>) -> (CreditReceiver, Flow) {
        let memory = self.pool.window(share.map(|share| Arc::clone(share).reserve_window()));
        let mut receiver = CreditReceiver::new(&self.grants, (stream, 0), memory, self.windows, self.path.min_rtt());
        receiver.open();
        if receiver.window() < self.windows.stream as usize && !self.pool.is_plentiful() {
            receiver.ask_for_credit();
        }
        let flow = Flow::Credit(u32::try_from(receiver.window()).unwrap_or(u32::MAX));
        (receiver, flow)
    }
}
