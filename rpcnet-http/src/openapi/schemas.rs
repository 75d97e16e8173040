//! Converts the types of a service to JSON schemas.

use std::collections::HashMap;

use rpcnet::reflection::{
    EnumRepresentation, Fields, OTHER_VARIANTS, Primitive, ServiceDescription, Type, TypeDefinition, Variant,
};
use serde_json::{Map, Value, json};

use super::{
    names::Names,
    objects::{Object, label, one_string, published},
    primitives,
};

/// Whether the server reads or writes a value.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Direction {
    Request,
    Response,
}

impl Direction {
    /// Returns the name that a field or variant has on the wire.
    pub(super) fn name<'a>(self, read_as: &'a str, written_as: Option<&'a str>) -> &'a str {
        written_as.filter(|_| self == Self::Response).unwrap_or(read_as)
    }
}

/// The named schemas of a document.
#[derive(Default)]
pub(super) struct Components {
    names: Names,
    /// The references to the schemas of tensors, which all services share, by the type of their elements.
    tensors: Vec<(Primitive, Value)>,
    pub(super) schemas: Map<String, Value>,
}

impl Components {
    /// Adds a schema under a name like `wanted`, and returns a reference to it.
    pub(super) fn add(&mut self, wanted: &str, schema: Value) -> Value {
        let name = self.names.component(wanted);
        self.insert(&name, schema);
        reference(&name)
    }

    /// Returns a reference to the schema of a tensor.
    fn tensor(&mut self, element: Primitive) -> Value {
        if let Some((_, reference)) = self.tensors.iter().find(|(known, _)| *known == element) {
            return reference.clone();
        }
        let reference = self.add(&format!("Tensor.{element}"), Object::tensor(element).into_schema());
        self.tensors.push((element, reference.clone()));
        reference
    }

    fn insert(&mut self, name: &str, mut schema: Value) {
        // openapi-python-client fails on a component that is only a reference, such as that of a newtype.
        if let Some(target) = schema.as_object_mut().and_then(|schema| schema.remove("$ref")) {
            schema["anyOf"] = json!([{"$ref": target}]);
        }
        schema["title"] = name.into();
        self.schemas.insert(name.to_owned(), schema);
    }
}

/// The schemas of one service.
pub(super) struct Schemas<'a> {
    pub(super) service: &'a ServiceDescription,
    pub(super) components: &'a mut Components,
    /// The component of each struct and enum. Both directions have the same one if the type looks the same in both.
    names: HashMap<(&'a str, Direction), String>,
    /// The types whose components are referenced, but may not be written yet.
    pending: Vec<(String, Direction)>,
}

impl<'a> Schemas<'a> {
    pub(super) fn new(service: &'a ServiceDescription, components: &'a mut Components) -> Self {
        let mut names = HashMap::new();
        let one_way = service.types.iter().filter(|(_, definition)| is_one_way(definition));
        let differing = service.containing(one_way.map(|(name, _)| name.as_str()), |_| true);
        for name in service.types.keys() {
            let written = components.names.component(&format!("{}.{name}", service.name));
            let differs = differing.contains(name.as_str());
            let read = if differs { components.names.component(&format!("{written}.Input")) } else { written.clone() };
            names.extend([((name.as_str(), Direction::Request), read), ((name, Direction::Response), written)]);
        }
        Self { service, components, names, pending: Vec::new() }
    }

    /// Writes the components of all types that were referenced. Not recursive, because thousands of linked types would
    /// overflow the stack.
    pub(super) fn finish(mut self) {
        while let Some((name, way)) = self.pending.pop() {
            let component = self.names.get(&(&name, way)).filter(|name| !self.components.schemas.contains_key(*name));
            let (Some(component), Some(definition)) = (component.cloned(), self.service.types.get(&name)) else {
                continue;
            };
            let schema = match definition {
                TypeDefinition::Struct(fields) => self.fields(&component, fields, way),
                TypeDefinition::Enum { tagging, variants } => self.variants(&component, tagging, variants, way),
                _ => json!({}),
            };
            let documentation = self.service.type_documentation.get(&name).map_or("", String::as_str);
            self.components.insert(&component, documented(schema, documentation));
        }
    }

    pub(super) fn schema(&mut self, ty: &Type, way: Direction) -> Value {
        match ty {
            Type::Primitive(primitive) => primitives::schema(*primitive),
            Type::Binary => json!({"type": "array", "items": primitives::schema(Primitive::U8)}),
            Type::TensorOf(element) => self.components.tensor(*element),
            Type::Text(name) => json!({"type": "string", "description": name}),
            Type::Optional(ty) if matches!(**ty, Type::Optional(_) | Type::Primitive(Primitive::Unit)) => {
                self.schema(ty, way)
            }
            Type::Optional(ty) => json!({"anyOf": [self.schema(ty, way), {"type": "null"}]}),
            Type::List(ty) | Type::Set(ty) => json!({"type": "array", "items": self.schema(ty, way)}),
            Type::Array(ty, length) => {
                json!({"type": "array", "items": self.schema(ty, way), "minItems": length, "maxItems": length})
            }
            Type::Tuple(types) => self.tuple(types, way),
            Type::Map(key, ty) => {
                let mut schema = json!({"type": "object", "additionalProperties": self.schema(ty, way)});
                if let Type::Primitive(key) = **key
                    && let Some(key) = primitives::key(key)
                {
                    schema["propertyNames"] = key;
                }
                schema
            }
            Type::Named(name) => {
                self.pending.push((name.clone(), way));
                self.names.get(&(name, way)).map_or_else(|| json!({}), |component| reference(component))
            }
            Type::Opaque { name, reason } => json!({"description": format!("{name}: {reason}")}),
            _ => json!({}),
        }
    }

    /// Returns the schema of a variant's data. An object becomes a component.
    pub(super) fn variant_data(&mut self, name: &str, fields: &Fields, way: Direction) -> Value {
        let schema = self.fields(name, fields, way);
        if matches!(fields, Fields::Named(_)) { self.components.add(name, schema) } else { schema }
    }

    fn fields(&mut self, owner: &str, fields: &Fields, way: Direction) -> Value {
        match fields {
            Fields::Unit => json!({"type": "null"}),
            Fields::Newtype(ty) => self.schema(ty, way),
            Fields::Tuple(types) => self.tuple(types, way),
            Fields::Named(fields) => {
                let objects = self.objects(owner, fields, way, 0);
                self.any_object(owner, objects)
            }
            _ => json!({}),
        }
    }

    /// Returns the schema of an object that has one of several forms.
    pub(super) fn any_object(&mut self, owner: &str, objects: Vec<Object>) -> Value {
        match <[Object; 1]>::try_from(objects) {
            Ok([object]) => object.into_schema(),
            Err(objects) => {
                let add =
                    |object: Object| self.components.add(&format!("{owner}{}", object.suffix), object.into_schema());
                union("anyOf", objects.into_iter().map(add).collect())
            }
        }
    }

    fn variants(&mut self, owner: &str, tagging: &EnumRepresentation, variants: &[Variant], way: Direction) -> Value {
        let variants: Vec<_> = published(variants).collect();
        let wire_name = |variant: &Variant| way.name(&variant.name, variant.written_as.as_deref()).to_owned();
        let is_external = *tagging == EnumRepresentation::External;
        if is_external && !variants.is_empty() && variants.iter().all(|variant| variant.fields == Fields::Unit) {
            let described = variants.iter().filter(|variant| !variant.documentation.is_empty());
            let lines: Vec<_> =
                described.map(|variant| format!("- `{}`: {}", wire_name(variant), variant.documentation)).collect();
            let names: Vec<_> = variants.into_iter().map(wire_name).collect();
            return documented(json!({"type": "string", "enum": names}), &lines.join("\n"));
        }
        let mut schemas = Vec::new();
        for variant in &variants {
            let name = format!("{owner}.{}", label(variant));
            let schema = match (tagging, &variant.fields) {
                (EnumRepresentation::External, _) if variant.name == OTHER_VARIANTS => json!({}),
                (EnumRepresentation::External, Fields::Unit) => one_string(&wire_name(variant)),
                (EnumRepresentation::Untagged, Fields::Named(_)) => self.fields(&name, &variant.fields, way),
                (EnumRepresentation::Untagged, fields) => {
                    schemas.push(documented(self.fields(&name, fields, way), &variant.documentation));
                    continue;
                }
                _ => {
                    let objects = self.variant_objects(&name, tagging, variant, way, 0);
                    self.any_object(&name, objects)
                }
            };
            schemas.push(self.components.add(&name, documented(schema, &variant.documentation)));
        }
        let overlaps =
            *tagging == EnumRepresentation::Untagged || variants.iter().any(|variant| variant.name == OTHER_VARIANTS);
        union(if overlaps { "anyOf" } else { "oneOf" }, schemas)
    }

    fn tuple(&mut self, types: &[Type], way: Direction) -> Value {
        let items: Vec<_> = types.iter().map(|ty| self.schema(ty, way)).collect();
        let mut schema = json!({"type": "array", "minItems": types.len(), "maxItems": types.len()});
        match items.is_empty() {
            true => schema["items"] = json!({}),
            false => schema["prefixItems"] = items.into(),
        }
        schema
    }
}

/// Returns whether a type's own fields or variants are written differently than they are read.
fn is_one_way(definition: &TypeDefinition) -> bool {
    let in_fields = |fields: &Fields| match fields {
        Fields::Named(fields) => {
            fields.iter().any(|field| field.written_as.is_some() || field.omitted && !field.optional)
        }
        _ => false,
    };
    let renames_variant = match definition {
        TypeDefinition::Enum { variants, .. } => variants.iter().any(|variant| variant.written_as.is_some()),
        _ => false,
    };
    renames_variant || definition.data().into_iter().any(in_fields)
}

/// Returns a schema with the keyword `anyOf` or `oneOf`, which must not be empty.
fn union(keyword: &str, schemas: Vec<Value>) -> Value {
    if schemas.is_empty() { json!({"not": {}}) } else { json!({keyword: schemas}) }
}

fn reference(component: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{component}")})
}

/// Puts `documentation` before the description of a schema.
pub(super) fn documented(mut schema: Value, documentation: &str) -> Value {
    if !documentation.is_empty() {
        schema["description"] = match schema["description"].as_str() {
            Some(rest) => format!("{documentation}\n\n{rest}").into(),
            None => documentation.into(),
        };
    }
    schema
}
