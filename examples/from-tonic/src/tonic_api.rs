//! The code that tonic and prost generate. It does not use rpcnet.

#![allow(unreachable_pub, unused_qualifications, clippy::pedantic, reason = "tonic generates it")]

include!(concat!(env!("OUT_DIR"), "/example.Echo.rs"));

#[derive(Clone, PartialEq, prost::Message)]
pub struct Message {
    #[prost(string, tag = "1")]
    pub text: String,
    #[prost(message, optional, tag = "2")]
    pub echoed_at: Option<prost_types::Timestamp>,
}
