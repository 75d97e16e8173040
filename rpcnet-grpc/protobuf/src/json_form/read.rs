//! Converts the JSON form to the binary form.

use std::collections::BTreeSet;

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use prost::encoding::WireType;
use prost_reflect::{EnumDescriptor, Kind, MessageDescriptor};

use super::{
    cursor::Cursor,
    numbers,
    well_known::{self, Form, NULL_VALUE, TYPE_KEY, VALUE_KEY},
};
use crate::{
    descriptors::Declared,
    error::{TranscodeError, Transcoded, invalid},
    limits::{Depth, Effort},
    plan,
    wire::{self, IntegerType, PendingLength},
};

/// Reads the requests of one method.
pub(crate) struct JsonRequests {
    pub(crate) descriptor: MessageDescriptor,
    /// The enums that Rust receives as integers, so that no number can stand for an unknown name.
    pub(crate) integer_enums: BTreeSet<String>,
}

impl JsonRequests {
    pub(crate) fn to_binary(&self, plan: &[plan::Message], json: &[u8], depth: Depth) -> Transcoded<Vec<u8>> {
        /// Each `Any` around a value reads it once more, to find the type.
        const PASSES_MAX: usize = 8;
        let effort = Effort::new(json, PASSES_MAX);
        let mut reader = Reader { requests: self, plan, out: Vec::new(), effort, unknown: Unknown::Skipped };
        let mut json = Cursor::new(json)?;
        reader.message(&self.descriptor, &mut json, depth)?;
        json.end()?;
        Ok(reader.out)
    }
}

struct Reader<'a> {
    requests: &'a JsonRequests,
    plan: &'a [plan::Message],
    out: Vec<u8>,
    effort: Effort,
    unknown: Unknown,
}

/// The treatment of fields and enum values that the file lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unknown {
    /// As in the binary form.
    Skipped,
    /// The handler gets the bytes of an `Any`, which would keep them in the binary form.
    Refused,
}

impl Reader<'_> {
    fn message(&mut self, message: &MessageDescriptor, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        let depth = depth.deeper()?;
        match Form::of(message) {
            Form::Object => self.fields(message, json, None, depth),
            Form::OnlyField => self.field(&(&well_known::only_field(message)?).into(), json, depth),
            Form::Value => self.field(&(&well_known::field(message, kind_of_value(json)?)?).into(), json, depth),
            Form::Any => self.any(message, json, depth),
            Form::Timestamp | Form::Duration => {
                self.out.extend(well_known::read_time(message, &json.string()?)?);
                Ok(())
            }
            Form::FieldMask => {
                let number = well_known::only_field(message)?.number();
                for path in json.string()?.split(',').filter(|path| !path.is_empty()) {
                    self.text(number, &well_known::snake_case(path)?);
                }
                Ok(())
            }
        }
    }

    /// Reads an object with the fields of a message, and perhaps an `ignored` key.
    fn fields(
        &mut self,
        message: &MessageDescriptor,
        json: &mut Cursor<'_>,
        ignored: Option<&str>,
        depth: Depth,
    ) -> Transcoded {
        let mut numbers = Vec::new();
        let mut oneofs = Vec::new();
        json.object(|json, key| {
            let Some(field) = Declared::by_json_key(message, key) else {
                if Some(key) != ignored && self.refuses_unknown_fields(message) {
                    return Err(unknown_field(key));
                }
                return json.value().map(drop);
            };
            let can_be_null = !field.is_repeated && well_known::has_null(&field.kind);
            if !can_be_null && json.skip("null") {
                return Ok(());
            }
            if numbers.contains(&field.number) || field.oneof.as_ref().is_some_and(|oneof| oneofs.contains(oneof)) {
                return Err(invalid("the field or its oneof already has a value").within(key));
            }
            numbers.push(field.number);
            oneofs.extend(field.oneof.clone());
            self.field(&field, json, depth).map_err(|error| error.within(key))
        })
    }

    fn refuses_unknown_fields(&self, message: &MessageDescriptor) -> bool {
        let is_strict = |bound: &plan::Message| bound.denies_unknown && bound.full_name == message.full_name();
        self.unknown == Unknown::Refused || self.plan.iter().any(is_strict)
    }

    fn field(&mut self, field: &Declared, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        let start = self.out.len();
        let payload = match &field.kind {
            Kind::Message(entry) if entry.is_map_entry() => return self.map(field.number, entry, json, depth),
            _ if field.is_packed => {
                wire::write_key(&mut self.out, field.number, WireType::LengthDelimited);
                let payload = self.out.len();
                let length = PendingLength::start(&mut self.out);
                json.array(|json| self.value(&field.kind, json, depth))?;
                length.finish(&mut self.out);
                payload
            }
            _ if field.is_repeated => return json.array(|json| self.record(field, json, depth).map(drop)),
            _ => self.record(field, json, depth)?,
        };
        if !field.has_presence && self.out[payload..].iter().all(|byte| *byte == 0) {
            self.out.truncate(start);
        }
        Ok(())
    }

    /// Writes one value of a field with its key, and returns the position after that key.
    fn record(&mut self, field: &Declared, json: &mut Cursor<'_>, depth: Depth) -> Transcoded<usize> {
        wire::write_key(&mut self.out, field.number, field.wire_type);
        let payload = self.out.len();
        match &field.kind {
            Kind::Message(group) if field.wire_type == WireType::StartGroup => {
                self.message(group, json, depth)?;
                wire::write_key(&mut self.out, field.number, WireType::EndGroup);
            }
            kind => self.value(kind, json, depth)?,
        }
        Ok(payload)
    }

    fn map(&mut self, number: u32, entry: &MessageDescriptor, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        let [key_field, value_field] =
            [entry.map_entry_key_field(), entry.map_entry_value_field()].map(|it| Declared::from(&it));
        json.object(|json, key| {
            wire::write_key(&mut self.out, number, WireType::LengthDelimited);
            let length = PendingLength::start(&mut self.out);
            self.map_key(&key_field, key)?;
            self.record(&value_field, json, depth)?;
            length.finish(&mut self.out);
            Ok(())
        })
    }

    fn map_key(&mut self, field: &Declared, key: &str) -> Transcoded {
        let number = match (IntegerType::of(&field.kind), &field.kind) {
            (Some(ty), _) => numbers::integer(key, ty)?,
            (None, Kind::Bool) => {
                key.parse::<bool>().map_err(|_| invalid("expected `true` or `false` as a key"))?.into()
            }
            (None, _) => {
                self.text(field.number, key);
                return Ok(());
            }
        };
        wire::write_key(&mut self.out, field.number, field.wire_type);
        wire::write_number(&mut self.out, field.wire_type, number);
        Ok(())
    }

    fn text(&mut self, number: u32, text: &str) {
        wire::write_key(&mut self.out, number, WireType::LengthDelimited);
        wire::write_bytes(&mut self.out, text.as_bytes());
    }

    /// Writes a value without its key.
    fn value(&mut self, kind: &Kind, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        match kind {
            Kind::Message(message) => {
                let length = PendingLength::start(&mut self.out);
                self.message(message, json, depth)?;
                length.finish(&mut self.out);
            }
            Kind::String => wire::write_bytes(&mut self.out, json.string()?.as_bytes()),
            Kind::Bytes => wire::write_bytes(&mut self.out, &decode_base64(&json.string()?)?),
            scalar => {
                let number = self.number(scalar, json)?;
                wire::write_number(&mut self.out, scalar.wire_type(), number);
            }
        }
        Ok(())
    }

    /// Returns the number in the record of a scalar.
    fn number(&self, kind: &Kind, json: &mut Cursor<'_>) -> Transcoded<u64> {
        match (kind, IntegerType::of(kind)) {
            (Kind::Enum(values), _) if values.full_name() == NULL_VALUE && json.skip("null") => Ok(0),
            (Kind::Enum(values), _) if json.peek() == Some(b'"') => {
                Ok(IntegerType::Int32.encode(self.enum_number(values, &json.string()?)?.into()))
            }
            (_, Some(ty)) => numbers::integer(&json.number()?, ty),
            (Kind::Float, _) => Ok(numbers::float::<f32>(&json.number()?)?.to_bits().into()),
            (Kind::Double, _) => Ok(numbers::float::<f64>(&json.number()?)?.to_bits()),
            _ if json.skip("true") => Ok(1),
            _ if json.skip("false") => Ok(0),
            _ => Err(json.expected("`true` or `false`")),
        }
    }

    /// An unknown name becomes an unknown number, which reaches the variant with `#[serde(other)]` or is refused.
    fn enum_number(&self, values: &EnumDescriptor, name: &str) -> Transcoded<i32> {
        if let Some(value) = values.get_value_by_name(name) {
            return Ok(value.number());
        }
        let has_variants =
            self.unknown == Unknown::Skipped && !self.requests.integer_enums.contains(values.full_name());
        let unused = (0..=i32::MAX).rev().find(|number| values.get_value(*number).is_none());
        unused.filter(|_| has_variants).ok_or_else(|| invalid("the server does not know this value of the enum"))
    }

    fn any(&mut self, any: &MessageDescriptor, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        let Some(url) = self.type_url(*json)? else {
            return json.object(|_, _| Err(invalid(format!("an `Any` needs the key `{TYPE_KEY}`"))));
        };
        let content = well_known::content_of(any, &url)?;
        self.text(well_known::field(any, "type_url")?.number(), &url);
        wire::write_key(&mut self.out, well_known::field(any, "value")?.number(), WireType::LengthDelimited);
        let length = PendingLength::start(&mut self.out);
        let outer = std::mem::replace(&mut self.unknown, Unknown::Refused);
        self.content(&content, json, depth)?;
        self.unknown = outer;
        length.finish(&mut self.out);
        Ok(())
    }

    fn type_url(&mut self, mut json: Cursor<'_>) -> Transcoded<Option<String>> {
        let mut url = None;
        let bytes_before = json.bytes_left();
        json.object(|json, key| {
            match key {
                TYPE_KEY => url = Some(json.string()?.into_owned()),
                _ => drop(json.value()?),
            }
            Ok(())
        })?;
        self.effort.spend(bytes_before - json.bytes_left())?;
        Ok(url)
    }

    /// Writes the content of an `Any`. Libraries disagree on whether `Empty` has the key `value`.
    fn content(&mut self, content: &MessageDescriptor, json: &mut Cursor<'_>, depth: Depth) -> Transcoded {
        if Form::of(content) == Form::Object && content.full_name() != crate::descriptors::EMPTY {
            return self.fields(content, json, Some(TYPE_KEY), depth.deeper()?);
        }
        json.object(|json, key| match key {
            TYPE_KEY => json.value().map(drop),
            VALUE_KEY => self.message(content, json, depth),
            _ => Err(unknown_field(key)),
        })
    }
}

/// Returns the field of `google.protobuf.Value` for the next value.
fn kind_of_value(json: &mut Cursor<'_>) -> Transcoded<&'static str> {
    Ok(match json.peek().ok_or_else(|| json.expected("a value"))? {
        b'n' => "null_value",
        b't' | b'f' => "bool_value",
        b'"' => "string_value",
        b'[' => "list_value",
        b'{' => "struct_value",
        _ => "number_value",
    })
}

fn decode_base64(text: &str) -> Transcoded<Vec<u8>> {
    const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, LENIENT);
    const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT);
    STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).map_err(|_| invalid("expected base64"))
}

fn unknown_field(key: &str) -> TranscodeError {
    const QUOTED_BYTES_MAX: usize = 100;
    let is_quotable = key.len() <= QUOTED_BYTES_MAX && !key.contains(char::is_control);
    if is_quotable { invalid(format!("unrecognized field name '{key}'")) } else { invalid("unrecognized field name") }
}
