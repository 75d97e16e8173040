//! The names and the structure of `rpcnet::Tensor`.

use crate::{Field, Fields, Primitive, Type, TypeDefinition};

/// The types of elements, with their names on the wire.
const DTYPES: [(Primitive, &str); 10] = [
    (Primitive::I8, "i8"),
    (Primitive::I16, "i16"),
    (Primitive::I32, "i32"),
    (Primitive::I64, "i64"),
    (Primitive::U8, "u8"),
    (Primitive::U16, "u16"),
    (Primitive::U32, "u32"),
    (Primitive::U64, "u64"),
    (Primitive::F32, "f32"),
    (Primitive::F64, "f64"),
];

const NAME_START: &str = "rpcnet::Tensor<";

/// Returns the name of an element type on the wire.
pub(crate) fn dtype(element: Primitive) -> Option<&'static str> {
    DTYPES.iter().find(|(known, _)| *known == element).map(|(_, dtype)| *dtype)
}

/// Returns the reserved name that a tensor has for serde, and in serialized descriptions.
pub(crate) fn name(element: Primitive) -> String {
    format!("{NAME_START}{element}>")
}

/// Returns the type of the elements, if this is the [`name`] of a tensor.
pub(crate) fn element(name: &str) -> Option<Primitive> {
    let dtype = name.strip_prefix(NAME_START)?.strip_suffix('>')?;
    DTYPES.iter().find(|(_, known)| *known == dtype).map(|(element, _)| *element)
}

/// Returns the struct that a tensor is on the wire.
pub(crate) fn definition(element: Primitive) -> TypeDefinition {
    TypeDefinition::Struct(Fields::Named(vec![
        Field::new("dtype", Type::Text(element.to_string())),
        Field::new("shape", Type::List(Box::new(Type::Primitive(Primitive::U64)))),
        Field::new("data", Type::Binary),
    ]))
}
