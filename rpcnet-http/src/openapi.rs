//! Describes the services as an OpenAPI 3.1 document.

use rpcnet::reflection::{
    EnumRepresentation, Field, Fields, MethodDescription, Primitive, ServiceDescription, Type, TypeDefinition, Variant,
};
use serde_json::{Map, Value, json};

/// Returns the OpenAPI document for the services.
pub(crate) fn document(services: &[ServiceDescription]) -> Value {
    let (mut paths, mut schemas, mut tags) = (Map::new(), Map::new(), Vec::new());
    for service in services {
        let types = Types { service: &service.name };
        tags.push(json!({"name": service.name, "description": service.documentation}));
        for method in service.methods.iter().filter(|method| method.requests.is_none()) {
            let name = format!("{}.{}", service.name, method.name);
            paths.insert(format!("/{name}"), json!({"post": types.operation(&name, method)}));
        }
        for (name, definition) in &service.types {
            schemas.insert(types.id(name), types.definition(definition));
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {"title": "rpcnet", "version": "1"},
        "tags": tags,
        "paths": paths,
        "components": {"schemas": schemas},
    })
}

/// Converts the types of one service to JSON schemas.
struct Types<'a> {
    service: &'a str,
}

impl Types<'_> {
    fn operation(&self, name: &str, method: &MethodDescription) -> Value {
        let (content_type, meaning) = match method.streams_responses {
            true => ("text/event-stream", "A stream of values, each as the data of an event."),
            false => ("application/json", "The returned value."),
        };
        let mut arguments = self.object(&method.arguments);
        // Unlike unknown fields of a value, unknown arguments are errors.
        arguments["additionalProperties"] = json!(false);
        let error = json!({
            "type": "object",
            "properties": {
                "kind": {"type": "string"},
                "message": {"type": "string"},
                "executed": {"enum": ["no", "maybe", "yes"]},
                "class": {"type": "string"},
                "details": self.schema(&method.error),
            },
            "required": ["kind", "message", "executed"],
        });
        let mut operation = json!({
            "operationId": name,
            "tags": [self.service],
            "description": method.documentation,
            "requestBody": {
                "required": method.arguments.iter().any(|argument| !argument.optional),
                "content": {"application/json": {"schema": arguments}},
            },
            "responses": {
                "200": {"description": meaning, "content": {content_type: {"schema": self.schema(&method.response)}}},
                "default": {"description": "An error.", "content": {"application/json": {"schema": error}}},
            },
        });
        if method.resume.is_some() {
            let meaning = "The `id` of the event after which the stream continues.";
            operation["parameters"] = json!([{"name": "Last-Event-ID", "in": "header", "description": meaning, "schema": {"type": "string"}}]);
        }
        operation
    }

    /// Returns the name of a type in the document. Replaces characters that OpenAPI does not allow in such names.
    fn id(&self, name: &str) -> String {
        let allowed = |character: char| character.is_ascii_alphanumeric() || "._-".contains(character);
        format!("{}.{name}", self.service).replace(|character| !allowed(character), "_")
    }

    fn schema(&self, ty: &Type) -> Value {
        match ty {
            Type::Primitive(primitive) => self::primitive(*primitive),
            Type::Binary => json!({"type": "array", "items": {"type": "integer", "minimum": 0, "maximum": 255}}),
            Type::Text(name) => json!({"type": "string", "description": name}),
            Type::Optional(ty) => json!({"anyOf": [self.schema(ty), {"type": "null"}]}),
            Type::List(ty) => json!({"type": "array", "items": self.schema(ty)}),
            Type::Array(ty, length) => {
                json!({"type": "array", "items": self.schema(ty), "minItems": length, "maxItems": length})
            }
            Type::Tuple(types) => self.tuple(types),
            Type::Map(_, ty) => json!({"type": "object", "additionalProperties": self.schema(ty)}),
            Type::Named(name) => json!({"$ref": format!("#/components/schemas/{}", self.id(name))}),
            Type::Opaque { name, reason } => json!({"description": format!("{name}: {reason}")}),
            _ => json!({}),
        }
    }

    fn definition(&self, definition: &TypeDefinition) -> Value {
        match definition {
            TypeDefinition::Struct(fields) => self.fields(fields),
            TypeDefinition::Enum { tagging, variants } => {
                json!({"oneOf": variants.iter().map(|variant| self.variant(tagging, variant)).collect::<Vec<_>>()})
            }
            _ => json!({}),
        }
    }

    fn variant(&self, tagging: &EnumRepresentation, Variant { name, fields, .. }: &Variant) -> Value {
        let is_unit = matches!(fields, Fields::Unit);
        let tagged = |tag: &str| json!({"type": "object", "properties": {tag: {"const": name}}, "required": [tag]});
        match tagging {
            EnumRepresentation::External if is_unit => json!({"const": name}),
            EnumRepresentation::External => {
                json!({"type": "object", "properties": {name: self.fields(fields)}, "required": [name]})
            }
            EnumRepresentation::Internal(tag) if is_unit => tagged(tag),
            EnumRepresentation::Internal(tag) => json!({"allOf": [tagged(tag), self.fields(fields)]}),
            EnumRepresentation::Adjacent(tag, _) if is_unit => tagged(tag),
            EnumRepresentation::Adjacent(tag, content) => json!({
                "type": "object",
                "properties": {tag: {"const": name}, content: self.fields(fields)},
                "required": [tag, content],
            }),
            _ => json!({}),
        }
    }

    fn fields(&self, fields: &Fields) -> Value {
        match fields {
            Fields::Unit => json!({"type": "null"}),
            Fields::Newtype(ty) => self.schema(ty),
            Fields::Tuple(types) => self.tuple(types),
            Fields::Named(fields) => self.object(fields),
            _ => json!({}),
        }
    }

    fn tuple(&self, types: &[Type]) -> Value {
        let items: Vec<_> = types.iter().map(|ty| self.schema(ty)).collect();
        json!({"type": "array", "prefixItems": items, "minItems": types.len(), "maxItems": types.len()})
    }

    fn object(&self, fields: &[Field]) -> Value {
        let properties: Map<_, _> = fields.iter().map(|field| (field.name.clone(), self.schema(&field.ty))).collect();
        let required: Vec<_> = fields.iter().filter(|field| !field.optional).map(|field| &field.name).collect();
        json!({"type": "object", "properties": properties, "required": required})
    }
}

fn primitive(primitive: Primitive) -> Value {
    match primitive {
        Primitive::Bool => json!({"type": "boolean"}),
        Primitive::I8 | Primitive::I16 | Primitive::I32 => json!({"type": "integer", "format": "int32"}),
        Primitive::I64 => json!({"type": "integer", "format": "int64", "description": ROUNDED}),
        Primitive::I128 => json!({"type": "integer", "description": ROUNDED}),
        Primitive::U8 | Primitive::U16 | Primitive::U32 => json!({"type": "integer", "minimum": 0}),
        Primitive::U64 => json!({"type": "integer", "format": "uint64", "minimum": 0, "description": ROUNDED}),
        Primitive::U128 => json!({"type": "integer", "minimum": 0, "description": ROUNDED}),
        Primitive::F32 => json!({"type": "number", "format": "float"}),
        Primitive::F64 => json!({"type": "number", "format": "double"}),
        Primitive::Char => json!({"type": "string", "minLength": 1, "maxLength": 1}),
        Primitive::Str => json!({"type": "string"}),
        Primitive::Unit => json!({"type": "null"}),
        _ => json!({}),
    }
}

const ROUNDED: &str = "JavaScript rounds integers beyond 2^53.";
