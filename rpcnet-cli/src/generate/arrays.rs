//! Finds the lists that other languages can send from their arrays of numbers.

use rpcnet_schema::{Primitive, ServiceDescription, Type};

/// A list of numbers, or nested lists of them.
pub(super) struct NumberLists {
    pub(super) element: Primitive,
    /// The number of lists around each element.
    pub(super) rank: usize,
}

impl NumberLists {
    /// Looks through newtypes and an outer `Option`. `Vec<u8>` does not count, because it is binary data.
    pub(super) fn of(types: &ServiceDescription, ty: &Type) -> Option<Self> {
        let mut ty = types.resolve(ty);
        if let Type::Optional(value) = ty {
            ty = types.resolve(value);
        }
        for rank in 1..=RANK_MAX {
            ty = match ty {
                Type::List(item) if **item == Type::Primitive(Primitive::U8) => return None,
                Type::List(item) | Type::Array(item, _) => types.resolve(item),
                _ => return None,
            };
            if let Type::Primitive(element) = *ty {
                return element_name(element).map(|_| Self { element, rank });
            }
        }
        None
    }
}

/// Returns the name from which NumPy and JavaScript derive theirs, if they have arrays of this type.
pub(super) fn element_name(element: Primitive) -> Option<&'static str> {
    Some(match element {
        Primitive::I8 => "Int8",
        Primitive::I16 => "Int16",
        Primitive::I32 => "Int32",
        Primitive::I64 => "Int64",
        Primitive::U8 => "Uint8",
        Primitive::U16 => "Uint16",
        Primitive::U32 => "Uint32",
        Primitive::U64 => "Uint64",
        Primitive::F32 => "Float32",
        Primitive::F64 => "Float64",
        _ => return None,
    })
}

/// Ends the search in a list that contains itself.
const RANK_MAX: usize = 32;
