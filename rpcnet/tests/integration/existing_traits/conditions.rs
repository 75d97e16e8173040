//! Methods and options with conditions.
#![expect(unreachable_pub, reason = "`pub` selects the methods")]

use std::sync::Arc;

use async_trait::async_trait;
use rpcnet::{InProcess, channels::Remote};

use super::{StoreError, StoreResult};

#[cfg_attr(test, rpcnet::service)]
#[async_trait]
trait Stock: Send + Sync {
    #[cfg_attr(test, inline, rpc(idempotent))]
    #[cfg_attr(not(test), rpc(rename = "other"))]
    async fn count(&self) -> StoreResult<u8> {
        Ok(0)
    }

    #[cfg_attr(test, cfg_attr(true, rpc(rename = "take")))]
    #[cfg_attr(false, rpc(idempotent))]
    async fn remove(&self) -> StoreResult<()>;
}

struct Shelf;

#[cfg_attr(test, rpcnet::service)]
impl Shelf {
    #[cfg_attr(test, rpc(idempotent))]
    pub async fn count(&self) -> StoreResult<u8> {
        Ok(0)
    }
}

#[tokio::test]
async fn options_apply_if_their_condition_holds() {
    assert_eq!(Shelf.count().await.expect("a response"), 0);
    let facts = |method: rpcnet::services::Method| (method.full_name(), method.is_idempotent());
    assert_eq!(facts(StockMethods::count), ("Stock.count", true));
    assert_eq!(facts(StockMethods::remove), ("Stock.take", false));
    assert_eq!(facts(ShelfMethods::count), ("Shelf.count", true));
}

#[rpcnet::service(error = StoreError)]
#[async_trait]
trait Room: Send + Sync {
    type Error;

    async fn is_full(&self) -> Result<bool, Self::Error> {
        Ok(false)
    }
}

#[rpcnet::service(error = StoreError)]
#[async_trait]
trait Library: Room {
    #[cfg(test)]
    async fn count(&self) -> Result<u32, Self::Error> {
        Ok(7)
    }

    #[cfg(false)]
    async fn absent(&self) -> Result<Absent, Self::Error>;

    #[allow(clippy::unused_async)]
    async fn name(&self) -> Result<String, Self::Error> {
        Ok(String::new())
    }
}

impl Room for () {
    type Error = StoreError;
}

impl Library for () {}

#[tokio::test]
async fn conditional_method_returns_the_error_of_a_supertrait() {
    let library: Arc<dyn Library<Error = StoreError>> = Arc::new(Remote(InProcess::new(LibraryServer::new(()))));
    assert_eq!(library.count().await.expect("a response"), 7);
}
