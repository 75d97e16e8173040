//! Sizes the buffer for a message whose length the client has announced.

/// The factor by which a buffer grows, and by which it may exceed the received bytes.
const GROWTH: usize = 8;

/// Returns the bytes to reserve in a buffer of `length` bytes that has no room for the `arrived` ones.
///
/// The buffer grows in a few steps that end at the `announced` length, so that little is copied. Reserving that length
/// at once would give memory to a client that sends nothing.
pub fn additional_capacity(length: usize, arrived: usize, announced: usize) -> usize {
    let needed = length + arrived;
    let mut capacity = announced.max(needed);
    while capacity.div_ceil(GROWTH) >= needed && capacity > 1 {
        capacity = capacity.div_ceil(GROWTH);
    }
    capacity - length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_copied_rarely_and_stays_near_the_received_bytes() {
        const FRAME_BYTES: usize = 16 * 1024;
        let announced = 130 * FRAME_BYTES;
        let (mut capacity, mut copied) = (0, 0);
        for length in (0..announced).step_by(FRAME_BYTES) {
            if capacity < length + FRAME_BYTES {
                capacity = length + additional_capacity(length, FRAME_BYTES, announced);
                copied += length;
            }
            assert!((length + FRAME_BYTES..=GROWTH * (length + FRAME_BYTES)).contains(&capacity));
        }
        assert_eq!(capacity, announced);
        assert!(copied <= announced / (GROWTH - 1), "{copied} bytes");
        assert_eq!(additional_capacity(100, 5, 0), 5);
    }
}
