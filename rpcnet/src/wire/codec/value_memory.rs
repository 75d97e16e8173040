//! Limits the memory of decoded values.
//!
//! A value can take far more memory than its encoding: an empty list takes one byte in a message, and 24 bytes in a
//! `Vec<Vec<_>>`. So the decoders estimate the size of a value while they create it, and reserve memory in steps.

use std::cell::Cell;

use super::{
    Cursor,
    depth::{DEPTH_DEFAULT, DepthLimit},
};

/// Estimates the memory for the values of one message, and reserves it.
///
/// The estimate includes the elements of lists and maps, but not the bytes of strings and binary data, which take as
/// much space in the message. It does not include the overhead of the allocator either.
#[doc(hidden)]
pub struct ValueMemory<'a> {
    /// The number of bytes that can be used before more memory has to be reserved.
    free: Cell<usize>,
    reserved: Cell<usize>,
    /// Changes the number of reserved bytes. Returns `false` if there is no room for them.
    resize: &'a dyn Fn(usize) -> bool,
    pub(super) depth: DepthLimit<'a>,
}

impl<'a> ValueMemory<'a> {
    #[inline]
    pub(crate) fn new(resize: &'a dyn Fn(usize) -> bool) -> Self {
        let depth = DepthLimit::new(&|| DEPTH_DEFAULT);
        Self { free: Cell::new(UNCOUNTED_BYTES), reserved: Cell::new(0), resize, depth }
    }

    /// Replaces the default maximum of the nesting depth.
    #[inline]
    pub(crate) fn with_depth_max(self, depth_max: &'a dyn Fn() -> u16) -> Self {
        Self { depth: DepthLimit::new(depth_max), ..self }
    }

    /// Creates a `ValueMemory` that limits only the depth.
    pub(crate) fn unlimited() -> Self {
        Self::new(&|_| true)
    }

    /// Runs `decode`, and repeats it on a larger stack if the value is deeply nested.
    #[cfg(feature = "json")]
    #[inline]
    pub(super) fn with_enough_stack<T>(&self, decode: impl FnMut() -> T) -> T {
        self.with_enough_stack_since(self.mark(), decode)
    }

    #[inline]
    pub(super) fn mark(&self) -> Mark {
        Mark { free: self.free.get(), reserved: self.reserved.get() }
    }

    /// Frees the memory that was counted since the mark, for another reading of the message.
    #[inline]
    pub(super) fn rewind(&self, Mark { free, reserved }: Mark) {
        self.free.set(free + (self.reserved.get() - reserved));
    }

    /// Runs `decode` until it has enough stack. A repetition has the memory that was counted since the mark.
    #[inline]
    pub(super) fn with_enough_stack_since<T>(&self, before: Mark, mut decode: impl FnMut() -> T) -> T {
        let mut result = decode();
        if self.depth.needs_larger_stack() {
            self.depth.on_larger_stacks(&mut || {
                self.rewind(before);
                result = decode();
            });
        }
        result
    }

    /// Counts the memory of a list's element, or of the value in a map's entry.
    #[inline]
    pub(super) fn add_value<T>(&self) -> Result<(), OutOfMemory> {
        self.add(size_of::<T>())
    }

    /// Counts the memory of a value that serde may buffer, with `depth` containers around it.
    ///
    /// To fill its buffers, serde calls methods with a seed, such as `next_element_seed`. Most other types call
    /// `next_element`, so their values are counted by [`add_value`](Self::add_value).
    ///
    /// If a recursive type has the attribute `untagged` or `flatten`, serde copies the buffer at each level. Copies are
    /// not counted up to a depth of 7, because values of other types are rarely nested more deeply.
    #[inline]
    pub(super) fn add_buffered<T>(&self, depth: u16) -> Result<(), OutOfMemory> {
        let depth = usize::from(depth);
        self.add(size_of::<T>() * (1 + depth * depth / 64))
    }

    /// Counts the memory of the key in a map's entry.
    #[inline]
    pub(super) fn add_key<T>(&self) -> Result<(), OutOfMemory> {
        self.add(SLOTS_PER_ENTRY * size_of::<T>())
    }

    /// Counts the unused memory for the values of a map, once for each map.
    ///
    /// Unlike that for keys, it is not counted for each entry. Large values would make the estimate for a map with many
    /// entries several times too high.
    #[inline]
    pub(super) fn add_unused_slots<V>(&self) -> Result<(), OutOfMemory> {
        self.add((SLOTS_PER_ENTRY - 1) * size_of::<V>())
    }

    /// Counts `bytes` bytes.
    #[inline]
    pub(crate) fn add(&self, bytes: usize) -> Result<(), OutOfMemory> {
        match self.free.get().checked_sub(bytes) {
            Some(free) => {
                self.free.set(free);
                Ok(())
            }
            None => self.reserve(bytes),
        }
    }

    /// Reserves `bytes` bytes, and additional memory for the next values.
    #[cold]
    fn reserve(&self, bytes: usize) -> Result<(), OutOfMemory> {
        let reserved = self.reserved.get();
        let more = reserved.clamp(UNCOUNTED_BYTES, STEP_BYTES_MAX);
        if !(self.resize)(reserved + bytes + more) {
            return Err(OutOfMemory);
        }
        self.reserved.set(reserved + bytes + more);
        self.free.set(self.free.get() + more);
        Ok(())
    }
}

/// The state of a [`ValueMemory`] before a value.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    free: usize,
    reserved: usize,
}

/// The error if a decoded value would exceed the memory limit.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the decoded value needs too much memory: send it in parts, or increase `with_max_message_size`")]
pub(crate) struct OutOfMemory;

/// The settings of a client that limit its decoded responses.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct ResponseLimits {
    /// The size of the largest message that the client accepts.
    pub(crate) message_bytes_max: usize,
    pub(crate) depth_max: u16,
}

impl ResponseLimits {
    /// The limits of a value that belongs to no client.
    pub(crate) const DEFAULT: Self = Self { message_bytes_max: 0, depth_max: DEPTH_DEFAULT };
}

/// Returns the limit for the value of a response, or of another message that does not count towards the server's memory
/// budget for a client. The result is an argument for [`ValueMemory::new`].
///
/// The limit is that of a message of `message_bytes_max` bytes, if this is larger: with rows, a message can be much
/// smaller for the same value.
pub(super) fn limit_for(message: Cursor<'_>, message_bytes_max: usize) -> impl Fn(usize) -> bool {
    // The limit is computed here, because few values are so large that they reserve memory.
    move |bytes| {
        let message_bytes = message.bytes_left().max(message_bytes_max);
        bytes <= message_bytes.saturating_mul(BYTES_PER_MESSAGE_BYTE).max(BYTES_ALWAYS_ALLOWED)
    }
}

/// The maximum size of a decoded response, divided by the size of its message. Only messages that consist mostly of
/// tiny maps, empty lists or `None` exceed this ratio. A list of internally tagged enums with small fields comes close.
const BYTES_PER_MESSAGE_BYTE: usize = 96;

/// The size in bytes that a decoded response may always have. It is the limit for messages of up to 4 MiB, which is the
/// default for the maximum size of a message.
const BYTES_ALWAYS_ALLOWED: usize = 384 << 20;

/// The number of bytes that the values of a message can use without a reservation. Each reservation also includes at
/// least this much for the next values.
const UNCOUNTED_BYTES: usize = 1024;

/// The maximum number of bytes that a reservation includes for the next values.
const STEP_BYTES_MAX: usize = 1024 * 1024;

/// The estimate counts the size of a map's key this many times, because a map allocates memory for more entries than it
/// has. For each map, it also counts memory for at least this many values.
///
/// The number is a compromise: a `BTreeMap` with one entry has room for 11, and a large `HashMap` for up to twice as
/// many as it has. It also applies to the field names of a struct. This matters little, because serde decodes each name
/// as a small enum.
const SLOTS_PER_ENTRY: usize = 8;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Serialize, de::DeserializeOwned};

    use super::*;
    use crate::wire::codec::{self, decode::write_nothing};

    /// Returns the number of bytes that `decode` reserves.
    fn reserved_by<T, E: std::fmt::Debug>(decode: impl FnOnce(&ValueMemory<'_>) -> Result<T, E>) -> usize {
        let reserved = Cell::new(0);
        let resize = |bytes: usize| {
            reserved.set(bytes);
            true
        };
        decode(&ValueMemory::new(&resize)).expect("a valid message");
        reserved.get()
    }

    /// Decodes a message, and returns the number of bytes that were reserved.
    fn reserved<T: DeserializeOwned>(message: &[u8]) -> usize {
        reserved_by(|memory| codec::decode_within::<T>(message.into(), &mut Default::default(), memory, write_nothing))
    }

    fn encoded(value: &impl Serialize) -> Vec<u8> {
        let mut message = Vec::new();
        codec::encode(value, &mut message).expect("a value that can be encoded");
        message
    }

    #[test]
    fn counts_elements_with_their_size() {
        let lists = encoded(&vec![[0_u8; 0]; 100_000]);
        assert!((2_400_000..2_400_000 + 2 * STEP_BYTES_MAX).contains(&reserved::<Vec<Vec<u8>>>(&lists)));
        let numbers = encoded(&vec![1_u32; 1_000_000]);
        assert!((4_000_000..4_000_000 + 2 * STEP_BYTES_MAX).contains(&reserved::<Vec<u32>>(&numbers)));
        let floats = encoded(&vec![1.5_f32; 1_000_000]);
        assert!((4_000_000..4_000_000 + 2 * STEP_BYTES_MAX).contains(&reserved::<Vec<f32>>(&floats)));
    }

    #[test]
    fn includes_the_unused_slots_of_small_maps() {
        let maps = encoded(&vec![BTreeMap::from([("", "")]); 10_000]);
        assert!(reserved::<Vec<BTreeMap<String, String>>>(&maps) > 2_000_000);
    }

    /// A value with 264 bytes, whose encoding has one byte.
    const LARGE: Option<[u64; 32]> = None;

    #[test]
    fn includes_the_unused_slots_of_maps_with_large_values() {
        let maps = encoded(&vec![BTreeMap::from([(1_u8, LARGE)]); 10_000]);
        assert!(reserved::<Vec<BTreeMap<u8, Option<[u64; 32]>>>>(&maps) > 20_000_000);
        // A large map has few unused slots.
        let map = encoded(&(0..10_000_u16).map(|key| (key, LARGE)).collect::<BTreeMap<_, _>>());
        assert!(reserved::<BTreeMap<u16, Option<[u64; 32]>>>(&map) < 6_000_000);
    }

    #[cfg(feature = "json")]
    #[test]
    fn includes_the_unused_slots_of_json_maps_with_large_values() {
        let decode = |text: String| {
            reserved_by(|memory| {
                codec::json::decode_within::<Vec<BTreeMap<String, Option<[u64; 32]>>>>(text.as_bytes(), memory)
            })
        };
        assert!(decode(format!("[{}{{\"\":null}}]", "{\"\":null},".repeat(9_999))) > 20_000_000);
        let entries: Vec<_> = (0..10_000).map(|key| format!("\"{key}\":null")).collect();
        assert!(decode(format!("[{{{}}}]", entries.join(","))) < 8_000_000);
    }

    #[test]
    fn small_lists_and_the_bytes_of_strings_are_not_counted() {
        assert_eq!(reserved::<Vec<u64>>(&encoded(&vec![1_u64; 100])), 0);
        assert_eq!(reserved::<Vec<u8>>(&encoded(&vec![1_u8; 1_000_000])), 0);
        assert_eq!(reserved::<String>(&encoded(&"a".repeat(1_000_000))), 0);
    }

    /// Nested lists that serde buffers, and copies at each level.
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Buffered {
        Number(#[allow(dead_code, reason = "only decoded, never read")] u8),
        Lists(#[allow(dead_code, reason = "only decoded, never read")] Vec<Buffered>),
    }

    /// Nested lists that serde does not buffer.
    #[derive(Deserialize)]
    struct Plain(#[allow(dead_code, reason = "only decoded, never read")] Vec<Plain>);

    #[test]
    fn includes_the_copies_of_deeply_nested_values() {
        // 100 nested lists around a list of 1,000 empty ones.
        let message = [&[0x91_u8; 100][..], &[0xdc, 0x03, 0xe8], &[0x90; 1000]].concat();
        assert!(reserved::<Buffered>(&message) > 1_000_000);
        assert!(reserved::<Plain>(&message) < 1_000_000);
        let binary = [&[0x91_u8; 100][..], &[0xc5, 0x03, 0xe8], &[1; 1000]].concat();
        assert!(reserved::<Buffered>(&binary) > 1_000_000);
    }

    #[cfg(feature = "json")]
    #[test]
    fn includes_the_copies_of_deeply_nested_json() {
        let text = format!("{}[{}[]]{}", "[".repeat(100), "[],".repeat(999), "]".repeat(100));
        let text = text.as_bytes();
        assert!(reserved_by(|memory| codec::json::decode_within::<Buffered>(text, memory)) > 1_000_000);
        assert!(reserved_by(|memory| codec::json::decode_within::<Plain>(text, memory)) < 1_000_000);
    }

    #[test]
    fn decoding_fails_when_no_memory_is_left() {
        let resize = |bytes: usize| bytes < 100_000;
        let decode = |length| {
            let message = encoded(&vec![[0_u8; 0]; length]);
            let memory = ValueMemory::new(&resize);
            codec::decode_within::<Vec<Vec<u8>>>((&*message).into(), &mut Default::default(), &memory, write_nothing)
        };
        assert!(decode(1_000).is_ok());
        assert!(decode(10_000).is_err());
    }
}
