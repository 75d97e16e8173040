//! Encodes the items of an iterator: bytes as binary data, and all others as an array.

use std::any::type_name;

use serde::{Serialize, ser::SerializeSeq};

use super::{
    EncodeError, Encoder,
    containers::{CountedContainer, Kind},
    fixed::Fixed,
    write_bytes_header,
};
use crate::wire::codec::{
    marker::{F32, F64},
    spare,
};

pub(super) fn write<T: Serialize>(
    encoder: &mut Encoder<'_>,
    mut items: impl Iterator<Item = T>,
) -> Result<(), EncodeError> {
    let (length, most) = items.size_hint();
    let Some(first) = items.next() else {
        return Kind::Array.write_header(encoder.out, 0);
    };
    let exact_length = if most == Some(length) { length } else { 0 };
    // Each item takes at least one byte.
    encoder.check_room(exact_length)?;
    let fixed = if exact_length > 0 { Fixed::of(&first) } else { None };
    let start = encoder.out.len();
    let mut array;
    let mut next = Some(first);
    if let Some(byte) = fixed.and_then(Fixed::byte) {
        write_bytes_header(encoder.out, length)?;
        // Only the name identifies a type that is not `'static`. Another name is only slower.
        if matches!(type_name::<T>(), "u8" | "&u8") {
            let written = append_bytes(encoder.out, byte, length, items);
            return if written == length { Ok(()) } else { binary_to_array(encoder, start, written, length)?.end() };
        }
        let run = write_run(encoder.out, None, byte, length, &mut items, Fixed::byte);
        if run.written == length {
            return Ok(());
        }
        array = binary_to_array(encoder, start, run.written, length)?;
        next = run.other;
    } else {
        // Later items may be smaller than a float. So the run ends at the size limit, and the loop below decides.
        let room = encoder.room();
        let fitting = |float_bytes: usize| length.min(1 + room / (1 + float_bytes));
        array = CountedContainer::begin(encoder, Kind::Array, length)?;
        let run = match (fixed.and_then(Fixed::f32), fixed.and_then(Fixed::f64)) {
            (Some(float), _) => write_run(array.out(), Some(F32), float, fitting(float.len()), &mut items, Fixed::f32),
            (_, Some(float)) => write_run(array.out(), Some(F64), float, fitting(float.len()), &mut items, Fixed::f64),
            _ => Run { written: 0, other: next },
        };
        array.count(run.written);
        next = run.other;
    }
    while let Some(item) = next.take().or_else(|| items.next()) {
        array.serialize_element(&item)?;
    }
    array.end()
}

/// Appends `first` and the `rest` of `length` items that are all bytes, and returns their actual number. The loop has
/// no other exit, so that it becomes a copy for a slice.
#[inline]
fn append_bytes<T: Serialize>(
    out: &mut Vec<u8>,
    first: [u8; 1],
    length: usize,
    rest: impl Iterator<Item = T>,
) -> usize {
    let start = out.len();
    spare::reserve(out, length);
    out.extend_from_slice(&first);
    out.extend(rest.map(|item| Fixed::of(&item).and_then(Fixed::byte).map_or(0, |[byte]| byte)));
    out.len() - start
}

/// The items of one type at the start of a sequence.
struct Run<T> {
    written: usize,
    /// The first item of another type.
    other: Option<T>,
}

/// Appends `first`, and the following items that `encode` accepts, up to a total of `length`. Each follows `marker`.
#[inline(always)]
fn write_run<T: Serialize, const BYTES: usize>(
    out: &mut Vec<u8>,
    marker: Option<u8>,
    first: [u8; BYTES],
    length: usize,
    items: &mut impl Iterator<Item = T>,
    encode: impl Fn(Fixed) -> Option<[u8; BYTES]>,
) -> Run<T> {
    let start = out.len();
    let marker_bytes = usize::from(marker.is_some());
    let item_bytes = marker_bytes + BYTES;
    let places = append_copies(out, marker.unwrap_or(0), length.saturating_mul(item_bytes));
    let (first_place, places) = places.split_at_mut(item_bytes);
    first_place[marker_bytes..].copy_from_slice(&first);
    let mut run = Run { written: 1, other: None };
    // `zip` advances the places first, so that no item is taken from the iterator when they are full.
    for (place, item) in places.chunks_exact_mut(item_bytes).zip(items) {
        let Some(encoded) = Fixed::of(&item).and_then(&encode) else {
            run.other = Some(item);
            break;
        };
        place[marker_bytes..].copy_from_slice(&encoded);
        run.written += 1;
    }
    out.truncate(start + run.written * item_bytes);
    run
}

/// Appends `count` copies of `byte`, and returns them.
fn append_copies(out: &mut Vec<u8>, byte: u8, count: usize) -> &mut [u8] {
    let start = out.len();
    spare::reserve(out, count);
    out.resize(start + count, byte);
    &mut out[start..]
}

/// Replaces the binary data at `start`, of which `written` bytes exist, by the start of an array with `length` items.
#[cold]
fn binary_to_array<'a, 'b>(
    encoder: &'a mut Encoder<'b>,
    start: usize,
    written: usize,
    length: usize,
) -> Result<CountedContainer<'a, 'b>, EncodeError> {
    let bytes = encoder.out.split_off(encoder.out.len() - written);
    encoder.out.truncate(start);
    let mut array = CountedContainer::begin(encoder, Kind::Array, length)?;
    for byte in &bytes {
        array.serialize_element(byte)?;
    }
    Ok(array)
}
