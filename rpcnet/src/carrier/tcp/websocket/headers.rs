//! The parts of the opening handshake that clients and servers share.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::{HeaderMap, header::HeaderName};

/// Returns the value of `Sec-WebSocket-Accept` for a key.
pub(super) fn accept_key(key: &[u8]) -> String {
    BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &[key, b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"].concat()))
}

/// Returns whether a header's list contains `token`.
pub(super) fn has_token(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    let lists = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|given| given.trim().eq_ignore_ascii_case(token))
}

/// The value of `Sec-WebSocket-Version`.
pub(super) const VERSION: &str = "13";

/// The size of `Sec-WebSocket-Key` before it is encoded.
pub(super) const KEY_BYTES: usize = 16;
