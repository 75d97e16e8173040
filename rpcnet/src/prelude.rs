//! The items that most programs need: `use rpcnet::prelude::*;`.

pub use futures::{Stream, StreamExt};

pub use crate::{
    CallError, Client, ClientConfig, Context, ErrorKind, Executed, ResponseStream, RpcError, Streaming, service,
};
#[cfg(not(browser))]
pub use crate::{InProcess, Server, ServerConfig};
