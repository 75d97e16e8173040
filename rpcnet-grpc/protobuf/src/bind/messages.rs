//! Binds a message to a type, and checks that each of its fields has found a partner.

use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor, Value};
use rpcnet_schema::Type;

use super::{Binder, or_exclude};
use crate::{
    decode::flat_members,
    descriptors::{declared_type, has_own_default, is_packed, oneof_of},
    names,
    plan::{Codec, Field, FieldSlot, Label, Message, MessageId, Node, Usual},
    shape::{CHAIN_MAX, Shape},
};

const EXCLUDED: &str = "the server does not support this field: leave it unset";

/// A message that is being bound.
pub(super) struct Scope {
    pub(super) message: MessageDescriptor,
    /// The fields that still need a partner, sorted by number.
    pub(super) unbound: Vec<FieldDescriptor>,
    pub(super) denies_unknown: bool,
    slots: Vec<FieldSlot>,
}

impl Scope {
    pub(super) fn find(&self, name: &str) -> Option<FieldDescriptor> {
        names::find(&self.unbound, FieldDescriptor::name, name)
    }

    /// Returns the oneofs that have unbound fields.
    pub(super) fn oneofs(&self) -> Vec<OneofDescriptor> {
        let is_unbound = |oneof: &OneofDescriptor| oneof.fields().any(|field| self.unbound.contains(&field));
        self.message.oneofs().filter(|oneof| !oneof.is_synthetic() && is_unbound(oneof)).collect()
    }

    /// Marks a field as bound, and returns its plan.
    pub(super) fn take(&mut self, field: &FieldDescriptor, codec: Codec) -> Field {
        let slot = self.remove(field);
        let FieldSlot { ref name, number, wire_type, label, .. } = self.slots[slot];
        let usual = Usual::of(&codec, wire_type);
        Field { name: name.clone(), number, wire_type, label, slot, codec, usual, default: default_record(field) }
    }

    /// Returns the placeholder for a field whose mismatch has been reported.
    pub(super) fn skip(&mut self, field: &FieldDescriptor) -> Node {
        self.remove(field);
        Node::Unit
    }

    /// Lets requests that set this field fail.
    pub(super) fn refuse(&mut self, field: &FieldDescriptor, reason: &'static str) {
        let slot = self.remove(field);
        self.slots[slot].refusal = Some(reason);
    }

    /// Removes a field from the unbound ones, and returns the index of its slot.
    fn remove(&mut self, field: &FieldDescriptor) -> usize {
        self.unbound.retain(|other| other != field);
        self.slots.partition_point(|slot| slot.number < field.number())
    }
}

impl Binder<'_> {
    /// Returns the plan of a message for a type, which is made once.
    pub(super) fn message(&mut self, message: &MessageDescriptor, ty: &Type) -> MessageId {
        let key = (message.full_name().to_owned(), format!("{ty:?}"), self.direction);
        if let Some(id) = self.known.get(&key) {
            return *id;
        }
        self.known.insert(key, self.plan.len());
        self.add(message, &ty.to_string(), |binder, scope| binder.body(scope, ty))
    }

    /// Adds a message to the plan, and reports the fields that `body` leaves without a partner in `owner`.
    pub(super) fn add(
        &mut self,
        message: &MessageDescriptor,
        owner: &str,
        body: impl FnOnce(&mut Self, &mut Scope) -> Node,
    ) -> MessageId {
        let id = self.plan.len();
        self.plan.push(Message::default());
        if self.depth == CHAIN_MAX {
            self.report(format!("`{}` is inside {CHAIN_MAX} other messages: nest fewer types", message.full_name()));
            return id;
        }
        let mut scope = self.scope(message);
        self.depth += 1;
        let body = body(self, &mut scope);
        self.depth -= 1;
        self.report_unbound(&scope, owner);
        let oneofs = scope.slots.iter().filter_map(|slot| slot.oneof).max().map_or(0, |last| last + 1);
        let full_name = message.full_name().to_owned();
        let Scope { slots, denies_unknown, .. } = scope;
        let message = Message { full_name, slots, oneofs, denies_unknown, body, flat: None };
        self.plan[id] = Message { flat: flat_members(&message), ..message };
        id
    }

    fn report_unbound(&mut self, scope: &Scope, owner: &str) {
        for field in &scope.unbound {
            let name = field.full_name();
            let ty = declared_type(field);
            self.report(format!("`{name}` ({ty}) has no partner in `{owner}`: add it there, {}", or_exclude(name)));
        }
        let is_excluded = |name: &str| self.proto.exclusions.contains(name);
        for extension in scope.message.extensions().filter(|extension| !is_excluded(extension.full_name())) {
            let name = extension.full_name();
            let problem = format!("the extension `{name}` cannot be bound: make it a field, {}", or_exclude(name));
            self.findings.problems.push(problem);
        }
        for field in scope.message.fields().filter(|field| field.is_required() && is_excluded(field.full_name())) {
            let problem = format!("`{}` is required, so it cannot be excluded: add it to `{owner}`", field.full_name());
            self.findings.problems.push(problem);
        }
    }

    pub(super) fn scope(&self, message: &MessageDescriptor) -> Scope {
        let extensions = message.extensions().map(|extension| FieldSlot {
            name: extension.name().to_owned(),
            number: extension.number(),
            wire_type: extension.kind().wire_type(),
            label: Label::Explicit,
            oneof: None,
            refusal: Some(EXCLUDED),
        });
        let mut slots: Vec<_> = message.fields().map(|field| slot(&field)).chain(extensions).collect();
        slots.sort_by_key(|slot| slot.number);
        let mut unbound: Vec<_> = message.fields().collect();
        unbound.sort_by_key(FieldDescriptor::number);
        let mut scope = Scope { message: message.clone(), unbound, denies_unknown: false, slots };
        for field in message.fields().filter(|field| self.proto.exclusions.contains(field.full_name())) {
            scope.refuse(&field, EXCLUDED);
        }
        scope
    }

    /// Binds all fields of a message to a type.
    pub(super) fn body(&mut self, scope: &mut Scope, ty: &Type) -> Node {
        if let Some(node) = self.well_known(scope, ty) {
            return node;
        }
        let types = self.types;
        match (types.shape(ty), &scope.oneofs()[..]) {
            (Shape::Unit, _) => Node::Unit,
            (Shape::Struct(fields), _) => {
                let mut plan = self.structure(scope, &ty.to_string(), fields);
                let details = types.0.details(types.0.resolve(ty));
                plan.ignored.extend(details.into_iter().flat_map(|details| details.written_only.clone()));
                Node::Struct(plan)
            }
            (Shape::Tensor(element), _) => self.tensor(scope, element),
            (Shape::Tuple(parts), []) if parts.len() == scope.unbound.len() => {
                let fields = scope.unbound.clone();
                Node::Tuple(fields.iter().zip(parts).map(|(field, part)| self.field(scope, field, part)).collect())
            }
            (Shape::Enum(shape), [oneof]) => self.oneof(scope, oneof, shape),
            (Shape::Optional(inner), [oneof]) if let Shape::Enum(shape) = types.shape(inner) => {
                Node::Optional(Box::new(self.oneof(scope, oneof, shape)))
            }
            _ => self.wrapper(scope, ty),
        }
    }

    /// Binds the only field of a message to a type.
    pub(super) fn wrapper(&mut self, scope: &mut Scope, ty: &Type) -> Node {
        if let [only] = &scope.unbound[..] {
            let only = only.clone();
            return self.field(scope, &only, ty);
        }
        let remedy = match self.types.shape(ty) {
            Shape::Undescribed => self.types.advice(ty),
            Shape::Enum(_) => "use a struct with its fields, or give it exactly one oneof".to_owned(),
            _ => "use a struct with its fields".to_owned(),
        };
        self.report(format!("the message `{}` cannot stand for `{ty}`: {remedy}", scope.message.full_name()));
        scope.unbound.clear();
        Node::Unit
    }
}

fn slot(field: &FieldDescriptor) -> FieldSlot {
    let message = field.parent_message();
    let label = match field {
        _ if is_packed(field) => Label::Packed,
        _ if field.is_list() || field.is_map() => Label::Repeated,
        _ if field.is_required() => Label::Required,
        _ if field.supports_presence() || message.is_map_entry() => Label::Explicit,
        _ => Label::Implicit,
    };
    FieldSlot {
        name: field.name().to_owned(),
        number: field.number(),
        wire_type: field.kind().wire_type(),
        label,
        oneof: oneof_of(field).and_then(|own| message.oneofs().position(|oneof| oneof == own)),
        refusal: None,
    }
}

/// Returns a record with the value of an unset field, if that may differ from zero.
fn default_record(field: &FieldDescriptor) -> Vec<u8> {
    let value = match field.kind() {
        // prost leaves out the value of a map's entry if it is the default, even if that has required fields.
        Kind::Message(value) if field.parent_message().is_map_entry() => with_required_fields(&value, &mut Vec::new()),
        _ if has_own_default(field) => field.default_value(),
        _ => return Vec::new(),
    };
    let mut message = DynamicMessage::new(field.parent_message().clone());
    message.try_set_field(field, value).map(|()| message.encode_to_vec()).unwrap_or_default()
}

/// Returns a message whose required fields have their defaults. A field that repeats an `outer` message stays unset.
fn with_required_fields(descriptor: &MessageDescriptor, outer: &mut Vec<MessageDescriptor>) -> Value {
    let mut message = DynamicMessage::new(descriptor.clone());
    outer.push(descriptor.clone());
    for field in descriptor.fields().filter(FieldDescriptor::is_required) {
        match field.kind() {
            Kind::Message(inner) if outer.contains(&inner) => {}
            Kind::Message(inner) => message.set_field(&field, with_required_fields(&inner, outer)),
            _ => message.set_field(&field, field.default_value()),
        }
    }
    outer.pop();
    Value::Message(message)
}
