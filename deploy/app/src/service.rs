//! The service that workers provide. Directors forward calls to it.

use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use tokio::time::sleep;

/// An example service for a shop.
#[rpcnet::service]
pub(crate) trait Shop {
    /// Returns the price of an item in cents.
    #[rpc(idempotent, timeout = "10s")]
    async fn price(&self, item: u64) -> u64;

    /// Orders an item, and returns its price in cents. Calls must not be retried. Only clients with a certificate for
    /// `node.internal`, such as the nodes, may call this method.
    #[rpc(timeout = "10s", allow = "node.internal")]
    async fn order(&self, item: u64) -> u64;

    /// Returns the numbers of the items on offer, one after the other. The stream continues if its server stops.
    #[rpc(resume = from)]
    async fn offers(&self, from: u64) -> impl Stream<Item = u64>;
}

/// The workers' handler, which computes the results.
pub(crate) struct Worker {
    /// The time that a worker spends on each call, which simulates work such as a database query.
    pub(crate) lookup: Duration,
}

impl Shop for Worker {
    async fn price(&self, item: u64) -> u64 {
        sleep(self.lookup).await;
        100 + item % 900
    }

    async fn order(&self, item: u64) -> u64 {
        self.price(item).await
    }

    async fn offers(&self, from: u64) -> impl Stream<Item = u64> {
        stream::iter(from..).then(|item| async move {
            sleep(OFFER_INTERVAL).await;
            item
        })
    }
}

const OFFER_INTERVAL: Duration = Duration::from_millis(100);
