//! The schemas of primitive types.

use rpcnet::reflection::Primitive;
use serde_json::{Value, json};

use super::schemas::documented;

pub(super) fn schema(primitive: Primitive) -> Value {
    let integer =
        |format: &str, min: i64, max: u64| json!({"type": "integer", "format": format, "minimum": min, "maximum": max});
    match primitive {
        Primitive::Bool => json!({"type": "boolean"}),
        Primitive::I8 => integer("int8", i8::MIN.into(), i8::MAX as u64),
        Primitive::I16 => integer("int16", i16::MIN.into(), i16::MAX as u64),
        Primitive::I32 => integer("int32", i32::MIN.into(), i32::MAX as u64),
        Primitive::U8 => integer("uint8", 0, u8::MAX.into()),
        Primitive::U16 => integer("uint16", 0, u16::MAX.into()),
        Primitive::U32 => integer("uint32", 0, u32::MAX.into()),
        Primitive::I64 => documented(integer("int64", i64::MIN, i64::MAX as u64), ROUNDED),
        Primitive::U64 => documented(integer("uint64", 0, u64::MAX), ROUNDED),
        Primitive::I128 => json!({"type": "integer", "format": "int128", "description": ROUNDED}),
        Primitive::U128 => json!({"type": "integer", "format": "uint128", "minimum": 0, "description": ROUNDED}),
        Primitive::F32 => json!({"type": "number", "format": "float", "minimum": -F32_MAX, "maximum": F32_MAX}),
        Primitive::F64 => json!({"type": "number", "format": "double"}),
        Primitive::Char => json!({"type": "string", "minLength": 1, "maxLength": 1}),
        Primitive::Str => json!({"type": "string"}),
        Primitive::Unit => json!({"type": "null"}),
        _ => json!({}),
    }
}

/// Returns the schema of a map's keys, which are strings in JSON. Returns `None` if all strings are valid.
pub(super) fn key(primitive: Primitive) -> Option<Value> {
    use Primitive::{Bool, Char, I8, I16, I32, I64, I128, U8, U16, U32, U64, U128};
    match primitive {
        Bool => Some(json!({"enum": ["false", "true"]})),
        I8 | I16 | I32 | I64 | I128 => Some(json!({"pattern": "^(0|-?[1-9][0-9]*)$"})),
        U8 | U16 | U32 | U64 | U128 => Some(json!({"pattern": "^(0|[1-9][0-9]*)$"})),
        Char => Some(schema(Char)),
        _ => None,
    }
}

const ROUNDED: &str = "JavaScript rounds integers beyond 2^53.";

/// `f32::MAX` as JSON writes it, which is slightly more than its exact value.
const F32_MAX: f64 = 3.402_823_5e38;
