//! Binds the fields of a struct, or the arguments of a method, by name.

use prost_reflect::{FieldDescriptor, OneofDescriptor};
use rpcnet_schema::{Field, Primitive, Type};

use super::{Binder, Direction, Reading, messages::Scope, or_exclude};
use crate::{
    descriptors::oneof_of,
    names,
    plan::{Absence, Codec, Flattened, Label, Member, Name, Node, Struct},
    shape::{Shape, tensor_fields},
};

impl Binder<'_> {
    pub(super) fn structure(&mut self, scope: &mut Scope, owner: &str, fields: &[Field]) -> Struct {
        let mut plan = Struct::new(scope.message.full_name(), Vec::new());
        scope.denies_unknown = fields.iter().any(|field| field.denies_unknown);
        for field in fields {
            match self.as_oneof(scope, field).or_else(|| self.as_field(scope, owner, field)) {
                Some(node) if field.flattened => {
                    let others = fields.iter().filter(|other| other.name != field.name);
                    let foreign_keys = others.flat_map(|other| self.types.keys(other)).collect();
                    plan.flattened.push(Flattened { node, foreign_keys });
                }
                Some(node) => {
                    self.check_omitted(scope.message.full_name(), field, &node);
                    let name = Name::with_others(&field.name, field.written_as.as_deref(), &field.aliases);
                    plan.members.push(Member { name, absence: absence(field, &node), node });
                }
                None => {
                    self.check_rust_only(scope.message.full_name(), owner, field);
                    plan.ignored.extend(self.types.keys(field));
                }
            }
        }
        plan
    }

    /// Binds an enum to the oneof with its name. A flattened enum has no name, so its variants identify the oneof.
    fn as_oneof(&mut self, scope: &mut Scope, field: &Field) -> Option<Node> {
        let types = self.types;
        let inner = if let Shape::Optional(inner) = types.shape(&field.ty) { Some(inner) } else { None };
        let ty = inner.unwrap_or(&field.ty);
        let Shape::Enum(shape) = types.shape(ty) else { return None };
        let oneofs = scope.oneofs();
        let oneof = match field.flattened {
            true => oneofs.into_iter().find(|oneof| oneof.fields().any(|member| types.has_part(ty, member.name()))),
            false => field.names().find_map(|name| names::find(&oneofs, OneofDescriptor::name, name)),
        }?;
        let node = self.oneof(scope, &oneof, shape);
        Some(if inner.is_some() { Node::Optional(Box::new(node)) } else { node })
    }

    fn as_field(&mut self, scope: &mut Scope, owner: &str, field: &Field) -> Option<Node> {
        let partner = [&field.name].into_iter().chain(field.names()).find_map(|name| scope.find(name))?;
        if let Some(oneof) = oneof_of(&partner).filter(|oneof| oneof.fields().len() > 1) {
            self.report(format!(
                "the oneof `{}` holds one value, but `{owner}` has separate fields: replace them by a field `{}` with \
                 an enum",
                oneof.full_name(),
                oneof.name()
            ));
        }
        Some(self.double_option(scope, &partner, field).unwrap_or_else(|| self.field(scope, &partner, &field.ty)))
    }

    /// Binds an `Option` whose absence differs from `None`, if its partner is a message around an optional value.
    fn double_option(&mut self, scope: &mut Scope, partner: &FieldDescriptor, field: &Field) -> Option<Node> {
        let Shape::Optional(inner) = self.types.shape(&field.ty) else { return None };
        let kind = partner.kind();
        let message = kind.as_message().filter(|message| message.fields().len() == 1)?;
        if !field.distinguishes_null || field.flattened || !partner.supports_presence() {
            return None;
        }
        let (reading, id) =
            self.either(self.readings(message, inner), Reading::Whole, |binder, reading| match reading {
                Reading::Wrapped => (reading, binder.message(message, &field.ty)),
                Reading::Whole => (reading, binder.message(message, inner)),
            });
        let node = Node::Single(scope.take(partner, Codec::Message(id)));
        Some(match reading {
            Reading::Wrapped => node,
            Reading::Whole => Node::Optional(Box::new(node)),
        })
    }

    /// Reports a field that clients would read as zero when Rust skips another value.
    fn check_omitted(&mut self, message: &str, field: &Field, node: &Node) {
        let Node::Single(partner) = node else { return };
        let has_same_zero = field.omits_zero && !matches!(partner.codec, Codec::I128 | Codec::U128);
        let is_skipped_by_value = field.omitted && !field.never_written && !has_same_zero;
        if self.direction == Direction::Response && is_skipped_by_value && partner.label == Label::Implicit {
            self.report(format!(
                "`{message}.{}` would be zero whenever Rust skips it: declare it `optional`, or remove \
                 `skip_serializing_if`",
                partner.name
            ));
        }
    }

    fn check_rust_only(&mut self, message: &str, owner: &str, field: &Field) {
        let Field { name, ty, .. } = field;
        let exclusion = format!("{message}.{}", names::snake(name));
        let may_be_missing = field.optional || field.uncertain || (field.flattened && matches!(ty, Type::Map(..)));
        if !self.excludes_rust_part(message, name) {
            self.report(format!(
                "`{name}: {ty}` of `{owner}` has no partner in `{message}`: add it there, {}",
                or_exclude(&exclusion)
            ));
        } else if self.direction == Direction::Request && !may_be_missing {
            self.report(format!(
                "`{exclusion}` is excluded, but requests need `{name}` of `{owner}`: make it an `Option`, or give it \
                 `#[serde(default)]`"
            ));
        }
    }

    pub(super) fn tensor(&mut self, scope: &mut Scope, element: Primitive) -> Node {
        let mut members = vec![Member::required("dtype", Node::Constant(Name::new(&element.to_string())))];
        for (name, ty) in tensor_fields() {
            match scope.find(name) {
                Some(field) => members.push(Member::required(name, self.field(scope, &field, &ty))),
                None => self.report(format!(
                    "`{}` stands for a tensor: give it `repeated uint64 shape` and `bytes data`",
                    scope.message.full_name()
                )),
            }
        }
        Node::Struct(Struct::new(scope.message.full_name(), members))
    }
}

fn absence(field: &Field, node: &Node) -> Absence {
    let has_own_default = match node {
        Node::Optional(_) => !field.distinguishes_null,
        Node::Single(partner) => !partner.default.is_empty(),
        _ => false,
    };
    if field.optional && !has_own_default {
        Absence::IfUnset
    } else if field.optional || field.omitted || field.uncertain {
        Absence::InResponses
    } else {
        Absence::Never
    }
}
