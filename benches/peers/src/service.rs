//! An ordinary service: a handler that waits for its backend, and a stream of tokens. All systems run this code.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use redis::aio::MultiplexedConnection;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::systems::Caller;

/// A search for articles.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Query {
    /// Identifies the call.
    #[prost(uint64, tag = "1")]
    pub(crate) customer: u64,
    #[prost(string, tag = "2")]
    text: String,
}

impl Query {
    pub(crate) fn of(customer: u64) -> Self {
        Self { customer, text: "folding garden chair, green".to_owned() }
    }
}

/// The result of a [`Query`].
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Page {
    #[prost(uint64, tag = "1")]
    pub(crate) customer: u64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) articles: Vec<Article>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Article {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    title: String,
    #[prost(double, tag = "3")]
    price: f64,
    #[prost(bool, tag = "4")]
    in_stock: bool,
}

/// The number of articles on a [`Page`].
pub(crate) const ARTICLES: usize = 5;

/// The average time between two tokens.
#[derive(Clone, Copy, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Pace {
    #[prost(uint64, tag = "1")]
    pub(crate) pause_ms: u64,
}

/// A word of a language model's answer.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Token {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(string, tag = "2")]
    text: String,
}

/// Returns an endless stream of tokens. The first one is ready at once.
pub(crate) fn tokens(pace: Pace) -> BoxStream<'static, Token> {
    let next = move |index| async move {
        if index > 0 {
            tokio::time::sleep(pause(pace.pause_ms, index)).await;
        }
        Some((Token { index, text: " word".to_owned() }, index + 1))
    };
    stream::unfold(0, next).boxed()
}

/// Returns the pause with this number. Pauses vary by a quarter around `average_ms`, so callers drift apart.
pub(crate) fn pause(average_ms: u64, number: u64) -> Duration {
    let spread = average_ms / 4;
    Duration::from_millis(average_ms - spread + number.wrapping_mul(7) % (2 * spread + 1))
}

/// The backend that [`find`] waits for.
pub(crate) enum Backend {
    Redis(MultiplexedConnection),
    /// Lets the handler wait without a task or a lock of its own.
    Yield,
    /// The connections to a simulated database. A query keeps its connection even if its call ends.
    Pool(Arc<Semaphore>),
    /// Another server, which answers the query.
    Next(Box<dyn Fn(Query) -> BoxFuture<'static, Result<Page>> + Send + Sync>),
}

impl Backend {
    pub(crate) async fn redis(address: SocketAddr) -> Result<Self> {
        let client = redis::Client::open(format!("redis://{address}"))?;
        Ok(Self::Redis(client.get_multiplexed_async_connection().await.context("connecting to Redis")?))
    }

    pub(crate) fn pool(connections: usize) -> Self {
        Self::Pool(Arc::new(Semaphore::new(connections)))
    }

    pub(crate) fn next(client: impl Caller) -> Self {
        Self::Next(Box::new(move |query| {
            let mut client = client.clone();
            Box::pin(async move { client.find(query).await })
        }))
    }

    /// Makes this the backend of the process. Without one, the handler answers at once.
    pub(crate) fn install(self) -> Result<()> {
        BACKEND.set(self).map_err(|_| anyhow!("a server has only one backend"))
    }
}

/// The average duration of a query in a [`Backend::Pool`].
const QUERY_MS: u64 = 20;

static BACKEND: OnceLock<Backend> = OnceLock::new();

/// Answers a query. Ends the process if the backend fails, since the measurement would be wrong.
pub(crate) async fn find(query: Query) -> Page {
    try_find(query).await.unwrap_or_else(|error| {
        eprintln!("the backend has failed: {error:#}");
        std::process::exit(1)
    })
}

async fn try_find(query: Query) -> Result<Page> {
    match BACKEND.get() {
        None => {}
        Some(Backend::Yield) => tokio::task::yield_now().await,
        Some(Backend::Redis(redis)) => redis::cmd("GET").arg(query.customer).exec_async(&mut redis.clone()).await?,
        Some(Backend::Pool(pool)) => {
            let connection = Arc::clone(pool).acquire_owned().await?;
            let duration = pause(QUERY_MS, query.customer);
            let running = tokio::spawn(async move {
                tokio::time::sleep(duration).await;
                drop(connection);
            });
            running.await?;
        }
        Some(Backend::Next(next)) => return next(query).await,
    }
    let article = |id| Article { id, title: query.text.clone(), price: 19.9, in_stock: true };
    Ok(Page { customer: query.customer, articles: (70_000..).take(ARTICLES).map(article).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_vary_around_their_average() {
        let pauses: Vec<_> = (0..11).map(|number| pause(20, number).as_millis()).collect();
        assert_eq!(pauses.iter().sum::<u128>(), 11 * 20);
        assert_eq!((pauses.iter().min(), pauses.iter().max()), (Some(&15), Some(&25)));
        assert_eq!(pause(0, 3), Duration::ZERO);
    }
}
