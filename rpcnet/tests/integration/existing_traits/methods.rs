//! Trait objects, wrappers, and the methods that stay local.

use std::sync::Arc;

use async_trait::async_trait;
use rpcnet::{Executed, prelude::*};

use super::{StoreError, StoreResult};

struct Transaction<'a>(&'a mut u8);

#[rpcnet::service]
#[cfg_attr(not(target_family = "wasm"), async_trait)]
#[cfg_attr(target_family = "wasm", async_trait(?Send))]
trait Store: Send + Sync {
    async fn origin(&self) -> StoreResult<String> {
        Ok("default".into())
    }

    #[rpc(on_client)]
    fn kind(&self) -> &'static str {
        "default"
    }

    #[rpc(skip)]
    async fn add<'a>(&self, transaction: Transaction<'a>) -> StoreResult<Transaction<'a>>;

    #[cfg(false)]
    async fn absent(&self, absent: &Absent) -> Absent;
    #[cfg(false)]
    async fn absent_plain(&self) -> u8;
    #[cfg(false)]
    fn absent_local(&self);
    #[cfg(false)]
    fn absent_default(&self) {}
}

struct Table;

#[async_trait]
impl Store for Table {
    async fn origin(&self) -> StoreResult<String> {
        Ok("table".into())
    }

    fn kind(&self) -> &'static str {
        "table"
    }

    async fn add<'a>(&self, transaction: Transaction<'a>) -> StoreResult<Transaction<'a>> {
        *transaction.0 += 1;
        Ok(transaction)
    }
}

#[async_trait]
impl<T: Store + ?Sized> Store for &T {
    async fn add<'a>(&self, transaction: Transaction<'a>) -> StoreResult<Transaction<'a>> {
        T::add(self, transaction).await
    }
}

fn remote() -> Arc<dyn Store> {
    let local: Arc<dyn Store> = Arc::new(Table);
    Arc::new(StoreClient::new(InProcess::new(StoreServer::from_arc(local))))
}

#[tokio::test]
async fn async_default_runs_on_the_server_and_a_synchronous_one_at_the_caller() -> StoreResult<()> {
    assert_eq!((&*remote().origin().await?, remote().kind()), ("table", "default"));
    Ok(())
}

#[tokio::test]
async fn skipped_method_is_unreachable_and_fails_at_the_caller() {
    assert_eq!(
        Vec::from_iter(StoreMethods::SERVICE.methods().iter().map(|method| method.full_name())),
        ["Store.origin"]
    );
    let Err(StoreError::Call(error)) = remote().add(Transaction(&mut 0)).await else { panic!("no failed call") };
    assert_eq!((error.executed(), error.method()), (Executed::No, Some("Store.add")));
}

/// The client does not implement this trait, because `u8` does not convert from `RpcError`.
#[rpcnet::service]
#[async_trait]
trait Counter {
    async fn count(&self) -> Result<u8, u8> {
        Ok(1)
    }
}

impl Counter for () {}

#[tokio::test]
async fn trait_is_served_although_its_client_cannot_implement_it() {
    assert_eq!(CounterClient::new(InProcess::new(CounterServer::new(()))).count().await.ok(), Some(1));
}

#[rpcnet::service]
#[async_trait]
trait Bounded {
    async fn length<'a>(&'a self, text: &'a str) -> StoreResult<usize>
    where
        Self: Send + Sync + 'a,
    {
        Ok(text.len())
    }
}

impl Bounded for () {}

#[tokio::test]
async fn method_with_bounds_on_self_is_remote() -> StoreResult<()> {
    let client = BoundedClient::new(InProcess::new(BoundedServer::new(())));
    let remote: &(dyn Bounded + Send + Sync) = &client;
    assert_eq!(remote.length("abc").await?, 3);
    Ok(())
}

#[rpcnet::service]
trait Released {
    async fn hour(&self) -> StoreResult<u8> {
        Ok(12)
    }
}

impl Released for () {}

impl Released for ReleasedClient<InProcess> {
    async fn hour(&self) -> StoreResult<u8> {
        Ok(Self::hour(self).await.map_or(0, |hour| hour + 1))
    }
}

#[tokio::test]
async fn program_keeps_its_own_implementation_for_a_client() -> StoreResult<()> {
    assert_eq!(Released::hour(&ReleasedClient::new(InProcess::new(ReleasedServer::new(())))).await?, 13);
    Ok(())
}

#[rpcnet::service(implement)]
trait Desugared {
    fn length(&self, text: &str) -> impl Future<Output = StoreResult<usize>> + Send;

    async fn hint(&self, _: &str) -> StoreResult<String> {
        Ok(String::new())
    }
}

impl Desugared for () {
    async fn length(&self, text: &str) -> StoreResult<usize> {
        Ok(text.len())
    }

    async fn hint(&self, text: &str) -> StoreResult<String> {
        Ok(text.into())
    }
}

#[tokio::test]
async fn methods_with_impl_future_or_an_unnamed_argument_are_remote() -> StoreResult<()> {
    let client = DesugaredClient::new(InProcess::new(DesugaredServer::new(())));
    assert_eq!((Desugared::length(&client, "abc").await?, &*Desugared::hint(&client, "d").await?), (3, "d"));
    Ok(())
}
