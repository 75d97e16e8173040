//! A generic value, for conversions between JSON and rpcnet messages.

use std::fmt;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, MapAccess, SeqAccess, Visitor},
    ser::SerializeMap,
};

/// A value like `serde_json::Value` that keeps the order of fields, and supports map keys of any type and 128-bit
/// integers.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "each variant is named after its kind of value")]
pub enum Value {
    Null,
    Bool(bool),
    Unsigned(u128),
    Negative(i128),
    Float(f64),
    Text(String),
    Binary(Vec<u8>),
    List(Vec<Value>),
    Map(Vec<(Value, Value)>),
}

impl Value {
    /// Returns the text, if the value is one.
    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Replaces a list of numbers with binary data, if each number fits into a byte.
    pub fn convert_to_binary(&mut self) {
        let Self::List(items) = self else { return };
        let byte = |item: &Self| if let Self::Unsigned(number) = item { u8::try_from(*number).ok() } else { None };
        if let Some(bytes) = items.iter().map(byte).collect() {
            *self = Self::Binary(bytes);
        }
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Unsigned(value) => match u64::try_from(*value) {
                Ok(value) => serializer.serialize_u64(value),
                Err(_) => serializer.serialize_u128(*value),
            },
            Self::Negative(value) => match i64::try_from(*value) {
                Ok(value) => serializer.serialize_i64(value),
                Err(_) => serializer.serialize_i128(*value),
            },
            Self::Float(value) => serializer.serialize_f64(*value),
            Self::Text(text) => serializer.serialize_str(text),
            Self::Binary(bytes) => serializer.serialize_bytes(bytes),
            Self::List(items) => serializer.collect_seq(items),
            Self::Map(entries) => {
                let mut map = serializer.serialize_map(Some(entries.len()))?;
                entries.iter().try_for_each(|(key, value)| map.serialize_entry(key, value))?;
                map.end()
            }
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        Value::deserialize(deserializer)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Unsigned(value.into()))
    }

    fn visit_u128<E: de::Error>(self, value: u128) -> Result<Value, E> {
        Ok(Value::Unsigned(value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        self.visit_i128(value.into())
    }

    fn visit_i128<E: de::Error>(self, value: i128) -> Result<Value, E> {
        Ok(u128::try_from(value).map_or(Value::Negative(value), Value::Unsigned))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        Ok(Value::Float(value))
    }

    /// Converts the number through its shortest decimal form, so that 0.1 does not become 0.10000000149011612.
    fn visit_f32<E: de::Error>(self, value: f32) -> Result<Value, E> {
        Ok(Value::Float(value.to_string().parse().unwrap_or(value.into())))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    /// Converts binary data to a list of numbers, as serde_json does, because JSON has no binary type.
    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Value, E> {
        Ok(Value::List(bytes.iter().map(|byte| Value::Unsigned((*byte).into())).collect()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Vec::new();
        while let Some(entry) = entries.next_entry()? {
            map.push(entry);
        }
        Ok(Value::Map(map))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_survives_a_round_trip() {
        for json in [r#"{"b":[null,true,-1,18446744073709551615,0.5],"a":{"1":"x"}}"#, "[]", "{}"] {
            let value: Value = serde_json::from_str(json).expect("valid JSON");
            assert_eq!(serde_json::to_string(&value).expect("a value with text keys"), json);
        }
    }

    #[test]
    fn lists_of_bytes_become_binary_data() {
        let check = |json: &str, expected: Value| {
            let mut value: Value = serde_json::from_str(json).expect("valid JSON");
            value.convert_to_binary();
            assert_eq!(value, expected, "{json}");
            assert_eq!(serde_json::to_string(&value).expect("a value"), json);
        };
        check("[1,255]", Value::Binary(vec![1, 255]));
        check("[1,256]", Value::List(vec![Value::Unsigned(1), Value::Unsigned(256)]));
        check("[]", Value::Binary(Vec::new()));
    }

    #[test]
    fn number_keys_and_binary_data_become_the_same_json_as_with_serde_json() {
        let bytes = AnyValue.visit_bytes::<serde_json::Error>(&[1, 2]).expect("any value");
        let map = Value::Map(vec![(Value::Unsigned(u128::MAX), bytes)]);
        let json = r#"{"340282366920938463463374607431768211455":[1,2]}"#;
        assert_eq!(serde_json::to_string(&map).expect("a key that is a number"), json);
    }
}
