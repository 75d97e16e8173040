//! Interfaces for rpcnet-cluster, rpcnet-discovery and rpcnet-cli, which always have the same version as rpcnet. Not
//! part of the public API.

use serde::{Serialize, de::DeserializeOwned};

use crate::{ConfigError, Pem, RpcError, codec, proto::Encoding};

#[cfg(feature = "json")]
pub use crate::channel::JsonPosition;
#[cfg(feature = "json")]
pub use crate::codec::json::NOT_REPRESENTABLE;
#[cfg(feature = "reflection")]
pub use crate::reflection::internal::schema_lock;
pub use crate::{
    backoff::{Backoff, Pause},
    call::{Encode, FailedAttempts, Phase, Raw, Response, StreamingCall, Timeline, UnaryCall, Verdict},
    channel::{
        AdvanceRequest, CallOptions, Channel, DynamicClient, EncodedStream, NextRequest, RequestSink, ResponseReceiver,
        StreamObserver, call_encoded_stream, sealed::Sealed,
    },
    client::{Attempts, Change, Established, HedgePermits, History, Owner, State, StateMachine, keep_connected},
    config::{PemRole, PemText, Places, in_range},
    input_file::{read_bytes, read_text, secret_file_name, text_of},
    limits::RateLimiter,
    log_limit::LogLimit,
    session::calling::{
        CallPermit, CallQueue, Connection, Health, Line, LoadListener, Need, Place, ResponseFuture, Room, StreamPermit,
        Supplier, silent_error,
    },
    sys::{
        Latch,
        any_executor::{timeout, timeout_at},
        sockets::{limit_unacknowledged, limit_unsent, listen_tcp},
    },
    target::split_host_and_port,
};

/// The parts that the gateways for HTTP and gRPC share.
#[cfg(feature = "reflection")]
pub mod gateway {
    pub use crate::gateway::*;
}

/// Returns PEM text. Reads it from its file if `pem` is a path. Does not check that the content matches `role`.
pub fn read_pem(pem: &Pem, role: PemRole) -> Result<PemText, ConfigError> {
    pem.clone().read(role)
}

/// Returns the id of the method with this full name.
pub fn method_id(name: &str) -> u64 {
    crate::call::method_id(name)
}

/// Encodes the message of a raw call.
pub fn encode_message(value: &impl Serialize) -> Result<Vec<u8>, RpcError> {
    let mut message = Vec::new();
    codec::encode(value, &mut message)?;
    Ok(message)
}

/// Appends a value as it is sent in a typed call, with or without rows. For benchmarks.
pub fn encode_value(value: &impl Serialize, has_rows: bool, out: &mut Vec<u8>) -> Result<(), RpcError> {
    codec::encode_as(value, if has_rows { Encoding::Rows } else { Encoding::MessagePack }, out)
}

/// Decodes the response to a raw call.
pub fn decode_message<T: DeserializeOwned>(message: &[u8]) -> Result<T, RpcError> {
    codec::decode(message)
}
