//! Spells Protobuf's names as prost does.

use heck::{ToSnakeCase, ToUpperCamelCase};
use prost_reflect::{EnumValueDescriptor, OneofDescriptor};

use super::modules::ModulePath;

/// Returns the name of a field, a method or a module.
pub(super) fn snake(name: &str) -> String {
    identifier(name.to_snake_case())
}

/// Returns the name of a type or a variant.
pub(super) fn pascal(name: &str) -> String {
    identifier(name.to_upper_camel_case())
}

/// Returns the module of a declaration: one level for each part of its package and each message around it.
pub(super) fn module_of(full_name: &str) -> ModulePath {
    let parent = full_name.rsplit_once('.').map(|(parent, _)| parent);
    parent.into_iter().flat_map(|parent| parent.split('.')).map(snake).collect()
}

/// Returns the name of the enum for a oneof, which shares its module with the nested types of the message.
pub(super) fn oneof(oneof: &OneofDescriptor) -> String {
    let name = pascal(oneof.name());
    let message = oneof.parent_message();
    let is_taken = message.child_messages().any(|nested| pascal(nested.name()) == name)
        || message.child_enums().any(|nested| pascal(nested.name()) == name);
    if is_taken { format!("{name}OneOf") } else { name }
}

/// Returns the variant for a value, without the name of its enum as a prefix.
pub(super) fn variant(value: &EnumValueDescriptor) -> String {
    let name = value.name().to_upper_camel_case();
    let rest = name.strip_prefix(&value.parent_enum().name().to_upper_camel_case());
    identifier(rest.filter(|rest| rest.starts_with(char::is_uppercase)).unwrap_or(&name).to_owned())
}

/// Returns the name that serde and the macro use for an identifier.
pub(super) fn unraw(identifier: &str) -> &str {
    identifier.trim_start_matches("r#")
}

fn identifier(name: String) -> String {
    match name.as_str() {
        "" => "__".to_owned(),
        "self" | "Self" | "super" | "crate" | "extern" => name + "_",
        word if KEYWORDS.split_ascii_whitespace().any(|keyword| keyword == word) => format!("r#{name}"),
        word if word.starts_with(|first: char| first.is_ascii_digit()) => format!("_{name}"),
        _ => name,
    }
}

const KEYWORDS: &str = "abstract as async await become box break const continue do dyn else enum false final fn for gen \
    if impl in let loop macro match mod move mut override priv pub ref return static struct trait true try type typeof \
    unsafe unsized use virtual where while yield";
