//! Converts a `serde_json::Value` between JSON text and MessagePack, without building it.

use std::fmt;

use serde::{
    Serialize,
    de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor},
};

use crate::{
    error::{Transcoded, invalid},
    limits::Depth,
    msgpack::{self, Container, NIL, Reader, Token},
};

/// Writes the MessagePack of a JSON text. An unset field is `null`.
pub(crate) fn decode(text: &[u8], out: &mut Vec<u8>, depth: Depth) -> Transcoded {
    let mut parser = serde_json::Deserializer::from_slice(if text.is_empty() { b"null" } else { text });
    // `Writer` applies `depth` instead.
    parser.disable_recursion_limit();
    let parsed = Writer { out, depth }.deserialize(&mut parser).and_then(|()| parser.end());
    parsed.map_err(|error| invalid(format!("expected JSON text: {error}")))
}

/// Writes the JSON text of the value that starts with `token`.
pub(crate) fn encode(token: Token<'_>, reader: &mut Reader<'_>, out: &mut Vec<u8>, depth: Depth) -> Transcoded {
    let not_json = || invalid("JSON cannot represent the value");
    match token {
        Token::Nil | Token::SomeNil => write(out, ())?,
        Token::Bool(value) => write(out, value)?,
        Token::Unsigned(number) => write(out, number)?,
        Token::Signed(number) => write(out, number)?,
        Token::WideUnsigned(_) | Token::WideSigned(_) => out.extend(token.digits().ok_or_else(not_json)?.bytes()),
        Token::F32(_) | Token::F64(_) => {
            write(out, token.float().filter(|number| number.is_finite()).ok_or_else(not_json)?)?;
        }
        Token::Str(_) => write(out, token.text().ok_or_else(not_json)?)?,
        Token::Bin(bytes) => write(out, bytes)?,
        Token::Array(count) => {
            out.push(b'[');
            for index in 0..count {
                out.extend((index > 0).then_some(b','));
                encode(reader.token()?, reader, out, depth.deeper()?)?;
            }
            out.push(b']');
        }
        Token::Map(count) => {
            out.push(b'{');
            for index in 0..count {
                out.extend((index > 0).then_some(b','));
                write(out, reader.token()?.text().ok_or_else(not_json)?)?;
                out.push(b':');
                encode(reader.token()?, reader, out, depth.deeper()?)?;
            }
            out.push(b'}');
        }
    }
    Ok(())
}

fn write(out: &mut Vec<u8>, value: impl Serialize) -> Transcoded {
    serde_json::to_writer(out, &value).map_err(|error| invalid(error.to_string()))
}

/// Writes the value that it visits as MessagePack.
struct Writer<'a> {
    out: &'a mut Vec<u8>,
    depth: Depth,
}

impl Writer<'_> {
    fn part<E: de::Error>(&mut self) -> Result<Writer<'_>, E> {
        Ok(Writer { out: self.out, depth: self.depth.deeper().map_err(E::custom)? })
    }
}

impl<'de> DeserializeSeed<'de> for Writer<'_> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Writer<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.out.push(NIL);
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        msgpack::write_bool(self.out, value);
        Ok(())
    }

    fn visit_i64<E>(self, number: i64) -> Result<(), E> {
        msgpack::write_integer(self.out, number.into());
        Ok(())
    }

    fn visit_u64<E>(self, number: u64) -> Result<(), E> {
        msgpack::write_unsigned(self.out, number.into());
        Ok(())
    }

    fn visit_f64<E>(self, number: f64) -> Result<(), E> {
        msgpack::write_f64(self.out, number);
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        msgpack::write_str(self.out, text);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<(), A::Error> {
        let header = Container::Array.start(self.out);
        let mut count = 0;
        while elements.next_element_seed(self.part()?)?.is_some() {
            count += 1;
        }
        header.finish(self.out, count);
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        let header = Container::Map.start(self.out);
        let mut count = 0;
        while entries.next_key_seed(self.part()?)?.is_some() {
            entries.next_value_seed(self.part()?)?;
            count += 1;
        }
        header.finish(self.out, count);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_given_depth_limits_the_nesting() {
        let text = format!("{}{}", "[".repeat(200), "]".repeat(200));
        assert!(decode(text.as_bytes(), &mut Vec::new(), Depth::up_to(200)).is_ok());
        assert!(decode(text.as_bytes(), &mut Vec::new(), Depth::up_to(199)).is_err());
    }
}
