//! The pools of a connection's server, and the frames about them on the control stream.

use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Weak},
};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{CallQueue, Line, borrowed::Borrowed};
use crate::{
    RpcError,
    carrier::SendStream,
    config::QueueLimits,
    proto::{AnnouncedPool, FrameKind, ProtocolError, Transfer},
    session::calling::Connection,
    sys::Latch,
};

/// The pools in which a connection borrows slots.
pub(in crate::session::calling) struct Pools {
    pools: Vec<Arc<Borrowed>>,
    pub(super) methods: BTreeMap<u64, PooledMethod>,
    /// The queue of a client that has only this connection.
    pub(super) queue: CallQueue,
    demand_due: Arc<Notify>,
}

pub(super) struct PooledMethod {
    pub(super) pool: Arc<Borrowed>,
    /// The calls in [`Pools::queue`].
    pub(super) line: Mutex<Weak<Line<Arc<Connection>>>>,
}

impl Pools {
    /// Reads the payload of the frame that announces the pools.
    pub(in crate::session::calling) fn read(payload: &[u8], limits: QueueLimits) -> Result<Self, ProtocolError> {
        let demand_due = Arc::default();
        let mut pools = Vec::new();
        let mut methods = BTreeMap::new();
        for announced in AnnouncedPool::read_all(payload)? {
            let pool = Arc::new(Borrowed::new(&announced, Arc::clone(&demand_due)));
            for id in announced.methods {
                methods.insert(id, PooledMethod { pool: Arc::clone(&pool), line: Mutex::default() });
            }
            pools.push(pool);
        }
        Ok(Self { pools, methods, queue: CallQueue::new(limits), demand_due })
    }

    pub(in crate::session::calling) fn on_offer(&self, payload: &[u8]) -> Result<(), ProtocolError> {
        let offer = Transfer::read(FrameKind::Offer, payload)?;
        let pool = self.pools.get(usize::from(offer.pool)).ok_or(ProtocolError::UnknownPool { pool: offer.pool })?;
        pool.on_offer(&offer);
        Ok(())
    }

    /// Sends demands until `dropped` is closed, and then ends the stream. Returns only if the stream fails.
    pub(in crate::session::calling) async fn send_demands(
        self: Arc<Self>,
        mut control: SendStream,
        dropped: Arc<Latch>,
    ) -> Result<(), RpcError> {
        loop {
            tokio::select! {
                () = self.demand_due.notified() => {}
                () = dropped.wait() => break,
            }
            let mut out = BytesMut::new();
            for (pool, number) in self.pools.iter().zip(0..=u8::MAX) {
                if let Some(demand) = pool.take_demand(number) {
                    demand.put(FrameKind::Demand, &mut out);
                }
            }
            if !out.is_empty() {
                control.send(out.freeze()).await?;
            }
        }
        control.finish()?;
        pending().await
    }
}
