//! Finds callers that hold resources without making progress.
//!
//! A caller that is merely slow loses calls only while others need their memory, which `limits/accounts/memory` decides.

use tokio::time::sleep;

use super::Session;
use crate::{
    limits::{Charge, PROGRESS_BYTES_MIN, Resource, STALL_TIMEOUT, TransferredBytes},
    sys::RECHECK_INTERVAL,
};

/// Waits until the caller must be disconnected, and returns the reason.
pub(super) async fn misbehaviour(session: &Session) -> &'static str {
    // On a connection that this end has opened, the unread data includes the responses to its own calls.
    let has_dialed = session.duplex.as_ref().is_some_and(|duplex| duplex.has_dialed);
    tokio::select! {
        reason = stalled(session) => reason,
        reason = too_much_unread(session), if !has_dialed => reason,
    }
}

async fn stalled(Session { share, carrier, .. }: &Session) -> &'static str {
    let interval = STALL_TIMEOUT / STALL_CHECKS;
    let mut spinning = Charge::new(share, Resource::Spinning, 0);
    let path = carrier.path();
    loop {
        let (received, sent) = (path.stream_bytes_received(), path.stream_bytes());
        sleep(interval).await;
        let received = path.stream_bytes_received().wrapping_sub(received);
        let sent = path.stream_bytes().wrapping_sub(sent);
        share.record_traffic(TransferredBytes { received, sent });
        let is_spinning = carrier.take_wasted_time() > interval / 8;
        spinning.set(is_spinning.into());
        if is_spinning && share.usage(Resource::Spinning).peer > SPINNING_MAX {
            // This blocks the peer if it happens repeatedly.
            share.note_excess();
            return "client disconnected: many connections of its address have a blocked network path";
        }
        if carrier.has_old_gap(PROGRESS_BYTES_MIN, STALL_CHECKS) {
            return "client disconnected: stall timeout while sending requests or reading responses";
        }
    }
}

/// Keeps the reservation for unread data up to date. If there is no room for the data twice in a row, discards the
/// requests of streams whose handlers do not read. Returns if this did not help.
async fn too_much_unread(Session { share, carrier, .. }: &Session) -> &'static str {
    let mut refusals = 0;
    while refusals <= 2 {
        tokio::select! {
            // After a refusal, the next update is delayed, because the tasks that read the data may be about to run.
            () = carrier.unread_grown(), if refusals == 0 => {}
            () = sleep(RECHECK_INTERVAL), if refusals > 0 || share.unread.reserved() > 0 => {}
        }
        refusals = if share.reserve_unread() { 0 } else { refusals + 1 };
        if refusals == 2 {
            share.discard_unread();
        }
    }
    share.note_excess();
    "client disconnected: no memory left for its incomplete stream data"
}

/// The maximum number of a peer's connections on which the carrier keeps trying to send without success. So many take
/// little CPU time.
const SPINNING_MAX: usize = 64;

/// The number of checks within the stall timeout.
const STALL_CHECKS: u32 = 4;
