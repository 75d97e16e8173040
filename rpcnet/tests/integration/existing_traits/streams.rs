//! Boxed streams, and streams through a client's implementation of the trait.

use std::pin::Pin;

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use futures::{TryStreamExt, stream::BoxStream};
use rpcnet::{RpcError, prelude::*, stream};

use super::{StoreError, StoreResult, wrong_server};

type Numbers<'a> = BoxStream<'a, Result<u8>>;

#[rpcnet::service(blocking)]
#[async_trait]
trait Feed: Sync {
    async fn bytes(&self, text: &str) -> Result<BoxStream<'static, Result<u8>>> {
        anyhow::ensure!(!text.is_empty(), "empty");
        Ok(stream::iter(Vec::from(text)).map(|byte| if byte == b'!' { Err(anyhow!("loud")) } else { Ok(byte) }).boxed())
    }

    async fn pinned(&self) -> Pin<Box<dyn Stream<Item = StoreResult<u8>> + Send + Sync>> {
        Box::pin(stream::iter([Ok(1), Err(StoreError::Missing("more".into()))]))
    }

    async fn boxed(&self) -> Result<Box<dyn Stream<Item = Result<u8, StoreError>> + Send + Unpin>, StoreError> {
        Ok(Box::new(stream::iter([Ok(2)])))
    }

    #[rpc(stream)]
    async fn aliased<'a>(&'a self) -> Result<Numbers<'a>> {
        self.bytes("c").await
    }
}

impl Feed for () {}

#[tokio::test]
async fn boxed_streams_deliver_their_items_and_errors() -> Result<()> {
    let remote: &dyn Feed = &FeedClient::new(InProcess::new(FeedServer::forward(InProcess::new(FeedServer::new(())))));
    assert!(remote.bytes("").await.is_err());
    assert!(matches!(remote.bytes("a!b").await?.collect::<Vec<_>>().await[..], [Ok(b'a'), Err(_)]));
    assert!(matches!(remote.pinned().await.collect::<Vec<_>>().await[..], [Ok(1), Err(StoreError::Missing(_))]));
    assert_eq!(remote.boxed().await?.try_collect::<Vec<_>>().await?, [2]);
    assert_eq!(remote.aliased().await?.try_collect::<Vec<_>>().await?, b"c");
    Ok(())
}

#[tokio::test]
async fn failed_start_is_the_only_item_of_a_stream_without_a_result() {
    let remote: &dyn Feed = &FeedClient::new(wrong_server());
    assert!(matches!(remote.pinned().await.collect::<Vec<_>>().await[..], [Err(StoreError::Call(_))]));
    assert!(remote.bytes("a").await.is_err_and(|error| error.is::<RpcError>()));
}

#[rpcnet::service(implement)]
trait Doubler {
    async fn double(&self, numbers: Streaming<u8>) -> Result<impl Stream<Item = Result<u8>>> {
        Ok(numbers.map(|number| Ok(2 * number?)))
    }
}

impl Doubler for () {}

#[tokio::test]
async fn client_with_the_option_can_be_the_handler_of_a_bidirectional_call() -> Result<()> {
    let inner = DoublerClient::new(InProcess::new(DoublerServer::new(())));
    let client = DoublerClient::new(InProcess::new(DoublerServer::new(inner)));
    assert_eq!(client.double(stream::iter([1, 2])).await?.try_collect::<Vec<_>>().await?, [2, 4]);
    Ok(())
}
