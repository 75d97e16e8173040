//! Holds a large response back until the director that has made the call has memory for it.

use std::sync::{Arc, Weak};

use tokio::sync::SetOnce;

use super::Session;
use crate::{
    call::Reply,
    carrier::Subscription,
    wire::{Flow, LANE_MESSAGE_BYTES_MAX, ResponseHead},
};

/// The wait between the head of a response and its message.
pub(super) struct Pause {
    granted: Arc<SetOnce<()>>,
    _subscription: Subscription,
}

impl Session {
    /// Returns the head of a response on `stream`, and the pause that must follow it if the call `is_paced`.
    pub(super) fn head_of(
        &self,
        reply: &Reply,
        call_id: u32,
        stream: u64,
        is_paced: bool,
    ) -> (ResponseHead, Option<Pause>) {
        let mut head = reply.head(call_id);
        let bytes = reply.original_bytes();
        if !is_paced || bytes <= LANE_MESSAGE_BYTES_MAX {
            return (head, None);
        }
        let granted = Arc::new(SetOnce::new());
        let sender: Weak<SetOnce<()>> = Arc::downgrade(&granted);
        let Some(subscription) = self.credits.subscribe(stream, sender) else { return (head, None) };
        head.fields.flow = Flow::Waiting(u32::try_from(bytes).unwrap_or(u32::MAX));
        (head, Some(Pause { granted, _subscription: subscription }))
    }
}

impl Pause {
    /// Waits for the grant, or for the end of the connection.
    pub(super) async fn wait(self) {
        self.granted.wait().await;
    }
}
