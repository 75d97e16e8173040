//! Sends a resumed stream past the queue, to the worker that still has its slot.

use std::time::Duration;

use futures::{StreamExt, future::ready, stream::FuturesUnordered};
use rpcnet::{
    __internal::{
        channel::{RequestSink, ResponseReceiver, StreamingCall, Verdict},
        timing::timeout_at,
    },
    RpcError,
};
use tokio::time::Instant;

use super::{
    channel::ClusterChannel,
    owner::OwnedKey,
    streaming::StreamTracker,
    worker_group::{Group, Picked},
};

/// How long a stream waits for the answers of slow workers before it also accepts another slot.
const ANSWERS_AWAITED_FOR: Duration = Duration::from_millis(250);

impl ClusterChannel {
    /// Starts a stream that has a ticket.
    pub(super) async fn dispatch_resumption(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        let group = self.group()?;
        let sought = call.clone();
        let key = self.owned_key();
        let picked = match timeout_at(Instant::now() + ANSWERS_AWAITED_FOR, find_slot(group, key, &sought)).await {
            Ok(Some(picked)) => picked,
            Ok(None) | Err(_) => tokio::select! {
                biased;
                started = self.dispatch_stream(call, first) => return started,
                picked = wait_for_slot(group, key, &sought) => picked,
            },
        };
        let tracker = StreamTracker::new(self, group, &picked, call);
        match picked.connection.start_in_own_slot(call, first).await {
            Ok((sink, receiver)) => {
                call.record_attempt(picked.worker.key());
                Ok((sink, receiver.with_observer(Box::new(tracker))))
            }
            Err(error) => {
                tracker.withdraw();
                match Verdict::of(&error, false) {
                    Verdict::Resend => self.dispatch_stream(call, first).await,
                    Verdict::Retry | Verdict::Fail => Err(picked.explain(error, call.timeline())),
                }
            }
        }
    }
}

/// Asks all workers, because a director may have moved the stream without its caller's knowledge.
async fn find_slot(group: &Group, key: Option<OwnedKey>, call: &StreamingCall) -> Option<Picked> {
    let ask = |member: Picked| async move { member.connection.has_slot_of(call).await.then_some(member) };
    // A director with slots of its own still has the slot of a stream that leaves it for lack of workers.
    let can_serve =
        |member: &&Picked| !member.lacks_workers(call.method_id()) && !call.failed_at().contains(&member.worker.key());
    let candidates = match key {
        Some(key) => group.snapshot().connected_owner(key).cloned().into_iter().collect(),
        None => group.snapshot().members().to_vec(),
    };
    let answers: FuturesUnordered<_> = candidates.iter().filter(can_serve).cloned().map(ask).collect();
    drop(candidates);
    answers.filter_map(ready).next().await
}

/// Asks again whenever the workers change, since the stream's worker may be reconnecting.
async fn wait_for_slot(group: &Group, key: Option<OwnedKey>, call: &StreamingCall) -> Picked {
    let mut changes = group.changes();
    loop {
        tokio::select! {
            Some(picked) = find_slot(group, key, call) => return picked,
            _ = changes.changed() => {}
        }
    }
}
