//! The state machine: the values in memory, and their latest snapshot on the disk.

use std::{collections::BTreeMap, fmt, io, sync::Arc};

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use openraft::{
    EntryPayload, RaftSnapshotBuilder, Snapshot, StoredMembership,
    storage::{EntryResponder, RaftStateMachine},
    type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf},
};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};

use crate::{
    Types,
    api::Version,
    disk::{Disk, blocking},
};

const SNAPSHOT: &str = "snapshot";

/// The command of a log entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Put {
    pub key: String,
    pub value: Bytes,
}

impl fmt::Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "put {:?}", self.key)
    }
}

#[derive(Clone, Default)]
pub(crate) struct State {
    /// The last applied entry, and the members at that time.
    meta: SnapshotMetaOf<Types>,
    pub(crate) values: BTreeMap<String, Version>,
}

#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) state: watch::Sender<State>,
    /// A copy of the snapshot on the disk.
    snapshot: Arc<Mutex<Option<SnapshotOf<Types, Bytes>>>>,
    disk: Disk,
}

impl StateMachine {
    /// Restores the latest snapshot. openraft then applies the entries after it.
    pub(crate) async fn open(disk: Disk) -> io::Result<Self> {
        let stored: Option<(SnapshotMetaOf<Types>, Bytes)> = disk.get(SNAPSHOT).await?;
        let snapshot = stored.map(|(meta, snapshot)| Snapshot { meta, snapshot });
        let state = match &snapshot {
            Some(snapshot) => decode(snapshot.clone()).await?,
            None => State::default(),
        };
        Ok(Self { state: watch::Sender::new(state), snapshot: Arc::new(Mutex::new(snapshot)), disk })
    }

    /// Stores a snapshot, unless a newer one has arrived while it was built.
    async fn save(&self, snapshot: SnapshotOf<Types, Bytes>) -> io::Result<()> {
        let mut current = self.snapshot.lock().await;
        if current.as_ref().is_none_or(|current| current.meta.last_log_id < snapshot.meta.last_log_id) {
            self.disk.put(SNAPSHOT, (snapshot.meta.clone(), snapshot.snapshot.clone())).await?;
            *current = Some(snapshot);
        }
        Ok(())
    }
}

async fn decode(Snapshot { meta, snapshot }: SnapshotOf<Types, Bytes>) -> io::Result<State> {
    blocking(move || Ok(State { meta, values: rmp_serde::from_slice(&snapshot)? })).await
}

impl RaftSnapshotBuilder<Types> for StateMachine {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Bytes>> {
        let State { meta, values } = self.state.borrow().clone();
        let data = blocking(move || Ok(rmp_serde::to_vec_named(&values)?)).await?;
        let snapshot = Snapshot { meta, snapshot: Bytes::from(data) };
        self.save(snapshot.clone()).await?;
        Ok(snapshot)
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.state.borrow().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let index = entry.log_id.index;
            self.state.send_modify(|state| {
                state.meta.last_log_id = Some(entry.log_id.clone());
                match entry.payload {
                    EntryPayload::Blank => {}
                    EntryPayload::Normal(Put { key, value }) => {
                        state.values.insert(key, Version { index, value });
                    }
                    EntryPayload::Membership(members) => {
                        state.meta.last_membership = StoredMembership::new(Some(entry.log_id), members);
                    }
                }
            });
            if let Some(responder) = responder {
                responder.send(index);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, data: Bytes) -> io::Result<()> {
        let snapshot = Snapshot { meta: meta.clone(), snapshot: data };
        let state = decode(snapshot.clone()).await?;
        self.save(snapshot).await?;
        self.state.send_replace(state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Bytes>>> {
        Ok(self.snapshot.lock().await.clone())
    }
}
