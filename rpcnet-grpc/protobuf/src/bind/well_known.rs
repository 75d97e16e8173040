//! Binds the well-known types that are more than a struct or a wrapper.

use prost_reflect::{Kind, MessageDescriptor};
use rpcnet_schema::{Native, Type};

use super::{Binder, messages::Scope};
use crate::{
    descriptors::TIMESTAMP,
    plan::{Codec, Name, Node, Oneof, Tagging, Variant},
    shape::{STRING, Shape},
    time::Time,
};

impl Binder<'_> {
    pub(super) fn well_known(&mut self, scope: &mut Scope, ty: &Type) -> Option<Node> {
        if let Some(time) = self.time(&scope.message, ty) {
            scope.unbound.clear();
            return Some(Node::Time(time));
        }
        let Shape::Json = self.types.shape(ty) else { return None };
        let json = Box::new(ty.clone());
        match scope.message.full_name() {
            "google.protobuf.Struct" => Some(self.wrapper(scope, &Type::Map(Box::new(STRING), json))),
            "google.protobuf.ListValue" => Some(self.wrapper(scope, &Type::List(json))),
            "google.protobuf.Value" => Some(self.json_value(scope, ty)),
            _ => None,
        }
    }

    pub(super) fn time(&self, message: &MessageDescriptor, ty: &Type) -> Option<Time> {
        const DURATION: &str = "google.protobuf.Duration";
        let ty = self.types.0.resolve(ty);
        // The types of pbjson-types and prost-wkt-types have the message's name, and the text of its JSON form.
        let is_namesake = matches!(ty, Type::Text(name) if *name == format!("{} (custom format)", message.name()));
        match (message.full_name(), self.types.0.native(ty)) {
            (TIMESTAMP, Some(Native::SystemTime)) => Some(Time::SinceEpoch),
            (TIMESTAMP, Some(Native::DateTime)) => Some(Time::Rfc3339),
            (TIMESTAMP, None) if is_namesake => Some(Time::Rfc3339),
            (DURATION, Some(Native::Duration)) => Some(Time::Duration),
            (DURATION, None) if is_namesake => Some(Time::SecondsText),
            _ => None,
        }
    }

    fn json_value(&mut self, scope: &mut Scope, json: &Type) -> Node {
        let mut variants = Vec::new();
        for field in scope.unbound.clone() {
            let codec = match field.kind() {
                Kind::Message(container) => Codec::Message(self.message(&container, json)),
                Kind::Double => Codec::JsonNumber,
                Kind::String => Codec::String,
                Kind::Bool => Codec::Bool,
                _ => Codec::JsonNull,
            };
            variants.push(Variant { name: Name::new(field.name()), field: scope.take(&field, codec), has_data: true });
        }
        Node::Oneof(Box::new(Oneof { name: "kind".to_owned(), tagging: Tagging::Json, variants, other: None }))
    }
}
