//! Tells a stream of responses that its worker no longer owns its key.

use std::{future::pending, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use rpcnet::{
    __internal::{
        channel::{Fate, StreamKey, StreamingCall},
        connection::ConnectionHealth,
        timing::timeout,
    },
    ErrorKind, Executed, RpcError,
};

use super::{
    channel::ClusterChannel,
    owner::OwnedKey,
    worker_group::{Group, Member, Snapshot},
};
use crate::{NodeId, balance::Worker};

/// How long a stream that cannot move, and has no deadline, continues after its key has moved. A short download thus
/// completes, and a subscription that would miss its messages ends.
const GRACE: Duration = Duration::from_secs(30);

/// A stream that was sent to the owner of a key.
pub(super) struct KeyedStream {
    group: Arc<Group>,
    key: OwnedKey,
    worker: Worker,
    health: Arc<ConnectionHealth>,
    call: StreamingCall,
}

impl KeyedStream {
    /// Returns `None` if the channel has no key.
    pub(super) fn of(channel: &ClusterChannel, member: &Member, call: &StreamingCall) -> Option<Self> {
        let key = channel.owned_key()?;
        let (worker, health) = (member.worker.clone(), Arc::clone(member.connection.health()));
        Some(Self { group: Arc::clone(channel.group().ok()?), key, worker, health, call: call.clone() })
    }

    fn new_owner(&self, snapshot: &Snapshot) -> Option<NodeId> {
        snapshot.owner(self.key).map(Worker::id).filter(|owner| *owner != self.worker.id()).cloned()
    }

    /// Returns the new owner, unless the stream's worker drains, and so completes its calls.
    fn rival(&self, snapshot: &Snapshot) -> Option<NodeId> {
        let mut listed = snapshot.listed().iter().map(|listed| listed.worker.info());
        let is_draining = listed.any(|worker| worker.id == *self.worker.id() && worker.draining);
        self.new_owner(snapshot).filter(|_| !is_draining)
    }

    async fn wait_for(&self, owner: fn(&Self, &Snapshot) -> Option<NodeId>) {
        // This cannot fail, because `self` keeps the sender.
        let _ = self.group.changes().wait_for(|_| owner(self, &self.group.snapshot()).is_some()).await;
    }
}

impl StreamKey for KeyedStream {
    fn until_moved(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            self.wait_for(Self::new_owner).await;
            // A later crash of this worker is not the stream's fault.
            if self.health.fate() == Fate::Open {
                self.call.visits().remove(self.worker.key());
            }
        })
    }

    fn until_stranded(self: Arc<Self>) -> BoxFuture<'static, RpcError> {
        Box::pin(async move {
            loop {
                self.wait_for(Self::rival).await;
                let _ = timeout(GRACE, pending::<()>()).await;
                if let Some(owner) = self.rival(&self.group.snapshot()) {
                    let message = format!(
                        "stream ended: its key has a new owner, {owner}; call again to follow it, or give a long \
                         download a timeout"
                    );
                    return RpcError::of_channel(ErrorKind::Connection, Executed::Yes, message);
                }
            }
        })
    }
}
