//! Copies long byte strings, and lets other threads run in between.

use std::thread;

/// Appends `bytes` to `out`.
///
/// Copying many megabytes into new memory takes tens of milliseconds. If connections need the same core, the system
/// lets them run only after several milliseconds, so this function yields to them regularly.
#[inline]
pub(super) fn append(out: &mut Vec<u8>, bytes: &[u8]) {
    if out.len() + bytes.len() < YIELD_BYTES { out.extend_from_slice(bytes) } else { append_in_parts(out, bytes) }
}

/// Appends a part of a long text to `out`, and yields like [`append`].
pub(super) fn append_text(out: &mut String, text: &str) {
    let has_crossed = out.len() % YIELD_BYTES + text.len() >= YIELD_BYTES;
    out.push_str(text);
    if has_crossed {
        thread::yield_now();
    }
}

fn append_in_parts(out: &mut Vec<u8>, mut bytes: &[u8]) {
    out.reserve(bytes.len());
    while let Some((part, rest)) = bytes.split_at_checked(YIELD_BYTES - out.len() % YIELD_BYTES) {
        out.extend_from_slice(part);
        thread::yield_now();
        bytes = rest;
    }
    out.extend_from_slice(bytes);
}

/// The number of bytes after which the thread yields. Copying them takes up to a millisecond.
///
/// With messages of 64 MiB on the same connection, yielding reduced the 99th-percentile latency of small calls by 5% to
/// 30% (`benches/peers`, `--parts mixed`).
const YIELD_BYTES: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_all_bytes_of_any_length() {
        let bytes: Vec<u8> = (0..2 * YIELD_BYTES + 2).map(|index| (index % 251) as u8).collect();
        for length in [0, 1, YIELD_BYTES - 1, YIELD_BYTES, YIELD_BYTES + 1, 2 * YIELD_BYTES, bytes.len()] {
            let mut out = vec![7];
            append(&mut out, &bytes[..length]);
            assert!(out[0] == 7 && out[1..] == bytes[..length], "{length}");
        }
    }
}
