//! Describes values whose entries come from several types: flattened fields, and the variants of tagged enums.
//!
//! Generators support `allOf` only for plain objects. So each combination of variants becomes one plain object.

use rpcnet::reflection::{EnumRepresentation, Field, Fields, OTHER_VARIANTS, Primitive, Type, TypeDefinition, Variant};
use serde_json::{Map, Value, json};

use super::{
    primitives,
    schemas::{Direction, Schemas, documented},
};

/// One form that a JSON object can have.
#[derive(Clone, Default)]
pub(super) struct Object {
    /// The variants that lead to this form, each after a dot.
    pub(super) suffix: String,
    properties: Map<String, Value>,
    required: Vec<String>,
    /// The schemas of the other entries, one for each flattened map or unknown type.
    others: Vec<Value>,
}

impl Object {
    pub(super) fn with(mut self, name: &str, schema: Value, is_required: bool) -> Self {
        self.properties.insert(name.to_owned(), schema);
        if is_required && !self.required.iter().any(|required| required == name) {
            self.required.push(name.to_owned());
        }
        self
    }

    /// Returns an object whose property `tag` has the value `name`.
    pub(super) fn tagged(tag: &str, name: &str) -> Self {
        Self::default().with(tag, one_string(name), true)
    }

    /// Returns the form of a tensor in JSON.
    pub(super) fn tensor(element: Primitive) -> Self {
        const RANK_MAX: usize = 32;
        let shape = json!({"type": "array", "items": {"type": "integer", "minimum": 0}, "maxItems": RANK_MAX});
        let values = json!({"type": "array", "items": primitives::schema(element)});
        let shape = documented(shape, "The length of each dimension.");
        let values = documented(values, "The elements in row-major order. Their number is the product of `shape`.");
        Self::default().with("shape", shape, true).with("values", values, true)
    }

    fn with_others(schema: Value) -> Self {
        Self { others: vec![schema], ..Self::default() }
    }

    fn merged(&self, other: &Self) -> Self {
        let mut merged = self.clone();
        for (name, schema) in other.properties.iter().filter(|(name, _)| !self.properties.contains_key(*name)) {
            merged = merged.with(name, schema.clone(), other.required.contains(name));
        }
        merged.suffix += &other.suffix;
        merged.others.extend_from_slice(&other.others);
        merged
    }

    pub(super) fn into_schema(self) -> Value {
        let mut schema = json!({"type": "object", "properties": self.properties, "required": self.required});
        if let [others] = &self.others[..] {
            schema["additionalProperties"] = others.clone();
        }
        schema
    }
}

/// Returns the schema of a single string. Unlike `const`, all generators support `enum`.
pub(super) fn one_string(text: &str) -> Value {
    json!({"type": "string", "enum": [text]})
}

impl Schemas<'_> {
    /// Returns the forms of an object with these fields. `owner` is the start of the names of new components.
    pub(super) fn objects(&mut self, owner: &str, fields: &[Field], way: Direction, depth: usize) -> Vec<Object> {
        let mut own = Object::default();
        for field in fields.iter().filter(|field| !field.flattened) {
            let schema = documented(self.schema(&field.ty, way), &field.documentation);
            let is_required = !(field.optional || field.omitted && way == Direction::Response);
            own = own.with(way.name(&field.name, field.written_as.as_deref()), schema, is_required);
        }
        fields.iter().filter(|field| field.flattened).fold(vec![own], |objects, field| {
            let mut more = self.entries(owner, &field.ty, way, depth + 1);
            if field.omitted && !matches!(field.ty, Type::Optional(_) | Type::Map(..)) {
                more.push(Object::default());
            }
            combinations(&objects, &more)
        })
    }

    /// Returns the forms of a variant as an object. An external unit variant has this form only if it is flattened.
    pub(super) fn variant_objects(
        &mut self,
        owner: &str,
        tagging: &EnumRepresentation,
        variant: &Variant,
        way: Direction,
        depth: usize,
    ) -> Vec<Object> {
        let name = way.name(&variant.name, variant.written_as.as_deref());
        let mut data = || self.variant_data(&format!("{owner}.Fields"), &variant.fields, way);
        match tagging {
            EnumRepresentation::Internal(tag) | EnumRepresentation::Adjacent(tag, _) if name == OTHER_VARIANTS => {
                vec![unknown().with(tag, json!({"type": "string"}), true)]
            }
            _ if name == OTHER_VARIANTS => vec![unknown()],
            EnumRepresentation::External => vec![Object::default().with(name, data(), true)],
            EnumRepresentation::Adjacent(tag, _) if variant.fields == Fields::Unit => vec![Object::tagged(tag, name)],
            EnumRepresentation::Adjacent(tag, content) => {
                vec![Object::tagged(tag, name).with(content, data(), variant.fields != Fields::Opaque)]
            }
            EnumRepresentation::Internal(tag) => {
                combinations(&[Object::tagged(tag, name)], &self.field_entries(owner, &variant.fields, way, depth))
            }
            _ => self.field_entries(owner, &variant.fields, way, depth),
        }
    }

    /// Returns the forms of the entries that a type adds to the object around it.
    fn entries(&mut self, owner: &str, ty: &Type, way: Direction, depth: usize) -> Vec<Object> {
        match (ty, self.service.definition(ty)) {
            _ if depth > DEPTH_MAX => vec![unknown()],
            (Type::TensorOf(element), _) => vec![Object::tensor(*element)],
            (Type::Map(_, value), _) => vec![Object::with_others(self.schema(value, way))],
            (Type::Optional(ty), _) if matches!(**ty, Type::Map(..)) => self.entries(owner, ty, way, depth),
            (Type::Optional(ty), _) => [self.entries(owner, ty, way, depth), vec![Object::default()]].concat(),
            (_, Some(TypeDefinition::Struct(fields))) => self.field_entries(owner, fields, way, depth),
            (_, Some(TypeDefinition::Enum { tagging, variants })) => {
                let mut objects = Vec::new();
                for variant in published(variants) {
                    let suffix = format!(".{}", label(variant));
                    let forms = self.variant_objects(&format!("{owner}{suffix}"), tagging, variant, way, depth);
                    objects
                        .extend(forms.into_iter().map(|form| Object { suffix: suffix.clone() + &form.suffix, ..form }));
                }
                objects
            }
            _ => vec![unknown()],
        }
    }

    fn field_entries(&mut self, owner: &str, fields: &Fields, way: Direction, depth: usize) -> Vec<Object> {
        match fields {
            Fields::Unit => vec![Object::default()],
            Fields::Newtype(ty) => self.entries(owner, ty, way, depth + 1),
            Fields::Named(fields) => self.objects(owner, fields, way, depth),
            _ => vec![unknown()],
        }
    }
}

/// Returns the variants that can be on the wire. The one for all unknown names counts only if it stands for real ones.
pub(super) fn published(variants: &[Variant]) -> impl Iterator<Item = &Variant> {
    variants.iter().filter(|variant| variant.name != OTHER_VARIANTS || variant.fields != Fields::Unit)
}

/// Returns the name of a variant in the names of components.
pub(super) fn label(variant: &Variant) -> &str {
    if variant.name == OTHER_VARIANTS { "Other" } else { &variant.name }
}

fn unknown() -> Object {
    Object::with_others(json!({}))
}

/// Merges each of `objects` with each of `more`. If that would be too many, the entries of `more` are not described.
fn combinations(objects: &[Object], more: &[Object]) -> Vec<Object> {
    let fallback = [unknown()];
    let more = if objects.len() * more.len() > FORMS_MAX { &fallback } else { more };
    objects.iter().flat_map(|object| more.iter().map(|other| object.merged(other))).collect()
}

const FORMS_MAX: usize = 256;

/// The number of nested types whose entries are merged. A type can contain itself.
const DEPTH_MAX: usize = 4;
