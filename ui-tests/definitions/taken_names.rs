//! The definition hides names of a glob import, and has a module with the name of the generated import.

use std::cmp::*;

use rpcnet::prelude::*;

fn min(ordering: Ordering) -> u8 {
    ordering.is_eq().into()
}

pub mod rpc {
    pub type Method = String;
}

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Context {
    pub id: u64,
}

pub type Result<T> = std::result::Result<T, String>;

#[rpcnet::service(blocking)]
pub trait Contexts {
    #[rpc(resume = after, cursor = id)]
    async fn watch(&self, after: u64, method: rpc::Method) -> Result<impl Stream<Item = Context>>;
    async fn least(&self) -> u8 {
        min(Ordering::Less)
    }
    #[cfg(false)]
    async fn missing(&self, missing: Missing) -> Missing;
    #[deprecated]
    async fn upload(&self, contexts: Streaming<Context>) -> Context;
}
