//! Stops the encoding of a value that exceeds the size limit of its message.
//!
//! The encoders only bound the work. Their callers check the exact size of a complete message.

use crate::RpcError;

/// Returns the size in bytes beyond which encoding stops, for a limit of `bytes_max`.
#[inline]
pub(super) fn room(bytes_max: usize) -> usize {
    bytes_max.saturating_add(EXTRA_BYTES)
}

/// Returns the error of a stopped encoder. A server replaces its text with that for a response.
#[cold]
pub(super) fn exceeded(bytes_max: usize) -> RpcError {
    RpcError::request_too_large(format_args!("more than {bytes_max}"), bytes_max)
}

/// The text of the error that a stopped serializer returns to the value.
pub(super) const EXCEEDED: &str = "the value exceeds the maximum size of a message";

/// A message can shrink while it is encoded, for example when a number replaces its text. The margin also lets the
/// error name the size of a message that is only slightly too large.
const EXTRA_BYTES: usize = 1024;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use serde::{Deserialize, Serialize};

    use crate::{
        ErrorKind, Executed, RpcError,
        wire::{self, Encoding, Payload, SentArguments, SentLists},
    };

    const LIMIT: usize = 10_000;

    #[derive(Clone, Serialize, Deserialize)]
    struct Record {
        id: u32,
        name: String,
    }

    #[derive(Clone, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Mixed {
        Small(u32),
        Float(f64),
    }

    /// Calls `check` with a function for each way to encode `value` within a limit.
    fn for_each_encoder<T: Payload + Sync>(
        value: &T,
        check: impl Fn(&dyn Fn(usize, &mut Vec<u8>) -> Result<(), RpcError>),
    ) {
        for encoding in [Encoding::MessagePack, Encoding::Rows] {
            check(&|limit, out| wire::encode_within(value, encoding, limit, out));
            check(&|limit, out| wire::encode_item(value, &mut SentLists::new(encoding).with_bytes_max(limit), out));
            check(&|limit, out| (value,).encode_within(&["value"], encoding, limit, out));
        }
        #[cfg(feature = "json")]
        check(&|limit, out| wire::encode_json(value, limit, out));
    }

    fn check<T: Payload + Sync>(value: T) {
        for_each_encoder(&value, |encode| {
            let mut out = Vec::new();
            let error = encode(LIMIT, &mut out).expect_err("too large");
            assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::No), "{error}");
            assert!(error.to_string().contains("with_max_message_size"), "{error}");
            assert!(out.capacity() < 3 * LIMIT, "{} bytes", out.capacity());

            // Earlier bytes of the buffer do not count.
            let (mut whole, mut at_limit) = (vec![0; LIMIT], vec![0; LIMIT]);
            encode(usize::MAX, &mut whole).expect("no limit");
            encode(whole.len() - LIMIT, &mut at_limit).expect("it fits");
            assert!(at_limit == whole);
        });
    }

    #[test]
    fn encoding_stops_beyond_the_limit_and_not_at_it() {
        check("a".repeat(10 * LIMIT));
        check(Bytes::from(vec![7; 10 * LIMIT]));
        check(vec![7_u8; 10 * LIMIT]);
        check(vec![u64::MAX; LIMIT]);
        check(vec![0.1_f32; LIMIT]);
        check(vec![0.1_f64; LIMIT]);
        check(vec![vec![0.1_f64; 100]; 100]);
        check(vec![Record { id: 7, name: "a name".into() }; LIMIT]);
        check((0..LIMIT).map(|key| (key, u32::MAX)).collect::<BTreeMap<_, _>>());
    }

    #[test]
    fn a_list_that_starts_with_a_float_is_not_refused_by_its_length() {
        check([vec![Mixed::Float(0.5)], vec![Mixed::Small(1); 10 * LIMIT]].concat());
    }
}
