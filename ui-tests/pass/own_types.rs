//! The types in a public service may be private, and may have common names such as `Request` and `Status`.
#![deny(warnings)]
#![allow(private_interfaces, private_bounds)]

use rpcnet::prelude::{Stream, Streaming};

mod api {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct Request<T>(pub(super) T);
}

use api::Request;

#[derive(serde::Serialize, serde::Deserialize)]
struct Context;

#[derive(serde::Serialize, serde::Deserialize)]
struct Status;

type Answer<T> = Result<T, Status>;

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, context: Context, request: Request<String>) -> Result<String, Status>;
    async fn repeat(&self, request: Request<Context>) -> Answer<Request<Context>>;
    async fn list(&self) -> Answer<impl Stream<Item = Answer<Context>>>;
    async fn join(&self, requests: Streaming<Context>) -> Result<impl Stream<Item = Result<u8, Status>>, Status>;
}
