//! Converts the content of a tensor. That of its guide may belong to a similar element of a set.

use serde::de::Error as _;

use crate::wire::codec::{decode::DecodeError, untyped::Token};

macro_rules! conversions {
    ($($Type:ident)*) => {
        /// Returns the `data` for the JSON text of `values`. `dtype` is encoded.
        pub(super) fn data(dtype: &[u8], values: &[u8]) -> Result<Vec<u8>, DecodeError> {
            $(if Token::of(dtype) == Some(Token::Text(stringify!($Type).as_bytes())) {
                let values: Vec<$Type> = serde_json::from_slice(values).map_err(|_| DecodeError::custom(INVALID))?;
                return Ok(values.into_iter().flat_map($Type::to_le_bytes).collect());
            })*
            Err(DecodeError::custom(INVALID))
        }

        /// Appends the JSON text of the `values` in `data`. Both arguments are encoded.
        pub(super) fn put_values(dtype: &[u8], data: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
            let Some(Token::Binary(data)) = Token::of(data) else { return Err(DecodeError::custom(INVALID)) };
            $(if Token::of(dtype) == Some(Token::Text(stringify!($Type).as_bytes())) {
                let values: Vec<_> = data.as_chunks().0.iter().copied().map($Type::from_le_bytes).collect();
                return serde_json::to_writer(out, &values).map_err(DecodeError::custom);
            })*
            Err(DecodeError::custom(INVALID))
        }
    };
}

conversions!(i8 i16 i32 i64 u8 u16 u32 u64 f32 f64);

const INVALID: &str = "the values of a tensor do not fit its type";
