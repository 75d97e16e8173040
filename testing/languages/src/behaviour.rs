//! Calls that fail, stall and call back.

use std::{collections::BTreeMap, fmt::Display, future::pending, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use rpcnet::{ClassifiedError, ErrorClass, prelude::*, stream};
use rpcnet_cluster::ClusterClient;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::relay::{Fault, Relay};

/// The error of `Behaviour`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) enum Problem {
    /// Has the class "not found".
    Missing { id: u64 },
    /// Has the class "internal".
    Broken(String),
}

impl ClassifiedError for Problem {
    fn class(&self) -> ErrorClass {
        match self {
            Self::Missing { .. } => ErrorClass::NotFound,
            Self::Broken(_) => ErrorClass::Internal,
        }
    }
}

fn broken(reason: impl Display) -> Problem {
    Problem::Broken(reason.to_string())
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Event {
    event_id: u64,
}

/// Calls that fail, stall and call back. A `key` names a counter that starts at 0.
#[rpcnet::service]
pub(crate) trait Behaviour {
    /// Returns its argument.
    async fn echo(&self, data: Bytes) -> Result<Bytes, Problem>;
    /// Fails with `Missing`.
    async fn missing(&self, id: u64) -> Result<(), Problem>;
    /// Streams 0 to `count - 1`, and then fails with `Missing` if `fails` is set.
    async fn items(&self, count: u8, fails: bool) -> Result<impl Stream<Item = Result<u8, Problem>>, Problem>;
    /// Never returns.
    #[rpc(timeout = "200ms")]
    async fn slow(&self) -> Result<(), Problem>;
    /// Returns a counter.
    async fn counter(&self, key: String) -> Result<u32, Problem>;

    /// Closes the connections through the relay.
    async fn cut(&self) -> Result<(), Problem>;
    /// Silences the connections through the relay.
    async fn freeze(&self) -> Result<(), Problem>;
    /// Counts the attempt, and returns the count. The first `losses` attempts close the relay's connections instead.
    async fn lose(&self, key: String, losses: u32) -> Result<u32, Problem>;
    /// Behaves like `lose`, but may be retried.
    #[rpc(idempotent)]
    async fn lose_idempotent(&self, key: String, losses: u32) -> Result<u32, Problem>;
    /// Streams the numbers below `to`. An attempt stalls after `batch` items, unless they are the last ones.
    #[rpc(resume = from)]
    async fn numbers(
        &self,
        to: u64,
        batch: u64,
        from: u64,
    ) -> Result<impl Stream<Item = Result<u64, Problem>>, Problem>;
    /// Behaves like `numbers`, with a cursor.
    #[rpc(resume = after, cursor = event_id)]
    async fn events(
        &self,
        to: u64,
        batch: u64,
        after: Option<u64>,
    ) -> Result<impl Stream<Item = Result<Event, Problem>>, Problem>;

    /// Streams items of 16 KiB without end, and counts them.
    async fn flood(&self, key: String) -> Result<impl Stream<Item = Result<Bytes, Problem>>, Problem>;
    /// Never reads its requests, and never returns.
    async fn ignore(&self, chunks: Streaming<Bytes>) -> Result<(), Problem>;

    /// Calls `Callback.shout` on the caller.
    async fn call_back(&self, text: String) -> Result<String, Problem>;
    /// Waits for a worker that has dialed in and matches `filter`, such as `site=berlin`, and calls `Callback.shout`.
    async fn call_worker(&self, filter: String, text: String) -> Result<String, Problem>;
}

/// The service of clients and workers.
#[rpcnet::service]
pub(crate) trait Callback {
    /// Returns `text` in upper case.
    async fn shout(&self, text: String) -> Result<String, String>;
}

/// Lets reflection describe [`Callback`].
pub(crate) struct Shouter;

impl Callback for Shouter {
    async fn shout(&self, text: String) -> Result<String, String> {
        Ok(text.to_uppercase())
    }
}

#[derive(Clone, Default)]
struct Counters(Arc<Mutex<BTreeMap<String, u32>>>);

impl Counters {
    fn add(&self, key: &str, amount: u32) -> u32 {
        *self.0.lock().entry(key.to_owned()).and_modify(|count| *count += amount).or_insert(amount)
    }
}

pub(crate) struct Faults {
    relay: Relay,
    workers: ClusterClient,
    counters: Counters,
}

impl Faults {
    pub(crate) fn new(relay: Relay, workers: ClusterClient) -> Self {
        Self { relay, workers, counters: Counters::default() }
    }
}

fn stalling(from: u64, to: u64, batch: u64) -> impl Stream<Item = u64> {
    let end = from.saturating_add(batch).min(to);
    stream::iter(from..end).chain(futures::stream::pending().take(usize::from(end < to)))
}

impl Behaviour for Faults {
    async fn echo(&self, data: Bytes) -> Result<Bytes, Problem> {
        Ok(data)
    }

    async fn missing(&self, id: u64) -> Result<(), Problem> {
        Err(Problem::Missing { id })
    }

    async fn items(&self, count: u8, fails: bool) -> Result<impl Stream<Item = Result<u8, Problem>>, Problem> {
        Ok(stream::iter((0..count).map(Ok).chain(fails.then_some(Err(Problem::Missing { id: count.into() })))))
    }

    async fn slow(&self) -> Result<(), Problem> {
        pending().await
    }

    async fn counter(&self, key: String) -> Result<u32, Problem> {
        Ok(self.counters.add(&key, 0))
    }

    async fn cut(&self) -> Result<(), Problem> {
        self.relay.inject(Fault::Cut);
        Ok(())
    }

    async fn freeze(&self) -> Result<(), Problem> {
        self.relay.inject(Fault::Freeze);
        Ok(())
    }

    async fn lose(&self, key: String, losses: u32) -> Result<u32, Problem> {
        let attempts = self.counters.add(&key, 1);
        if attempts > losses {
            return Ok(attempts);
        }
        self.relay.inject(Fault::Cut);
        pending().await
    }

    async fn lose_idempotent(&self, key: String, losses: u32) -> Result<u32, Problem> {
        self.lose(key, losses).await
    }

    async fn numbers(
        &self,
        to: u64,
        batch: u64,
        from: u64,
    ) -> Result<impl Stream<Item = Result<u64, Problem>>, Problem> {
        Ok(stalling(from, to, batch).map(Ok))
    }

    async fn events(
        &self,
        to: u64,
        batch: u64,
        after: Option<u64>,
    ) -> Result<impl Stream<Item = Result<Event, Problem>>, Problem> {
        let from = after.map_or(0, |after| after.saturating_add(1));
        Ok(stalling(from, to, batch).map(|event_id| Ok(Event { event_id })))
    }

    async fn flood(&self, key: String) -> Result<impl Stream<Item = Result<Bytes, Problem>>, Problem> {
        let counters = self.counters.clone();
        Ok(futures::stream::repeat_with(move || {
            counters.add(&key, 1);
            Ok(Bytes::from_static(&[7; 16 << 10]))
        }))
    }

    async fn ignore(&self, _chunks: Streaming<Bytes>) -> Result<(), Problem> {
        pending().await
    }

    async fn call_back(&self, text: String) -> Result<String, Problem> {
        let caller =
            Context::current().and_then(|call| call.caller()).ok_or_else(|| broken("the caller does not serve"))?;
        CallbackClient::new(caller).shout(text).await.map_err(broken)
    }

    async fn call_worker(&self, filter: String, text: String) -> Result<String, Problem> {
        let channel = self.workers.channel(filter.as_str());
        channel.wait_for_workers(1).await.map_err(broken)?;
        CallbackClient::new(channel).shout(text).await.map_err(broken)
    }
}
