//! Converts the binary form to the JSON form.

use std::{borrow::Cow, collections::BTreeMap};

use base64::{Engine, engine::general_purpose::STANDARD};
use prost::{Message, encoding::WireType};
use prost_reflect::{Kind, MessageDescriptor, prost_types};
use serde::Serialize;

use super::well_known::{self, Form, NULL_VALUE, TYPE_KEY, VALUE_KEY};
use crate::{
    descriptors::Declared,
    error::{TranscodeError, Transcoded, invalid, too_large},
    limits::{Depth, Effort},
    wire::{IntegerType, Payload, Record, Records},
};

/// The names of fields and enum values can make the JSON form a hundred times as large.
const BYTES_MAX: usize = 256 * 1024 * 1024;

pub(crate) fn from_binary(message: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded<Vec<u8>> {
    /// Only the content of an `Any` can have messages that must be merged.
    const COPIES_MAX: usize = 8;
    let mut writer = Writer { out: Vec::new(), effort: Effort::new(binary, COPIES_MAX) };
    writer.message(message, binary, depth)?;
    Ok(writer.out)
}

struct Writer {
    out: Vec<u8>,
    effort: Effort,
}

/// The records of each field that is set, by its number.
type Fields<'a> = BTreeMap<u32, (Declared, Vec<Record<'a>>)>;

impl Writer {
    fn message(&mut self, message: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        let depth = depth.deeper()?;
        match Form::of(message) {
            Form::Object => self.enclosed(b"{}", |writer| writer.entries(message, binary, depth)),
            Form::OnlyField => {
                let only = Declared::from(&well_known::only_field(message)?);
                let records = fields_of(message, binary)?.remove(&only.number).map(|(_, records)| records);
                self.field(&only, &records.unwrap_or_default(), depth)
            }
            Form::Value => self.json_value(message, binary, depth),
            Form::Any => self.enclosed(b"{}", |writer| writer.any(message, binary, depth)),
            Form::Timestamp => self.scalar(well_known::timestamp_text(binary)?),
            Form::Duration => self.scalar(well_known::duration_text(binary)?),
            Form::FieldMask => {
                let mask = prost_types::FieldMask::decode(binary).map_err(|_| malformed())?;
                let paths: Vec<_> =
                    mask.paths.iter().map(|path| well_known::camel_case(path)).collect::<Result<_, _>>()?;
                self.scalar(paths.join(","))
            }
        }
    }

    /// Writes the entries of a message, without the fields that are zero and have no presence.
    fn entries(&mut self, message: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        for (field, records) in fields_of(message, binary)?.into_values() {
            let is_empty = |record: &Record<'_>| record.wire_type != field.wire_type && record.payload.bytes.is_empty();
            let is_unset = match field.is_repeated {
                true => records.iter().all(is_empty),
                false => !field.has_presence && last(&records).number == 0,
            };
            if !is_unset {
                self.key(field.json_name())?;
                self.field(&field, &records, depth).map_err(|error| error.within(field.json_name()))?;
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &Declared, records: &[Record<'_>], depth: Depth) -> Transcoded {
        match &field.kind {
            Kind::Message(entry) if entry.is_map_entry() => {
                self.enclosed(b"{}", |writer| writer.map(entry, records, depth))
            }
            _ if field.is_repeated => self.enclosed(b"[]", |writer| writer.list(field, records, depth)),
            Kind::Message(message) if records.len() > 1 => {
                let merged: Vec<u8> = records.iter().flat_map(|record| record.payload.bytes).copied().collect();
                self.effort.spend(merged.len())?;
                self.message(message, &merged, depth)
            }
            kind => self.value(kind, last(records), depth),
        }
    }

    fn list(&mut self, field: &Declared, records: &[Record<'_>], depth: Depth) -> Transcoded {
        let mut element = |payload| {
            self.separate();
            self.value(&field.kind, payload, depth)
        };
        for record in records {
            if record.wire_type == field.wire_type {
                element(record.payload)?;
                continue;
            }
            let mut packed = Records(record.payload.bytes);
            while !packed.0.is_empty() {
                element(packed.payload(field.wire_type)?)?;
            }
        }
        Ok(())
    }

    /// Writes the last entry for each key.
    fn map(&mut self, entry: &MessageDescriptor, records: &[Record<'_>], depth: Depth) -> Transcoded {
        let [key_field, value_field] =
            [entry.map_entry_key_field(), entry.map_entry_value_field()].map(|it| Declared::from(&it));
        let mut values = BTreeMap::new();
        for record in records {
            let mut fields = fields_of(entry, record.payload.bytes)?;
            let [key, value] = [&key_field, &value_field]
                .map(|field| fields.remove(&field.number).map(|(_, all)| all).unwrap_or_default());
            values.insert(key_text(&key_field.kind, last(&key))?, value);
        }
        for (key, value) in values {
            self.key(&key)?;
            self.field(&value_field, &value, depth)?;
        }
        Ok(())
    }

    fn value(&mut self, kind: &Kind, Payload { number, bytes }: Payload<'_>, depth: Depth) -> Transcoded {
        match (kind, IntegerType::of(kind)) {
            (Kind::Message(message), _) => self.message(message, bytes, depth),
            (Kind::Enum(values), _) if values.full_name() == NULL_VALUE => self.scalar(()),
            (Kind::Enum(values), _) => match values.get_value(number as i32) {
                Some(value) => self.scalar(value.name()),
                None => self.scalar(number as i32),
            },
            (_, Some(ty @ (IntegerType::Int64 | IntegerType::Uint64 | IntegerType::Sint64))) => {
                self.scalar(ty.decode(number).to_string())
            }
            (_, Some(ty)) => self.scalar(ty.decode(number)),
            (Kind::Float, _) => self.float(f32::from_bits(number as u32)),
            (Kind::Double, _) => self.float(f64::from_bits(number)),
            (Kind::Bool, _) => self.scalar(number != 0),
            (Kind::Bytes, _) => self.scalar(STANDARD.encode(bytes)),
            _ => self.scalar(simdutf8::basic::from_utf8(bytes).map_err(|_| malformed())?),
        }
    }

    fn float<T: Serialize + Into<f64> + Copy>(&mut self, number: T) -> Transcoded {
        match number.into() {
            f64::INFINITY => self.scalar("Infinity"),
            f64::NEG_INFINITY => self.scalar("-Infinity"),
            wide if wide.is_nan() => self.scalar("NaN"),
            _ => self.scalar(number),
        }
    }

    fn json_value(&mut self, message: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        let Some((field, records)) = fields_of(message, binary)?.into_values().next() else { return self.scalar(()) };
        if field.kind == Kind::Double && !f64::from_bits(last(&records).number).is_finite() {
            return Err(invalid("a `Value` that is not finite has no JSON form"));
        }
        self.field(&field, &records, depth)
    }

    fn any(&mut self, message: &MessageDescriptor, binary: &[u8], depth: Depth) -> Transcoded {
        let fields = fields_of(message, binary)?;
        let bytes_of = |name| -> Transcoded<&[u8]> {
            let field = fields.get(&well_known::field(message, name)?.number());
            Ok(field.map(|(_, records)| last(records).bytes).unwrap_or_default())
        };
        let url = str::from_utf8(bytes_of("type_url")?).map_err(|_| malformed())?;
        let value = bytes_of("value")?;
        if url.is_empty() && value.is_empty() {
            return Ok(());
        }
        let content = well_known::content_of(message, url)?;
        self.key(TYPE_KEY)?;
        self.scalar(url)?;
        if Form::of(&content) == Form::Object {
            return self.entries(&content, value, depth.deeper()?);
        }
        self.key(VALUE_KEY)?;
        self.message(&content, value, depth)
    }

    fn enclosed(&mut self, [open, close]: &[u8; 2], content: impl FnOnce(&mut Self) -> Transcoded) -> Transcoded {
        self.out.push(*open);
        content(self)?;
        self.out.push(*close);
        Ok(())
    }

    /// Writes a comma, unless the next value is the first of its array or object.
    fn separate(&mut self) {
        if !matches!(self.out.last(), Some(b'[' | b'{')) {
            self.out.push(b',');
        }
    }

    fn key(&mut self, key: &str) -> Transcoded {
        self.separate();
        self.scalar(key)?;
        self.out.push(b':');
        Ok(())
    }

    fn scalar(&mut self, value: impl Serialize) -> Transcoded {
        if self.out.len() > BYTES_MAX {
            return Err(too_large("the message is too large for the JSON form: use the binary form"));
        }
        serde_json::to_writer(&mut self.out, &value).map_err(|_| malformed())
    }
}

/// Sorts the records of a message by their fields. Leaves out unknown ones, and the members that a oneof has replaced.
fn fields_of<'a>(message: &MessageDescriptor, binary: &'a [u8]) -> Transcoded<Fields<'a>> {
    let mut fields = Fields::new();
    let mut records = Records(binary);
    while let Some(record) = records.read()? {
        if !fields.contains_key(&record.field)
            && let Some(field) = Declared::by_number(message, record.field)
        {
            if field.oneof.is_some() {
                fields.retain(|_, (other, _)| other.oneof != field.oneof);
            }
            fields.insert(record.field, (field, Vec::new()));
        }
        let Some((field, own)) = fields.get_mut(&record.field) else { continue };
        let is_packed = field.is_repeated && record.wire_type == WireType::LengthDelimited;
        if record.wire_type != field.wire_type && !is_packed {
            return Err(malformed());
        }
        own.push(record);
    }
    Ok(fields)
}

/// Returns the value of a field that is not repeated.
fn last<'a>(records: &[Record<'a>]) -> Payload<'a> {
    records.last().map(|record| record.payload).unwrap_or_default()
}

fn key_text<'a>(kind: &Kind, key: Payload<'a>) -> Transcoded<Cow<'a, str>> {
    Ok(match (kind, IntegerType::of(kind)) {
        (_, Some(ty)) => ty.decode(key.number).to_string().into(),
        (Kind::Bool, _) => (key.number != 0).to_string().into(),
        _ => str::from_utf8(key.bytes).map_err(|_| malformed())?.into(),
    })
}

fn malformed() -> TranscodeError {
    invalid("the content of an `Any` does not have its type, so it has no JSON form: use the binary form")
}
