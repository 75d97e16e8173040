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
    // Any struct can be affected, because the description lists the fields of a flattened one as those of its parent.
    let in_definitions = all.iter().copied().filter(|ty| matches!(ty, Type::Named(_)));
    types::reachable(service, in_definitions).contains(&&Type::Binary)
}

/// Fails if the arguments have a string in the place of binary data. The server reports all other mistakes.
pub(crate) fn check(service: &ServiceDescription, method: &MethodDescription, arguments: &str) -> Result<(), Problem> {
    let search = Search { service, depth: 0 };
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
}

impl Search<'_> {
    fn in_type(self, ty: &Type, value: &Value) -> bool {
        match (ty, value) {
            (Type::Binary, _) => value.is_string(),
            (Type::Optional(ty), _) => self.in_type(ty, value),
            (Type::List(ty) | Type::Array(ty, _), Value::Array(items)) => {
                items.iter().any(|item| self.in_type(ty, item))
            }
            (Type::Tuple(types), _) => self.in_tuple(types, value),
            (Type::Map(_, ty), Value::Object(entries)) => entries.values().any(|item| self.in_type(ty, item)),
            _ if self.depth >= DEPTH_MAX => false,
            _ => types::definition(self.service, ty)
                .is_some_and(|definition| Self { depth: self.depth + 1, ..self }.in_definition(definition, value)),
        }
    }

    fn in_definition(self, definition: &TypeDefinition, value: &Value) -> bool {
        match definition {
            TypeDefinition::Struct(fields) => self.in_fields(fields, value),
            TypeDefinition::Enum { tagging, variants } => variants.iter().any(|variant| {
                let data = match tagging {
                    EnumRepresentation::External => value.get(&variant.name),
                    EnumRepresentation::Internal(tag) if value[tag] == variant.name => Some(value),
                    EnumRepresentation::Adjacent(tag, content) if value[tag] == variant.name => value.get(content),
                    // Only the server can tell which variant of an untagged enum accepts a value.
                    _ => None,
                };
                data.is_some_and(|data| self.in_fields(&variant.fields, data))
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
        types.iter().zip(value.as_array().into_iter().flatten()).any(|(ty, item)| self.in_type(ty, item))
    }

    fn in_named(self, fields: &[Field], value: &Value) -> bool {
        let Value::Object(entries) = value else { return false };
        let field_of = |name: &String| {
            fields.iter().find(|field| !field.flattened && (field.name == *name || field.aliases.contains(name)))
        };
        let flattened: Vec<_> = fields.iter().filter(|field| field.flattened).map(|field| &field.ty).collect();
        let in_entries = entries.iter().any(|(name, item)| match (field_of(name), &flattened[..]) {
            (Some(field), _) => self.in_type(&field.ty, item),
            (None, [Type::Map(_, ty)]) => self.in_type(ty, item),
            (None, _) => false,
        });
        in_entries || flattened.iter().any(|ty| !matches!(ty, Type::Map(..)) && self.in_type(ty, value))
    }
}

const DEPTH_MAX: usize = 128;
