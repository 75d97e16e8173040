//! Converts tensors between their forms in JSON and in messages, for the calls that do not send JSON.

use std::error::Error;

use rpcnet::{
    __internal::encoding::{decode_message, encode_message},
    Tensor,
    models::TensorElement,
};
use rpcnet_schema::{
    Primitive, Type, Value,
    walk::{Path, Visitor},
};

/// Gives each tensor in a value this form.
#[derive(Clone, Copy)]
pub(crate) enum TensorForm {
    Json,
    Message,
}

impl TensorForm {
    fn convert<T: TensorElement>(self, value: &Value) -> Result<Value, Box<dyn Error>> {
        let tensor: Tensor<T> = serde_json::from_str(&serde_json::to_string(value)?)?;
        if let Self::Json = self {
            return Ok(serde_json::from_str(&serde_json::to_string(&tensor)?)?);
        }
        let mut message: Value = decode_message(&encode_message(&tensor)?)?;
        if let Value::Map(entries) = &mut message
            && let Some((_, data)) = entries.iter_mut().find(|(key, _)| key.text() == Some("data"))
        {
            data.convert_to_binary();
        }
        Ok(message)
    }
}

impl Visitor for TensorForm {
    fn value(&mut self, ty: &Type, value: &mut Value, path: &Path) -> Result<(), String> {
        let (Type::TensorOf(element), Value::Map(_)) = (ty, &*value) else { return Ok(()) };
        let converted = match element {
            Primitive::I8 => self.convert::<i8>(value),
            Primitive::I16 => self.convert::<i16>(value),
            Primitive::I32 => self.convert::<i32>(value),
            Primitive::I64 => self.convert::<i64>(value),
            Primitive::U8 => self.convert::<u8>(value),
            Primitive::U16 => self.convert::<u16>(value),
            Primitive::U32 => self.convert::<u32>(value),
            Primitive::U64 => self.convert::<u64>(value),
            Primitive::F32 => self.convert::<f32>(value),
            Primitive::F64 => self.convert::<f64>(value),
            _ => return Ok(()),
        };
        *value = converted.map_err(|error| format!("cannot convert `{path}`: {error}"))?;
        Ok(())
    }
}
