//! Translates JSON Schemas into types and definitions.

use serde_json::{Map, Value, json};

use super::keywords::{self, documentation, list};
use crate::{
    description::{EnumRepresentation, Field, Fields, Primitive, ServiceDescription, Type, TypeDefinition, Variant},
    names::{capitalized, unused},
    warnings::Flaw,
};

/// Translates the schemas of one generator.
///
/// Many methods take a `place`, which becomes the name of a struct or enum that schemars has inlined there.
pub(super) struct Converter<'a> {
    definitions: &'a Map<String, Value>,
    /// Contains only types and their documentation.
    converted: ServiceDescription,
}

impl<'a> Converter<'a> {
    pub(super) fn new(definitions: &'a Map<String, Value>) -> Self {
        Self { definitions, converted: ServiceDescription::new("", "") }
    }

    /// Returns a description without methods that contains all definitions.
    pub(super) fn finish(mut self) -> ServiceDescription {
        for (name, schema) in self.sorted_definitions() {
            let definition = self.definition(schema, name);
            self.converted.types.insert(name.clone(), definition);
            self.converted.type_documentation.insert(name.clone(), documentation(schema));
            let values: Vec<_> = list(schema, "enum").iter().filter_map(Value::as_i64).collect();
            if schema["type"] == "integer" && !values.is_empty() {
                self.converted.type_details.entry(name.clone()).or_default().values = values;
            }
        }
        self.converted
    }

    fn sorted_definitions(&self) -> Vec<(&'a String, &'a Value)> {
        let mut definitions: Vec<_> = self.definitions.iter().collect();
        definitions.sort_by_key(|(name, _)| *name);
        definitions
    }

    pub(super) fn ty(&mut self, schema: &Value, place: &str) -> Type {
        if let Some(name) = keywords::reference(schema) {
            let scalar = self.definitions.get(&name).and_then(keywords::scalar);
            return scalar.filter(|ty| matches!(ty, Type::Binary | Type::TensorOf(_))).unwrap_or(Type::Named(name));
        }
        if let Some(value) = keywords::optional(schema) {
            return Type::Optional(Box::new(self.ty(&value, place)));
        }
        if let Some(scalar) = keywords::scalar(schema) {
            return scalar;
        }
        if let Some((key, value)) = keywords::map(schema) {
            return Type::Map(Box::new(key), Box::new(self.ty(value, place)));
        }
        if schema["type"] == "array" {
            return self.array(schema, place);
        }
        if keywords::is_struct(schema) || is_enum(schema) {
            return Type::Named(self.inlined(schema, place));
        }
        let is_any = schema.get("type").is_none() && !keywords::is_composed(schema);
        if is_any { Type::any_value() } else { Flaw::SeveralKinds.at(place) }
    }

    fn array(&mut self, schema: &Value, place: &str) -> Type {
        if let elements @ [_, ..] = list(schema, "prefixItems") {
            return Type::Tuple(elements.iter().map(|element| self.ty(element, place)).collect());
        }
        let item = Box::new(self.ty(&schema["items"], place));
        let length = schema["maxItems"].as_u64().filter(|length| *length == 0 || schema["minItems"] == *length);
        match length.and_then(|length| usize::try_from(length).ok()) {
            Some(length) => Type::Array(item, length),
            None => Type::List(item),
        }
    }

    /// Defines a struct or enum that has no name in the schema, and returns its name.
    fn inlined(&mut self, schema: &Value, place: &str) -> String {
        let name = unused(place, |name| self.definitions.contains_key(name) || self.converted.types.contains_key(name));
        // Reserves the name, because the definition may contain other inlined types.
        self.converted.types.insert(name.clone(), TypeDefinition::Struct(Fields::Opaque));
        let definition = self.definition(schema, &name);
        self.converted.types.insert(name.clone(), definition);
        name
    }

    fn definition(&mut self, schema: &Value, name: &str) -> TypeDefinition {
        if !is_enum(schema) {
            return TypeDefinition::Struct(self.data(schema, name));
        }
        let (tagging, variants) = match alternatives(schema) {
            [] => {
                let variants = keywords::names(schema).into_iter().map(|name| Variant::new(name, Fields::Unit));
                (EnumRepresentation::External, variants.collect())
            }
            alternatives => match keywords::tagging(alternatives).filter(|_| schema.get("oneOf").is_some()) {
                Some(tagging) => {
                    let variants = alternatives.iter().flat_map(|variant| self.tagged(&tagging, variant, name));
                    let variants = variants.collect();
                    (tagging, variants)
                }
                None => (EnumRepresentation::Untagged, self.untagged(alternatives, name)),
            },
        };
        TypeDefinition::Enum { tagging, variants }
    }

    /// Converts the data of a struct or variant.
    fn data(&mut self, schema: &Value, place: &str) -> Fields {
        if keywords::is_struct(schema) {
            return Fields::Named(self.fields(schema, None, place));
        }
        match self.ty(schema, place) {
            Type::Primitive(Primitive::Unit) => Fields::Unit,
            Type::Tuple(elements) if elements.len() > 1 => Fields::Tuple(elements),
            ty => Fields::Newtype(ty),
        }
    }

    /// Converts an alternative of a tagged enum, which can stand for several variants without data.
    fn tagged(&mut self, tagging: &EnumRepresentation, schema: &Value, owner: &str) -> Vec<Variant> {
        let variant =
            |name: &str, fields| Variant { documentation: documentation(schema), ..Variant::new(name, fields) };
        let name_in = |tag: &str| schema["properties"][tag]["const"].as_str().unwrap_or_default();
        let (name, content) = match tagging {
            EnumRepresentation::Internal(tag) => {
                let name = name_in(tag);
                return vec![variant(name, self.beside_tag(schema, tag, &format!("{owner}{}", capitalized(name))))];
            }
            EnumRepresentation::Adjacent(tag, content) => (name_in(tag), schema["properties"].get(content)),
            _ => match keywords::properties(schema).first() {
                Some((name, content)) => (*name, Some(*content)),
                None => return keywords::names(schema).into_iter().map(|name| variant(name, Fields::Unit)).collect(),
            },
        };
        let fields = match content.map(|content| self.data(content, &format!("{owner}{}", capitalized(name)))) {
            None => Fields::Unit,
            Some(Fields::Unit) => Fields::Newtype(Type::Primitive(Primitive::Unit)),
            Some(fields) => fields,
        };
        vec![variant(name, fields)]
    }

    /// Converts the data of a variant of an internally tagged enum.
    fn beside_tag(&mut self, schema: &Value, tag: &str, place: &str) -> Fields {
        let mut fields = self.fields(schema, Some(tag), place);
        if let Some((name, target)) = self.target(schema) {
            if keywords::is_struct(target) && fields.is_empty() {
                return Fields::Newtype(Type::Named(name));
            }
            let is_unnamed = keywords::map(target).is_some() || keywords::tensor(target).is_some();
            let ty = if is_unnamed { self.ty(target, place) } else { Type::Named(name) };
            add_flattened(&mut fields, "value", ty);
        }
        if fields.is_empty() { Fields::Unit } else { Fields::Named(fields) }
    }

    /// Follows references, which newtypes cause, and returns the last definition.
    fn target(&self, schema: &Value) -> Option<(String, &'a Value)> {
        let definition = |schema: &Value| {
            let name = keywords::reference(schema)?;
            self.definitions.get(&name).map(|target| (name, target))
        };
        // Limited, because a newtype can contain itself.
        std::iter::successors(definition(schema), |(_, target)| definition(target)).take(self.definitions.len()).last()
    }

    fn untagged(&mut self, alternatives: &[Value], owner: &str) -> Vec<Variant> {
        // If only the last variants have `#[serde(untagged)]`, only these have titles. The others form an enum.
        let count = alternatives.iter().take_while(|variant| variant.get("title").is_none()).count();
        let has_tagged = count > 0 && keywords::tagging(&alternatives[..count]).is_some();
        let (tagged, untagged) = alternatives.split_at(if has_tagged { count } else { 0 });
        let mut variants = Vec::new();
        if has_tagged {
            let name = self.inlined(&json!({"oneOf": tagged}), &format!("{owner}Tagged"));
            variants.push(Variant::new("Tagged", Fields::Newtype(Type::Named(name))));
        }
        for schema in untagged {
            let title = schema["title"].as_str().unwrap_or("Variant");
            let name = unused(title, |name| variants.iter().any(|variant| variant.name == name));
            let fields = self.data(schema, &format!("{owner}{}", capitalized(&name)));
            let documentation = schema["description"].as_str().unwrap_or_default().to_owned();
            variants.push(Variant { documentation, ..Variant::new(&name, fields) });
        }
        variants
    }

    /// Converts the properties of an object other than `tag`, and the parts that are flattened into it.
    fn fields(&mut self, schema: &Value, tag: Option<&str>, owner: &str) -> Vec<Field> {
        let tensor = keywords::tensor_within(schema);
        let is_own =
            |name: &str| Some(name) != tag && !(tensor.is_some() && keywords::TENSOR_PROPERTIES.contains(&name));
        let properties = keywords::properties(schema).into_iter().filter(|(name, _)| is_own(name));
        let field = |(name, property): (&str, &Value)| Field {
            optional: !list(schema, "required").iter().any(|required| required == name),
            denies_unknown: keywords::denies_unknown(schema),
            omitted: property["writeOnly"] == true,
            documentation: documentation(property),
            ..Field::new(name, self.ty(property, &format!("{owner}{}", capitalized(name))))
        };
        let mut fields = properties.map(field).collect();
        if let Some(tensor) = tensor {
            let is_required = list(schema, "required").iter().any(|required| required == "values");
            add_flattened(&mut fields, "tensor", if is_required { tensor } else { Type::Optional(Box::new(tensor)) });
        }
        self.flattened_enums(schema, owner, &mut fields);
        if let Some((key, value)) = keywords::other_entries(schema) {
            let value = self.ty(value, &format!("{owner}Extra"));
            add_flattened(&mut fields, "extra", Type::Map(Box::new(key), Box::new(value)));
        }
        fields
    }

    /// Adds a field for each enum that is flattened into an object. The schema contains neither the name of the field
    /// nor that of the enum.
    fn flattened_enums(&mut self, schema: &Value, owner: &str, fields: &mut Vec<Field>) {
        for keyword in ["oneOf", "anyOf"] {
            // An empty alternative stands for `None`.
            let (none, variants): (Vec<_>, Vec<_>) = list(schema, keyword).iter().partition(|one| **one == json!({}));
            let inner = match &*variants {
                [] => continue,
                [only] if !none.is_empty() && only.get("title").is_none() => (*only).clone(),
                _ => json!({keyword: variants}),
            };
            let field = match keywords::tagging(list(&inner, "oneOf")) {
                Some(EnumRepresentation::Internal(tag) | EnumRepresentation::Adjacent(tag, _)) => tag,
                _ => "variant".to_owned(),
            };
            let ty = Type::Named(self.flattened_enum(&inner, &format!("{owner}{}", capitalized(&field))));
            add_flattened(fields, &field, if none.is_empty() { ty } else { Type::Optional(Box::new(ty)) });
        }
        list(schema, "allOf").iter().for_each(|part| self.flattened_enums(part, owner, fields));
    }

    /// Returns the name of a flattened enum. It has its own name only if it is also used without `flatten`.
    fn flattened_enum(&mut self, schema: &Value, place: &str) -> String {
        let is_same = |other: &Value| is_enum(other) && alternatives(other) == alternatives(schema);
        if let Some(name) = self.definitions.iter().filter(|(_, other)| is_same(other)).map(|(name, _)| name).min() {
            return name.clone();
        }
        let name = self.inlined(schema, place);
        if let Some(TypeDefinition::Enum { tagging: EnumRepresentation::External, variants }) =
            self.converted.types.get_mut(&name)
        {
            // Within `flatten`, a variant without data is an entry whose value is `()`.
            let units = variants.iter_mut().filter(|variant| variant.fields == Fields::Unit);
            units.for_each(|variant| variant.fields = Fields::Newtype(Type::Primitive(Primitive::Unit)));
        }
        name
    }
}

fn alternatives(schema: &Value) -> &[Value] {
    list(schema, if schema.get("oneOf").is_some() { "oneOf" } else { "anyOf" })
}

fn is_enum(schema: &Value) -> bool {
    let is_choice = schema.get("type").is_none() && !alternatives(schema).is_empty();
    let is_name = schema["type"] == "string" && !keywords::names(schema).is_empty();
    *schema == false || is_name || (is_choice && keywords::optional(schema).is_none())
}

fn add_flattened(fields: &mut Vec<Field>, name: &str, ty: Type) {
    let field = Field::flattened(name, ty, fields);
    fields.push(field);
}
