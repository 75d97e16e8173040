//! Describes the request and the responses of a method.

use rpcnet::reflection::{MethodDescription, Type};
use serde_json::{Map, Value, json};

use super::{
    objects::Object,
    schemas::{Direction, Schemas, documented},
};
use crate::binary::is_binary;
use crate::call::Form;

/// The operations of one service.
pub(super) struct Operations<'a> {
    schemas: Schemas<'a>,
    /// A reference to the schema of error responses, for each type of the handlers' errors.
    problems: Vec<(&'a Type, Value)>,
}

impl<'a> Operations<'a> {
    pub(super) fn new(schemas: Schemas<'a>) -> Self {
        Self { schemas, problems: Vec::new() }
    }

    pub(super) fn finish(self) {
        self.schemas.finish();
    }

    pub(super) fn operation(&mut self, id: &str, method: &'a MethodDescription, form: Form) -> Value {
        let arguments = self.schemas.objects(id, &method.arguments, Direction::Request, 0);
        let mut arguments = self.schemas.any_object(id, arguments);
        for argument in method.arguments.iter().filter(|argument| is_binary(argument.ty.without_options())) {
            if let Some(schema) = arguments["properties"].get_mut(&argument.name) {
                *schema = json!({"anyOf": [{"type": "string", "contentEncoding": "base64"}, schema.take()]});
            }
        }
        // Unlike unknown fields of a value, unknown arguments are errors.
        arguments["additionalProperties"] = json!(false);
        let problem = self.problem(&method.error);
        let mut value = self.schemas.schema(&method.response, Direction::Response);
        if has_unnamed_tuple(&method.response) {
            value = self.schemas.components.add(&format!("{id}.Value"), value);
        }
        let success = match form {
            Form::Plain => response("The returned value.", JSON, value),
            Form::All => response("All items of the complete stream.", JSON, json!({"type": "array", "items": value})),
            Form::Events => response(EVENTS, "text/event-stream", self.event(id, value, &problem)),
        };
        let errors =
            ERRORS.iter().map(|(status, meaning)| ((*status).to_owned(), response(meaning, JSON, problem.clone())));
        let mut responses: Map<_, _> = errors.collect();
        responses.insert("200".into(), success);
        responses["401"]["headers"] = json!({"WWW-Authenticate": {"schema": {"type": "string"}}});
        let mut operation = json!({
            "operationId": id,
            "tags": [self.schemas.service.name],
            "description": method.documentation,
            "requestBody": {
                "required": method.arguments.iter().any(|argument| !argument.optional),
                "content": {JSON: {"schema": arguments}},
            },
            "responses": responses,
        });
        if method.resume.is_some() && form == Form::Events {
            let meaning = "The `id` of the event after which the stream continues.";
            let schema = json!({"type": "string"});
            operation["parameters"] =
                json!([{"name": "Last-Event-ID", "in": "header", "description": meaning, "schema": schema}]);
        }
        operation
    }

    fn problem(&mut self, details: &'a Type) -> Value {
        if let Some((_, reference)) = self.problems.iter().find(|(ty, _)| *ty == details) {
            return reference.clone();
        }
        let text = |meaning: &str| json!({"type": "string", "description": meaning});
        let schema = Object::default()
            .with("kind", text("The kind of the error, such as `APPLICATION` or `UNAUTHENTICATED`."), true)
            .with("message", text("The reason for the failure."), true)
            .with("executed", json!({"type": "string", "enum": ["no", "maybe", "yes"]}), true)
            .with("class", text("The class of the handler's error, such as `NOT_FOUND`."), false)
            .with("field", text("The path of an invalid argument, such as `order.lines[2].email`."), false)
            .with("reason", text("Why the argument in `field` is invalid."), false)
            .with("details", self.schemas.schema(details, Direction::Response), false);
        let service = &self.schemas.service.name;
        let name = match details {
            Type::Named(name) => format!("{service}.{name}.Failure"),
            _ => format!("{service}.Failure"),
        };
        let reference = self.schemas.components.add(&name, schema.into_schema());
        self.problems.push((details, reference.clone()));
        reference
    }

    /// Returns the schema of an event.
    ///
    /// OpenAPI 3.1 leaves its meaning open: generators apply it to the decoded data, and validators to an object with
    /// the fields `data`, `event` and `id`. So it permits both.
    fn event(&mut self, id: &str, item: Value, problem: &Value) -> Value {
        let events = [
            ("Item", Object::tagged("type", "item").with("item", item, true)),
            ("End", Object::tagged("type", "end")),
            ("Error", Object::tagged("type", "error").with("error", problem.clone(), true)),
        ];
        let components = &mut *self.schemas.components;
        let events = events.map(|(name, event)| components.add(&format!("{id}.{name}"), event.into_schema()));
        let decoded = components.add(&format!("{id}.Event"), json!({"oneOf": events}));
        let data = json!({"type": "string", "contentMediaType": JSON, "contentSchema": decoded});
        // The unused property lets TypeScript tell the alternatives apart by their `type`.
        let encoded =
            Object::default().with("data", data, true).with("type", json!({"type": "null"}), false).into_schema();
        let encoded =
            documented(encoded, "An event whose data is not decoded yet. Generated clients do not return it.");
        json!({"anyOf": [decoded, components.add(&format!("{id}.Encoded"), encoded)]})
    }
}

/// Returns whether the schema of a type has a tuple outside of components. schemathesis 4.32 fails on such responses.
fn has_unnamed_tuple(ty: &Type) -> bool {
    match ty {
        Type::Optional(part) | Type::List(part) | Type::Array(part, _) | Type::Map(_, part) => has_unnamed_tuple(part),
        _ => matches!(ty, Type::Tuple(_)),
    }
}

fn response(meaning: &str, content_type: &str, mut schema: Value) -> Value {
    // The title keeps schemathesis from inlining the component, which may contain a tuple.
    if let Some(name) = schema["$ref"].as_str().and_then(|target| target.rsplit('/').next()).map(str::to_owned) {
        schema["title"] = name.into();
    }
    json!({"description": meaning, "content": {content_type: {"schema": schema}}})
}

const JSON: &str = "application/json";

const EVENTS: &str = "Server-sent events. The stream is complete only if the `type` of the last one is `end`. A call \
                      that fails, even before its first item, ends with the `type` `error`.";

const ERRORS: &[(&str, &str)] = &[
    ("400", "The request is invalid."),
    ("401", "The token is missing or invalid."),
    ("403", "The caller lacks permission."),
    ("404", "The method or the requested entity does not exist."),
    ("408", "The request was sent too slowly."),
    ("409", "The request conflicts with the current state."),
    ("413", "The request is too large."),
    ("422", "The handler has returned an error without a class."),
    ("429", "The caller has exceeded a limit."),
    ("500", "The call has failed in the server or the gateway."),
    ("502", "The call was interrupted, and may have run."),
    ("503", "The service is unavailable."),
    ("504", "The call has taken too long."),
    // An entry without content would make the type of all errors `unknown` in TypeScript.
    ("default", "Another error. Malformed HTTP gets status 400, and too large headers 431, both without a body."),
];
