//! Converts a request to MessagePack within the gateway's memory.

use connectrpc::ConnectError;
use rpcnet_gateway::Charge;
use rpcnet_protobuf::TranscodeError;

use crate::{errors, state::Settings};

/// Returns the result of `convert`, which takes the maximum size, and counts it in `memory`.
///
/// A usual request is counted afterwards. One that grows beyond that size starts again, in memory that is counted first.
pub(super) fn transcode(
    settings: &Settings,
    memory: &mut Charge,
    convert: impl Fn(usize) -> Result<Vec<u8>, TranscodeError>,
) -> Result<Vec<u8>, ConnectError> {
    let mut bytes_max = settings.largest_requests_bytes();
    let converted = loop {
        match convert(bytes_max) {
            Err(error) if error.is_too_large() && bytes_max < settings.transcoded_bytes_max() => {
                bytes_max = bytes_max.saturating_add(bytes_max / 2 + 1).min(settings.transcoded_bytes_max());
                memory.grow_to(bytes_max).map_err(|_| errors::of_request(error))?;
            }
            result => break result.map_err(errors::of_request)?,
        }
    };
    // This frees the request, whose memory is counted too.
    drop(convert);
    memory.shrink_to(converted.len());
    memory.grow_to(converted.len()).map_err(errors::no_memory)?;
    Ok(converted)
}
