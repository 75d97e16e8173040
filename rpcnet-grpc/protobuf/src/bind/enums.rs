//! Binds the variants of an enum to the values of a Protobuf enum, or to the fields of a oneof.

use prost_reflect::{EnumDescriptor, EnumValueDescriptor, FieldDescriptor, OneofDescriptor};
use rpcnet_schema::{EnumRepresentation, Field, Fields, Type};

use super::{Binder, Direction, messages::Scope, or_exclude};
use crate::{
    names,
    plan::{Codec, Enum, Name, Node, Oneof, Other, Outdated, Tagging, Variant},
    shape::{EnumShape, Shape},
};

/// The name that an enum with `#[serde(other)]` receives for an unknown value.
const UNKNOWN_VARIANT: &str = "(unknown)";

impl Binder<'_> {
    pub(super) fn enumeration(&mut self, declared: &EnumDescriptor, shape: EnumShape<'_>) -> Codec {
        let (excluded, mut unbound): (Vec<_>, Vec<_>) = declared.values().partition(|value| self.is_excluded(value));
        let mut values = Vec::new();
        for variant in shape.variants() {
            let spellings = [format!("{}_{}", declared.name(), names::words(&variant.name)), variant.name.clone()];
            let find = |among: &[_]| spellings.iter().find_map(|it| names::find(among, EnumValueDescriptor::name, it));
            if let Some(value) = find(&unbound) {
                // With `allow_alias`, several names have one number.
                unbound.retain(|other| other.number() != value.number());
                values.push((value.number(), name_of(variant)));
            } else if find(&excluded).is_none() {
                self.check_rust_variant(declared.full_name(), shape, variant);
            }
        }
        unbound.iter().filter(|value| !is_unspecified(value)).for_each(|value| self.report_value(value, shape.name));
        values.sort_by_key(|(number, _)| *number);
        let excluded = excluded.iter().map(EnumValueDescriptor::number).collect();
        Codec::Enum(Box::new(Enum { values, excluded, other: other(declared.full_name(), shape) }))
    }

    /// Compares the numbers of an enum with `serde_repr`. A plain integer accepts all of them.
    pub(super) fn check_integer_enum(&mut self, declared: &EnumDescriptor, ty: &Type) {
        let numbers = self.types.integer_values(ty);
        if numbers.is_empty() {
            return;
        }
        for value in declared.values() {
            if !numbers.contains(&value.number().into()) && !is_unspecified(&value) && !self.is_excluded(&value) {
                self.report_value(&value, &ty.to_string());
            }
        }
        for number in numbers.iter().filter(|number| declared.values().all(|it| i64::from(it.number()) != **number)) {
            self.report(format!("the value {number} of `{ty}` has no partner in `{}`: add it", declared.full_name()));
        }
    }

    pub(super) fn oneof(&mut self, scope: &mut Scope, declared: &OneofDescriptor, shape: EnumShape<'_>) -> Node {
        self.findings.problems.extend(self.types.ambiguity(shape));
        if self.direction == Direction::Request && *shape.tagging == EnumRepresentation::Untagged {
            self.check_hidden_variants(shape);
        }
        let mut variants = Vec::new();
        for variant in shape.variants() {
            let unbound: Vec<_> = declared.fields().filter(|field| scope.unbound.contains(field)).collect();
            match names::find(&unbound, FieldDescriptor::name, &variant.name) {
                Some(field) => variants.push(Variant {
                    name: name_of(variant),
                    field: self.element(scope, &field, &shape.data(variant)),
                    has_data: variant.fields != Fields::Unit,
                }),
                None => self.check_rust_variant(scope.message.full_name(), shape, variant),
            }
        }
        let tagging = match shape.tagging {
            EnumRepresentation::External => Tagging::External,
            EnumRepresentation::Internal(tag) => Tagging::Internal(Name::new(tag)),
            EnumRepresentation::Adjacent(tag, content) => Tagging::Adjacent(Name::new(tag), Name::new(content)),
            _ => Tagging::Untagged,
        };
        let other = other(declared.full_name(), shape);
        Node::Oneof(Box::new(Oneof { name: declared.name().to_owned(), tagging, variants, other }))
    }

    /// Reports the untagged variants that would lose fields, because serde reads them as an earlier variant.
    fn check_hidden_variants(&mut self, shape: EnumShape<'_>) {
        let variants: Vec<_> = shape.variants().map(|variant| (&variant.name, shape.data(variant))).collect();
        for (index, (later, data)) in variants.iter().enumerate() {
            let hides = |(_, earlier): &&(_, Type)| reads_part_of(self.types.shape(earlier), self.types.shape(data));
            if let Some((earlier, _)) = variants[..index].iter().find(hides) {
                self.report(format!(
                    "serde reads the untagged variant `{later}` of `{}` as `{earlier}`, which drops fields: declare it \
                     first, or give the enum a tag",
                    shape.name
                ));
            }
        }
    }

    fn is_excluded(&self, value: &EnumValueDescriptor) -> bool {
        self.proto.exclusions.contains(&full_name(value))
    }

    fn report_value(&mut self, value: &EnumValueDescriptor, owner: &str) {
        let name = full_name(value);
        self.report(format!("`{name}` has no partner in `{owner}`: add a variant, {}", or_exclude(&name)));
    }

    fn check_rust_variant(&mut self, parent: &str, shape: EnumShape<'_>, variant: &rpcnet_schema::Variant) {
        if !shape.is_alias(variant) && !self.excludes_rust_part(parent, &variant.name) {
            self.report(format!(
                "the variant `{}` of `{}` has no partner in `{parent}`: add it there, {}",
                variant.name,
                shape.name,
                or_exclude(&format!("{parent}.{}", names::snake(&variant.name)))
            ));
        }
    }
}

/// Returns whether one struct accepts the values of another, and ignores some of their fields.
fn reads_part_of(read: Shape<'_>, written: Shape<'_>) -> bool {
    let (Shape::Struct(read), Shape::Struct(written)) = (read, written) else { return false };
    let accepts = |field: &Field| match written.iter().find(|other| field.is_named(&other.name)) {
        _ if field.denies_unknown || field.flattened => false,
        Some(other) => field.ty.without_options() == other.ty.without_options(),
        None => field.optional,
    };
    read.iter().all(accepts) && written.iter().any(|other| !read.iter().any(|field| field.is_named(&other.name)))
}

/// Returns the name of a value after that of its enum, which Protobuf's own full name lacks.
fn full_name(value: &EnumValueDescriptor) -> String {
    format!("{}.{}", value.parent_enum().full_name(), value.name())
}

/// Returns whether a value only stands for an unset field, so that it needs no variant.
fn is_unspecified(value: &EnumValueDescriptor) -> bool {
    let name = names::key(value.name());
    value.number() == 0 && ["unspecified", "unknown", "unset", "invalid"].iter().any(|word| name.contains(word))
}

fn name_of(variant: &rpcnet_schema::Variant) -> Name {
    Name::with_others(&variant.name, variant.written_as.as_deref(), &[])
}

fn other(declaration: &str, shape: EnumShape<'_>) -> Option<Other> {
    shape.is_open().then(|| Other { name: Name::new(UNKNOWN_VARIANT), outdated: Outdated::new(declaration) })
}
