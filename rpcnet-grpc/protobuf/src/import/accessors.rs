//! Writes the methods that prost gives to fields with an enum, and to optional scalars.

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::{
    Importer,
    defaults::literal,
    enums::distinct_values,
    messages::declared_fields,
    modules::block,
    names,
    types::{is_optional, path_to},
};
use crate::descriptors::oneof_of;

impl Importer {
    pub(super) fn accessors(&self, message: &MessageDescriptor, module: &[String]) -> String {
        let mut methods = Vec::new();
        for field in declared_fields(message).iter().filter(|field| oneof_of(field).is_none()) {
            match field.kind() {
                Kind::Enum(values) => methods.extend(self.enum_accessors(field, &values, module)),
                Kind::Message(_) => {}
                _ if is_optional(field) => methods.push(self.scalar_getter(field, module)),
                _ => {}
            }
        }
        methods.join("\n")
    }

    fn enum_accessors(&self, field: &FieldDescriptor, values: &EnumDescriptor, module: &[String]) -> Vec<String> {
        let name = names::snake(field.name());
        let ty = path_to(values.full_name(), values.name(), module);
        let number = field.default_value().as_enum_number();
        let default = distinct_values(values).iter().find(|value| Some(value.number()) == number).map(names::variant);
        let default =
            default.map_or_else(|| "unwrap_or_default()".to_owned(), |variant| format!("unwrap_or({ty}::{variant})"));
        let (returned, get, verb, set) = match field {
            _ if field.is_list() => (
                format!("impl {}<Item = {ty}> + '_", self.standard("iter::Iterator")),
                format!("self.{name}.iter().filter_map(|number| {ty}::try_from(*number).ok())"),
                "push",
                format!("self.{name}.push(value.into());"),
            ),
            _ if is_optional(field) => (
                ty.clone(),
                format!("self.{name}.and_then(|number| {ty}::try_from(number).ok()).{default}"),
                "set",
                format!("self.{name} = Some(value.into());"),
            ),
            _ => (
                ty.clone(),
                format!("{ty}::try_from(self.{name}).{default}"),
                "set",
                format!("self.{name} = value.into();"),
            ),
        };
        let mut methods = vec![block(&format!("pub fn {name}(&self) -> {returned}"), &get)];
        let setter = format!("{verb}_{}", names::unraw(&name));
        if field.parent_message().fields().all(|other| names::snake(other.name()) != setter) {
            methods.push(block(&format!("pub fn {setter}(&mut self, value: {ty})"), &set));
        }
        methods
    }

    fn scalar_getter(&self, field: &FieldDescriptor, module: &[String]) -> String {
        let name = names::snake(field.name());
        let ty = self.value_type(&field.kind(), module);
        let (returned, value) = match field.default_value() {
            Value::String(text) => ("&str".to_owned(), format!("as_deref().unwrap_or({text:?})")),
            Value::Bytes(bytes) => ("&[u8]".to_owned(), format!("as_deref().unwrap_or(b\"{}\")", bytes.escape_ascii())),
            number => (ty.clone(), format!("unwrap_or({})", literal(&number))),
        };
        block(&format!("pub fn {name}(&self) -> {returned}"), &format!("self.{name}.{value}"))
    }
}
