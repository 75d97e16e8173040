//! Refuses strings in the place of binary data, where the server cannot.
//!
//! The server's decoder refuses them, except in tagged enums and flattened fields. serde buffers these values, and
//! passes the UTF-8 of a string to the handler, so that base64 would arrive as ASCII text.

use hyper::StatusCode;
use rpcnet::{
    ErrorKind,
    reflection::{EnumRepresentation, Field, Fields, MethodDescription, ServiceDescription, Type, TypeDefinition},
};
use serde_json::Value;

use crate::{problem::Problem, types};

/// Returns whether the arguments of a method need [`check`].
pub(crate) fn needs_check(service: &ServiceDescription, method: &MethodDescription) -> bool {
    let all = types::reachable(service, method.arguments.iter().map(|argument| &argument.ty));
    // Any struct can be affected, because the description merges a flattened one into its parent.
    let in_definitions = all.iter().copied().filter(|ty| matches!(ty, Type::Named(_)));
    types::reachable(service, in_definitions).contains(&&Type::Binary)
}

/// Fails if the arguments have a string in the place of binary data. The server reports all other mistakes.
pub(crate) fn check(service: &ServiceDescription, method: &MethodDescription, arguments: &str) -> Result<(), Problem> {
    let search = Search { service, depth: 0, taken: &[] };
    if serde_json::from_str(arguments).is_ok_and(|arguments| search.in_named(&method.arguments, &arguments)) {
        let message = "cannot decode the arguments: expected bytes as a list of numbers, such as [104, 105]";
        return Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message));
    }
    Ok(())
}

/// Searches a value for a string in the place of binary data.
#[derive(Clone, Copy)]
struct Search<'a> {
    service: &'a ServiceDescription,
    /// The number of structs and enums around the value. A type can contain itself without any nesting in JSON.
    depth: usize,
    /// The entries of the value that belong to the types around it: tags, and the siblings of flattened fields.
    taken: &'a [&'a str],
}

impl Search<'_> {
    /// Searches an item or an entry of the current value.
    fn in_part(self, ty: &Type, part: &Value) -> bool {
        Search { taken: &[], ..self }.in_type(ty, part)
    }

    fn in_type(self, ty: &Type, value: &Value) -> bool {
        match (ty, value) {
            (Type::Binary, _) => value.is_string(),
            (Type::Optional(ty), _) => self.in_type(ty, value),
            (Type::List(ty) | Type::Array(ty, _), Value::Array(items)) => {
                items.iter().any(|item| self.in_part(ty, item))
            }
            (Type::Tuple(types), _) => self.in_tuple(types, value),
            (Type::Map(_, ty), Value::Object(entries)) => {
                entries.iter().any(|(name, item)| !self.taken.contains(&name.as_str()) && self.in_part(ty, item))
            }
            _ if self.depth >= DEPTH_MAX => false,
            _ => types::definition(self.service, ty)
                .is_some_and(|definition| Self { depth: self.depth + 1, ..self }.in_definition(definition, value)),
        }
    }

    fn in_definition(self, definition: &TypeDefinition, value: &Value) -> bool {
        match definition {
            TypeDefinition::Struct(fields) => self.in_fields(fields, value),
            TypeDefinition::Enum { tagging, variants } => variants.iter().any(|variant| {
                let in_data = |name: &str| {
                    value.get(name).is_some_and(|data| Search { taken: &[], ..self }.in_fields(&variant.fields, data))
                };
                match tagging {
                    EnumRepresentation::External => in_data(&variant.name),
                    EnumRepresentation::Internal(tag) if value[tag] == variant.name => {
                        Search { taken: &[self.taken, &[tag.as_str()]].concat(), ..self }
                            .in_fields(&variant.fields, value)
                    }
                    EnumRepresentation::Adjacent(tag, content) if value[tag] == variant.name => in_data(content),
                    // Only the server can tell which variant of an untagged enum accepts a value.
                    _ => false,
                }
            }),
            _ => false,
        }
    }

    fn in_fields(self, fields: &Fields, value: &Value) -> bool {
        match fields {
            Fields::Newtype(ty) => self.in_type(ty, value),
            Fields::Tuple(types) => self.in_tuple(types, value),
            Fields::Named(fields) => self.in_named(fields, value),
            _ => false,
        }
    }

    fn in_tuple(self, types: &[Type], value: &Value) -> bool {
        types.iter().zip(value.as_array().into_iter().flatten()).any(|(ty, item)| self.in_part(ty, item))
    }

    fn in_named(self, fields: &[Field], value: &Value) -> bool {
        let mut taken = self.taken.to_vec();
        for field in fields.iter().filter(|field| !field.flattened) {
            for name in field.aliases.iter().chain([&field.name]) {
                if value.get(name).is_some_and(|entry| self.in_part(&field.ty, entry)) {
                    return true;
                }
                taken.push(name);
            }
        }
        let flattened = || fields.iter().filter(|field| field.flattened).map(|field| &field.ty);
        // Beside another flattened field, it is unclear which entries a map gets.
        let mut clear = flattened().filter(|ty| !matches!(ty, Type::Map(..)) || flattened().count() == 1);
        clear.any(|ty| Search { taken: &taken, ..self }.in_type(ty, value))
    }
}

const DEPTH_MAX: usize = 128;
