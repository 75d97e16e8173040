//! For handlers that call gRPC servers with tonic.

use std::{error::Error as _, time::Duration};

use bytes::Bytes;
use rpcnet::Context;
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue, BinaryMetadataKey, BinaryMetadataValue, MetadataMap};

use crate::{Code, Status};

/// An interceptor for tonic's clients that passes on the deadline of the current call, and its
/// [propagated](rpcnet::Metadata::insert_propagated) metadata, such as the trace.
///
/// Pass it to `GreeterClient::with_interceptor(channel, rpcnet_grpc::propagate)`. A shorter timeout and the metadata of
/// the request take precedence. Outside of a handler, it changes nothing.
///
/// # Errors
///
/// Fails with `DEADLINE_EXCEEDED` if the deadline has passed.
pub fn propagate(mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
    let Some(call) = Context::current() else { return Ok(request) };
    match call.time_left() {
        Some(Duration::ZERO) => return Err(tonic::Status::deadline_exceeded("the deadline has passed")),
        Some(left) if own_timeout(request.metadata()).is_none_or(|own| left < own) => request.set_timeout(left),
        _ => {}
    }
    let metadata = call.metadata();
    for (name, value) in metadata.iter().filter(|(name, _)| metadata.is_propagated(name)) {
        if !request.metadata().contains_key(name) {
            insert(request.metadata_mut(), name, value);
        }
    }
    Ok(request)
}

/// Reads the header that `Request::set_timeout` writes.
fn own_timeout(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_hours(1),
        "M" => Duration::from_mins(1),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?)
}

/// Leaves out a value that gRPC cannot send under its name.
fn insert(metadata: &mut MetadataMap, name: &str, value: &[u8]) {
    if let Ok(key) = BinaryMetadataKey::from_bytes(name.as_bytes()) {
        metadata.insert_bin(key, BinaryMetadataValue::from_bytes(value));
    } else if let (Ok(key), Ok(value)) =
        (AsciiMetadataKey::from_bytes(name.as_bytes()), AsciiMetadataValue::try_from(value))
    {
        metadata.insert(key, value);
    }
}

/// Keeps the code, the message and the details that a server has sent. The text of a failed connection may name
/// internal addresses, so it is only logged.
impl From<tonic::Status> for Status {
    fn from(status: tonic::Status) -> Self {
        let code = Code::from_i32(status.code().into());
        match status.source() {
            Some(_) => Self::from_error(status).with_code(code),
            None => Self::with_details(code, status.message(), Bytes::copy_from_slice(status.details())),
        }
    }
}
