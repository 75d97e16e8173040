//! Structs whose `impl` blocks become services.
#![expect(unreachable_pub, reason = "`pub` selects the methods")]

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use futures::{Stream, StreamExt, stream};
use rpcnet::{Executed, InProcess};

use super::{StoreError, StoreResult, wrong_server};

#[derive(Default)]
struct Accounts(Mutex<HashMap<String, u64>>);

#[rpcnet::service]
impl Accounts {
    #[tracing::instrument(skip(self))]
    pub async fn deposit(&self, name: impl Into<String> + std::fmt::Debug, mut cents: u64) -> StoreResult<u64> {
        let name = name.into();
        cents += self.read(&name).unwrap_or(0);
        self.0.lock().expect("no panic").insert(name, cents);
        Ok(cents)
    }

    #[rpc(idempotent)]
    pub async fn balance(&self, name: &str) -> StoreResult<u64> {
        self.private().await;
        self.read(name).ok_or_else(|| StoreError::Missing(name.into()))
    }

    pub async fn names(&self) -> StoreResult<impl Stream<Item = StoreResult<String>>> {
        let names = Vec::from_iter(self.0.lock().expect("no panic").keys().cloned());
        Ok(stream::iter(names).map(Ok))
    }

    #[rpc(skip)]
    pub async fn clear(&self) {
        self.0.lock().expect("no panic").clear();
    }

    pub(crate) async fn private(&self) {}

    fn read(&self, name: &str) -> Option<u64> {
        self.0.lock().expect("no panic").get(name).copied()
    }
}

#[tokio::test]
async fn client_takes_the_place_of_the_struct() {
    let client = AccountsClient::new(InProcess::new(AccountsServer::new(Accounts::default())));
    let both: [Arc<dyn AccountsApi>; 2] = [Arc::new(Accounts::default()), Arc::new(client)];
    for accounts in both {
        assert_eq!(accounts.deposit("Ada".into(), 2).await.expect("a response"), 2);
        assert_eq!(accounts.deposit("Ada".into(), 3).await.expect("a response"), 5);
        assert!(matches!(accounts.balance("Bo").await, Err(StoreError::Missing(name)) if name == "Bo"));
        let names: Vec<_> = accounts.names().await.expect("a stream").map(Result::unwrap).collect().await;
        assert_eq!(names, ["Ada"]);
    }
}

#[tokio::test]
async fn only_public_async_methods_are_served() {
    let names = Vec::from_iter(AccountsMethods::SERVICE.methods().iter().map(rpcnet::services::Method::full_name));
    assert_eq!(names, ["Accounts.deposit", "Accounts.balance", "Accounts.names"]);
    assert!(AccountsMethods::balance.is_idempotent());

    let accounts = Accounts::default();
    accounts.deposit("Ada", 1).await.expect("a response");
    accounts.clear().await;
    assert_eq!(accounts.read("Ada"), None);
}

#[tokio::test]
async fn failed_call_arrives_in_the_error_of_the_method() {
    let accounts: Arc<dyn AccountsApi> = Arc::new(AccountsClient::new(wrong_server()));
    assert!(matches!(accounts.balance("Ada").await, Err(StoreError::Call(error)) if error.executed() == Executed::No));
}

mod by_hand {
    use super::StoreResult;

    #[rpcnet::service]
    pub(super) trait Accounts {
        async fn balance(&self, name: String) -> StoreResult<u64> {
            Ok(7)
        }
    }

    impl Accounts for () {}
}

#[tokio::test]
async fn move_to_a_written_trait_breaks_no_client() {
    let client = AccountsClient::new(InProcess::new(by_hand::AccountsServer::new(())));
    assert_eq!(client.balance("Ada").await.expect("a response"), 7);
}
