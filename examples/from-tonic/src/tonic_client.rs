//! The existing tonic client, which knows nothing of rpcnet.

use bytes::Bytes;

#[allow(unreachable_pub, reason = "tonic generates public items")]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/example.Echo.rs"));
}

pub(crate) use generated::echo_client::EchoClient;

/// The message of `echo.proto`.
#[derive(Clone, prost::Message)]
#[allow(unreachable_pub, reason = "tonic's public items name it")]
pub struct Message {
    #[prost(bytes = "bytes", tag = "1")]
    pub data: Bytes,
}
