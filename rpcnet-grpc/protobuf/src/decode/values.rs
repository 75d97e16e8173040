//! Writes the MessagePack of one value of a field.

use std::str::FromStr;

use super::Decoder;
use crate::{
    error::{Transcoded, invalid},
    json_text,
    limits::Depth,
    msgpack::{self, Container, NIL},
    plan::{Codec, EXACT_INTEGER_MAX, Enum, Name},
    wire::Payload,
};

impl Decoder<'_> {
    #[inline]
    pub(super) fn value(&mut self, codec: &Codec, Payload { number, bytes }: Payload<'_>, depth: Depth) -> Transcoded {
        let out = &mut self.out;
        match codec {
            Codec::Message(id) => self.message(*id, bytes, depth)?,
            Codec::Bool => msgpack::write_bool(out, number != 0),
            Codec::Integer(integer) => match integer.ty.decode(number) {
                value if integer.contains(value) => msgpack::write_integer(out, value),
                _ => return Err(integer.out_of_range()),
            },
            Codec::Float => msgpack::write_f32(out, f32::from_bits(number as u32)),
            Codec::Double => msgpack::write_f64(out, f64::from_bits(number)),
            Codec::String | Codec::Decimal if !msgpack::is_text(bytes) => return Err(invalid("expected UTF-8")),
            Codec::String | Codec::Decimal => {
                self.check_room(bytes.len())?;
                msgpack::write_str(&mut self.out, bytes);
            }
            Codec::Bytes => {
                self.check_room(bytes.len())?;
                msgpack::write_bin(&mut self.out, bytes);
            }
            Codec::Char if parse::<char>(bytes).is_none() => return Err(invalid("expected one character")),
            Codec::Char => msgpack::write_str(out, bytes),
            Codec::I128 => msgpack::write_integer(out, wide(bytes)?),
            Codec::U128 => msgpack::write_unsigned(out, wide(bytes)?),
            Codec::ByteArray(length) => byte_array(out, bytes, *length)?,
            Codec::Enum(plan) => variant(plan, number as i32)?.encoded.append_to(out),
            Codec::JsonText => json_text::decode(bytes, out, depth)?,
            Codec::JsonNull => out.push(NIL),
            Codec::JsonNumber => json_number(out, f64::from_bits(number))?,
        }
        Ok(())
    }
}

fn parse<T: FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// Parses an integer of 128 bits. An unset field is zero, as for other integers.
fn wide<T: FromStr>(digits: &[u8]) -> Transcoded<T> {
    let digits = if digits.is_empty() { b"0" } else { digits };
    parse(digits).ok_or_else(|| invalid(format!("expected the decimal digits of `{}`", std::any::type_name::<T>())))
}

fn byte_array(out: &mut Vec<u8>, bytes: &[u8], length: usize) -> Transcoded {
    if bytes.len() != length {
        return Err(invalid(format!("expected {length} bytes")));
    }
    Container::Array.write(out, length);
    bytes.iter().for_each(|byte| msgpack::write_unsigned(out, (*byte).into()));
    Ok(())
}

fn variant(plan: &Enum, number: i32) -> Transcoded<&Name> {
    match (plan.name(number), &plan.other) {
        (Some(name), _) => Ok(name),
        _ if plan.excluded.contains(&number) => Err(invalid("the server does not support this value of the enum")),
        (None, Some(other)) => Ok(&other.name),
        (None, None) if number == 0 => Err(invalid("the enum is unspecified: set it")),
        (None, None) => Err(invalid("the server does not know this value of the enum")),
    }
}

/// Writes a whole number as an integer, as JSON parsers do.
fn json_number(out: &mut Vec<u8>, number: f64) -> Transcoded {
    if !number.is_finite() {
        return Err(invalid("expected a finite number"));
    }
    let whole = number as i64;
    if number.abs() <= EXACT_INTEGER_MAX && (whole as f64).to_bits() == number.to_bits() {
        msgpack::write_integer(out, whole.into());
    } else {
        msgpack::write_f64(out, number);
    }
    Ok(())
}
