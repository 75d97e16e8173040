//! The service, and the readers of both ends.

use std::{
    collections::HashMap,
    pin::pin,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use rpcnet::{prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{Semaphore, watch},
    time::sleep,
};

use super::plan::{Burst, Reader};

#[rpcnet::service]
pub(super) trait Store {
    async fn put(&self, call: Call, item: Bytes) -> Result<(), String>;
    async fn get(&self, call: Call) -> Result<Bytes, String>;
    async fn exchange(&self, call: Call, item: Bytes) -> Result<Bytes, String>;
    async fn download(&self, call: Call) -> Result<impl Stream<Item = Result<Bytes, String>>, String>;
    async fn upload(&self, call: Call, items: Streaming<Bytes>) -> Result<(), String>;
    async fn chat(&self, items: Streaming<Bytes>) -> Result<impl Stream<Item = Result<Bytes, String>>, String>;
}

/// One call of a burst.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Call {
    pub(super) burst: Burst,
    pub(super) group: Group,
    /// The number of calls in the group that are read earlier, if they are read in an order.
    pub(super) turn: usize,
}

/// The indexes of a burst and of a client.
type Group = (usize, usize);

impl Call {
    /// Returns the data of an item, which differs from that of its neighbours and of other calls.
    pub(super) fn item(&self, index: usize) -> Bytes {
        static DATA: LazyLock<Bytes> =
            LazyLock::new(|| (0..5_u32 << 20).map(|at| (at.wrapping_mul(0x9e37_79b9) >> 24) as u8).collect());
        let start = (index + 251 * self.turn + 65_521 * self.group.1) % (1 << 20);
        DATA.slice(start..start + self.burst.item_bytes)
    }

    /// Waits until the handler may respond.
    async fn broadcast(self) {
        if !self.burst.broadcast.is_zero() {
            until(self.burst.broadcast).await;
        }
    }

    pub(super) fn items(self) -> impl Stream<Item = Bytes> {
        let idle = stream::iter(Some(self.burst.idle).filter(|idle| !idle.is_zero())).then(sleep);
        stream::iter(0..self.burst.items).map(move |index| self.item(index)).chain(idle.filter_map(async |()| None))
    }
}

/// The state that the readers of one process share.
#[derive(Clone, Default)]
pub(super) struct Readers {
    /// The pool of each burst.
    pools: Arc<Mutex<HashMap<usize, Arc<Semaphore>>>>,
    /// The number of calls that were read, for each group.
    turns: Arc<Mutex<HashMap<Group, watch::Sender<usize>>>>,
    /// The server to which requests are copied.
    pub(super) replica: Arc<OnceLock<StoreClient>>,
}

impl Readers {
    /// Reads and checks the items of a call, at the pace of its reader.
    pub(super) async fn read<E: ToString>(
        &self,
        call: Call,
        items: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<(), String> {
        let pool = Arc::clone(self.pools.lock().entry(call.group.0).or_insert_with(|| Semaphore::new(POOL).into()));
        let turns = self.turns.lock().entry(call.group).or_default().clone();
        let mut permit = None;
        match call.burst.reader {
            Reader::Pool(work) => {
                permit = pool.acquire().await.ok();
                sleep(work).await;
            }
            Reader::InOrder | Reader::InReverseOrder => {
                drop(turns.subscribe().wait_for(|turn| *turn >= call.turn).await)
            }
            _ => {}
        }
        let result = check(call, items).await;
        drop(permit);
        turns.send_modify(|turn| *turn += 1);
        result
    }

    async fn read_one(&self, call: Call, item: Bytes) -> Result<(), String> {
        self.read(call, stream::iter([Ok::<_, String>(item)])).await
    }
}

async fn check<E: ToString>(call: Call, items: impl Stream<Item = Result<Bytes, E>>) -> Result<(), String> {
    let mut items = pin!(items);
    for index in 0..=call.burst.items {
        match call.burst.reader {
            Reader::Slow(pause) if index > 0 => sleep(pause).await,
            Reader::Paused(at, pause) if index == at => sleep(pause).await,
            _ => {}
        }
        let item = items.next().await.transpose().map_err(|error| error.to_string())?;
        if item != (index < call.burst.items).then(|| call.item(index)) {
            return Err("an item is wrong or missing".into());
        }
    }
    Ok(())
}

/// Waits until the heavy clients have run for `time`.
pub(super) async fn until(time: Duration) {
    if let Some(left) = (QUIET + time).checked_sub(turmoil::elapsed()) {
        sleep(left).await;
    }
}

impl Store for Readers {
    async fn put(&self, call: Call, item: Bytes) -> Result<(), String> {
        let Some(copies) = call.burst.copies.checked_sub(1) else { return self.read_one(call, item).await };
        let copy = Call { burst: Burst { copies, ..call.burst }, ..call };
        self.replica.get().ok_or("no replica")?.put(copy, item).await.map_err(|error| error.to_string())
    }

    async fn get(&self, call: Call) -> Result<Bytes, String> {
        call.broadcast().await;
        Ok(call.item(0))
    }

    async fn exchange(&self, call: Call, item: Bytes) -> Result<Bytes, String> {
        self.read_one(call, item.clone()).await?;
        Ok(item)
    }

    async fn download(&self, call: Call) -> Result<impl Stream<Item = Result<Bytes, String>>, String> {
        Ok(stream::once(call.broadcast()).flat_map(move |()| call.items()).map(Ok))
    }

    async fn upload(&self, call: Call, items: Streaming<Bytes>) -> Result<(), String> {
        self.read(call, items).await
    }

    async fn chat(&self, items: Streaming<Bytes>) -> Result<impl Stream<Item = Result<Bytes, String>>, String> {
        Ok(items.map(|item| item.map_err(|error| error.to_string())))
    }
}

/// The time for which the light client is alone.
pub(super) const QUIET: Duration = Duration::from_secs(3);

/// The permits of a pool.
const POOL: usize = 4;
