//! The lint levels of a trait or a method also apply to the code that is generated from it.
#![deny(warnings, deprecated, non_snake_case)]

use rpcnet::prelude::{Stream, Streaming};

#[deprecated]
pub type OldKey = u64;

#[rpcnet::service(blocking)]
#[allow(non_snake_case, deprecated)]
pub trait Allowed {
    async fn getValue(&self, keyName: OldKey) -> OldKey;
    async fn putValues(&self, allKeys: Streaming<OldKey>);
    #[rpc(resume = fromKey)]
    async fn watchValues(&self, fromKey: OldKey) -> Result<impl Stream<Item = OldKey>, OldKey>;
}

#[rpcnet::service]
#[cfg_attr(true, expect(deprecated))]
pub trait Expected {
    async fn get(&self, key: OldKey) -> OldKey;
}

#[rpcnet::service]
pub trait Inner {
    #![allow(deprecated)]

    async fn get(&self, key: OldKey) -> OldKey;
}

#[rpcnet::service(blocking)]
pub trait OfMethod {
    #[expect(deprecated)]
    #[rpc(resume = from)]
    async fn watch(&self, from: OldKey) -> impl Stream<Item = OldKey>;
}

#[rpcnet::service(blocking)]
#[cfg_attr(true, deprecated)]
pub trait Conditional {
    async fn get(&self) -> u8;
}
