//! The arguments of a public service may have private types, and all its types may have common names such as `Request`
//! and `Status`. rustc refuses private types in the results of a public trait's async methods.
#![deny(warnings)]
#![allow(private_interfaces, private_bounds)]

use rpcnet::prelude::{Stream, Streaming};

mod api {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub struct Request<T>(pub(super) T);
}

use api::Request;

#[derive(serde::Serialize, serde::Deserialize)]
struct Context;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Status;

type Answer<T> = Result<T, Status>;

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, context: Context, request: Request<String>) -> Result<String, Status>;
    async fn repeat(&self, request: Request<Context>) -> Answer<Request<Status>>;
    async fn list(&self) -> Answer<impl Stream<Item = Answer<Status>>>;
    async fn join(&self, requests: Streaming<Context>) -> Result<impl Stream<Item = Result<u8, Status>>, Status>;
}
