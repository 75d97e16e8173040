//! Writes one value of a field, without its key.

use super::{Encoder, UnknownKeys, unknown_variant, wrong_type};
use crate::{
    error::{Transcoded, invalid},
    json_text,
    msgpack::{self, NIL, Reader, Token},
    plan::{Codec, EXACT_INTEGER_MAX, Enum, Field, Name, Other},
    wire,
};

impl Encoder<'_> {
    /// Writes the common values itself, which keeps it small.
    #[inline]
    pub(super) fn value(&mut self, field: &Field, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let number = match (&field.codec, token) {
            (Codec::String, Token::Str(bytes)) if !msgpack::is_text(bytes) => return Err(wrong_type()),
            (Codec::String, Token::Str(bytes)) | (Codec::Bytes, Token::Bin(bytes)) => {
                wire::write_bytes(&mut self.out, bytes);
                return Ok(());
            }
            (Codec::Integer(integer), _) => match token.integer() {
                Some(value) if integer.contains(value) => integer.ty.encode(value),
                _ => return Err(integer.out_of_range()),
            },
            (Codec::Bool, Token::Bool(value)) => value.into(),
            (Codec::Float, Token::F32(number)) => number.to_bits().into(),
            (Codec::Float, _) => (token.float().ok_or_else(wrong_type)? as f32).to_bits().into(),
            (Codec::Double, _) => token.float().ok_or_else(wrong_type)?.to_bits(),
            (Codec::Enum(plan), _) => i64::from(self.enum_number(plan, token, reader)?) as u64,
            (Codec::JsonNull, _) => 0,
            (Codec::JsonNumber, _) => json_number(token)?.to_bits(),
            (codec, _) => return self.delimited(codec, token, reader),
        };
        wire::write_number(&mut self.out, field.wire_type, number);
        Ok(())
    }

    fn delimited(&mut self, codec: &Codec, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let length = self.start_length(reader);
        match (codec, token) {
            (Codec::Message(id), _) => self.message(*id, token, reader)?,
            (Codec::JsonText, _) => json_text::encode(token, reader, &mut self.out, self.depth)?,
            (Codec::Bytes, Token::Array(count)) => self.bytes_of_array(count, reader)?,
            (Codec::ByteArray(length), Token::Array(count)) if count == *length => {
                self.bytes_of_array(count, reader)?
            }
            (Codec::ByteArray(length), Token::Bin(bytes)) if bytes.len() == *length => self.out.extend(bytes),
            _ => self.out.extend_from_slice(text(codec, token).ok_or_else(wrong_type)?.as_bytes()),
        }
        length.finish(&mut self.out);
        Ok(())
    }

    fn bytes_of_array(&mut self, count: usize, reader: &mut Reader<'_>) -> Transcoded {
        for _ in 0..count {
            let byte = reader.token()?.integer().and_then(|number| u8::try_from(number).ok());
            self.out.push(byte.ok_or_else(wrong_type)?);
        }
        Ok(())
    }

    fn enum_number(&self, plan: &Enum, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded<i32> {
        let name = match token {
            // A flattened variant is a key without a value.
            Token::Map(1) => Some(reader.entry()?).filter(|entry| entry.value == [NIL]).and_then(|entry| entry.name),
            _ => token.text(),
        };
        let name = name.ok_or_else(wrong_type)?;
        match Name::position(plan.values.iter().map(|(_, name)| name), name) {
            Some(index) => Ok(plan.values[index].0),
            None if plan.name(0).is_some() || plan.excluded.contains(&0) => Err(unknown_variant()),
            None => self.leave_unspecified(plan.other.as_ref(), name).map(|()| 0),
        }
    }

    /// Accepts a variant that the plan lacks, if its enum has `#[serde(other)]`.
    pub(super) fn leave_unspecified(&self, other: Option<&Other>, name: &str) -> Transcoded {
        let other = other.filter(|_| self.unknown == UnknownKeys::Log).ok_or_else(unknown_variant)?;
        if !other.name.accepts(name) {
            other.outdated.report(name);
        }
        Ok(())
    }
}

/// Returns the `string` for a value that is not a `String` in Rust.
fn text(codec: &Codec, token: Token<'_>) -> Option<String> {
    match (codec, token) {
        (Codec::Char, _) => token.text()?.parse::<char>().ok().map(String::from),
        (Codec::Decimal, Token::Str(_)) => token.text().map(str::to_owned),
        (Codec::Decimal, _) => token.digits().or_else(|| Some(token.float()?.to_string())),
        // rmp-serde writes these integers as binary data.
        (Codec::I128, Token::Bin(bytes)) => Token::WideSigned(bytes.try_into().ok()?).digits(),
        (Codec::U128, Token::Bin(bytes)) => Token::WideUnsigned(bytes.try_into().ok()?).digits(),
        (Codec::I128, _) => token.digits().filter(|digits| digits.parse::<i128>().is_ok()),
        (Codec::U128, _) => token.digits().filter(|digits| digits.parse::<u128>().is_ok()),
        _ => None,
    }
}

fn json_number(token: Token<'_>) -> Transcoded<f64> {
    let max = if token.integer().is_some() { EXACT_INTEGER_MAX } else { f64::MAX };
    let number = token.float().filter(|number| number.abs() <= max);
    number.ok_or_else(|| invalid("`google.protobuf.Value` cannot hold this number exactly: send it as a string"))
}
