//! Finds the worker that still has the slot of a resumed stream.

use std::time::Duration;

use futures::{StreamExt, future::ready, stream::FuturesUnordered};
use rpcnet::__internal::{
    channel::{AnyCall, StreamingCall},
    timing::timeout,
};

use super::{
    owner::OwnedKey,
    route::ClusterRoute,
    worker_group::{Group, Picked},
};
use crate::balance::TriedWorkers;

/// How long a stream waits for the answers of slow workers before it also accepts another slot.
const ANSWERS_AWAITED_FOR: Duration = Duration::from_millis(250);

/// The search for the slot of a stream that has a ticket.
pub(super) struct SlotSearch<'a> {
    group: &'a Group,
    key: Option<OwnedKey>,
    call: &'a StreamingCall,
    failed: TriedWorkers,
}

impl<'a> SlotSearch<'a> {
    /// Returns `None` if the call has no ticket.
    pub(super) fn of(route: &ClusterRoute<'a>) -> Option<Self> {
        let AnyCall::Streaming(call) = route.call else { return None };
        call.ticket()?;
        Some(Self { group: route.group, key: route.channel.owned_key(), call, failed: *route.state.failed() })
    }

    pub(super) async fn ask_briefly(&self) -> Option<Picked> {
        timeout(ANSWERS_AWAITED_FOR, self.ask()).await.ok()?
    }

    /// Asks again whenever the workers change, since the stream's worker may be reconnecting.
    pub(super) async fn ask_until_found(&self) -> Picked {
        let mut changes = self.group.changes();
        loop {
            tokio::select! {
                Some(picked) = self.ask() => return picked,
                _ = changes.changed() => {}
            }
        }
    }

    /// Asks all workers, because a director may have moved the stream without its caller's knowledge.
    async fn ask(&self) -> Option<Picked> {
        let call = self.call;
        let ask = |member: Picked| async move { member.connection.has_slot_of(call).await.then_some(member) };
        // A director with slots of its own still has the slot of a stream that leaves it for lack of workers.
        let can_serve = |it: &&Picked| !it.lacks_workers(call.method_id()) && !self.failed.contains(&it.worker);
        let candidates = match self.key {
            Some(key) => self.group.snapshot().connected_owner(key).cloned().into_iter().collect(),
            None => self.group.snapshot().members().to_vec(),
        };
        let answers: FuturesUnordered<_> = candidates.iter().filter(can_serve).cloned().map(ask).collect();
        drop(candidates);
        answers.filter_map(ready).next().await
    }
}
