//! Streams of many small items, for the benchmark of the clients.

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use rpcnet::Streaming;

#[rpcnet::service]
pub(crate) trait Items {
    /// Returns `value` `count` times.
    async fn repeat(&self, value: Bytes, count: u32) -> impl Stream<Item = Bytes>;
    /// Returns the total size of the values.
    async fn total(&self, values: Streaming<Bytes>) -> Result<u64, String>;
}

impl Items for () {
    async fn repeat(&self, value: Bytes, count: u32) -> impl Stream<Item = Bytes> {
        stream::repeat(value).take(count as usize)
    }

    async fn total(&self, mut values: Streaming<Bytes>) -> Result<u64, String> {
        let mut total = 0;
        while let Some(value) = values.next().await {
            total += value.map_err(|error| error.to_string())?.len() as u64;
        }
        Ok(total)
    }
}
