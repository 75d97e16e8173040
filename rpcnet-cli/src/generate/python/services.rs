//! Writes the methods, clients and handler protocols of services.

use std::collections::BTreeMap;

use rpcnet_schema::{MethodDescription, Primitive, ServiceDescription, Type, TypeDefinition};

use super::{Module, definitions::pascal_case, has_default, other_than, text};
use crate::generate::{method_id, peer_schema::PeerSchema};

/// The bodies of a service's classes.
#[derive(Default)]
struct Classes {
    /// The constant with the description that servers compare.
    schema: Option<String>,
    methods: String,
    client: String,
    blocking: String,
    handler: String,
    bindings: Vec<String>,
}

impl<'a> Module<'a> {
    pub(super) fn services(&mut self) -> Result<String, String> {
        let mut code = String::new();
        let mut exceptions = BTreeMap::new();
        let input = self.input;
        for (service, schema) in &input.services {
            let mut classes = Classes::default();
            if let Some(schema) = schema {
                let constant = self.scope.add_private(&format!("_SCHEMA_{}", service.name));
                classes.methods += &format!("{constant} = {}\n", schema_of(schema));
                classes.schema = Some(constant);
            }
            let names: Vec<_> = service.methods.iter().map(|method| method.name.as_str()).collect();
            let names = self.members.members(&names, str::to_owned, input);
            for (method, name) in service.methods.iter().zip(&names) {
                let exception = self.exception(method, &mut exceptions, &mut code)?;
                let added = self.method(service, method, name, &exception, &mut classes);
                added.map_err(|error| format!("cannot generate `{}.{}`: {error}", service.name, method.name))?;
            }
            let [client, blocking, handler, server] = ["Client", "BlockingClient", "Handler", "Server"].map(|suffix| {
                self.scope.add(&format!("{}{suffix}", service.name.rsplit('.').next().unwrap_or("")), input)
            });
            code += &format!("\n\n{}", classes.methods);
            for (head, body) in [
                (format!("class {client}(rpcnet.Stub)"), classes.client),
                (format!("class {blocking}(rpcnet.BlockingStub)"), classes.blocking),
                (format!("class {handler}(typing.Protocol)"), classes.handler),
            ] {
                code += &text::class(&head, &service.documentation, &body);
            }
            let bindings = text::indented(&classes.bindings.join("\n"));
            let body = text::indented(&format!("super().__init__([\n{bindings}])"));
            let body = format!("def __init__(self, handler: {handler}) -> None:\n{body}");
            let documentation = "Offers a handler, in the `services` of a client or worker.";
            code += &text::class(&format!("class {server}(rpcnet.Service)"), documentation, &body);
        }
        Ok(code)
    }

    /// Returns the exception for the errors of a method's handler, and adds its class to `code` if it is new.
    /// `exceptions` has the classes so far, keyed by the annotation of their values.
    fn exception(
        &mut self,
        method: &'a MethodDescription,
        exceptions: &mut BTreeMap<String, String>,
        code: &mut String,
    ) -> Result<String, String> {
        if method.infallible {
            return Ok("rpcnet.ApplicationError".to_owned());
        }
        let input = self.input;
        let error = &method.error;
        let exception = exceptions.entry(self.spell(error)?.annotation).or_insert_with_key(|annotation| {
            let name = self.scope.add(&format!("{}Exception", exception_name(error)), input);
            let head = format!("class {name}(rpcnet.ApplicationError[\"{annotation}\"])");
            *code += &text::class(&head, "The error of a handler, whose value is `error`.", "");
            name
        });
        Ok(exception.clone())
    }

    fn method(
        &mut self,
        service: &ServiceDescription,
        method: &'a MethodDescription,
        name: &str,
        exception: &str,
        classes: &mut Classes,
    ) -> Result<(), String> {
        let constant = self.scope.add_private(&format!("_{}_{name}", service.name));
        self.members.reserve(&constant);
        let values = self.attributes(&method.arguments);
        // The parameters of a handler and of a client. A client also takes arrays.
        let mut received = String::new();
        let mut parameters = Vec::new();
        let mut fields = Vec::new();
        for (value, argument) in values.iter().zip(&method.arguments) {
            let member = self.spell_field(value, argument)?;
            received += &format!(", {value}: {}", member.spelling.annotation);
            parameters.push(format!(", {value}: {}", member.accepted()));
            fields.push(member.spelling.codec);
        }
        let response = self.spell(&method.response)?;
        let requests = method.requests.as_ref().map(|ty| self.spell(ty)).transpose()?;
        let array_requests = method.requests.as_ref().and_then(|ty| self.array_annotation(ty));
        let requests_name = other_than(&values, "requests");
        let mut settings = vec![
            text::literal(&format!("{}.{}", service.name, method.name)),
            format!("{:#018x}", method_id(service, method)),
            text::call("codec.Fields", fields),
            response.codec,
            self.spell(&method.error)?.codec,
            exception.to_owned(),
        ];
        settings.extend(requests.iter().map(|requests| format!("requests={}", requests.codec)));
        let flags = [("streams_responses", method.streams_responses), ("idempotent", method.idempotent)];
        settings.extend(text::flags(flags));
        settings.extend(method.timeout.map(|timeout| format!("timeout={}", timeout.as_secs_f64())));
        settings.extend(self.resumption(method)?);
        settings.extend(text::flags([("no_cancel", method.no_cancel)]));
        if !method.allowed_callers.is_empty() {
            settings.push(format!("allow={}", text::list(&method.allowed_callers)));
        }
        settings.extend(classes.schema.iter().map(|schema| format!("schema={schema}")));
        let item = response.annotation;
        let sent = self.array_annotation(&method.response).map_or_else(|| item.clone(), |it| format!("{it} | {item}"));
        classes.methods += &format!("{constant}: rpcnet.Method[{item}] = {}\n", text::call("rpcnet.Method", settings));

        // Only the last parameters can have defaults.
        let optional = method.arguments.iter().rev().take_while(|it| has_default(it) && requests.is_none()).count();
        let (required, optional) = parameters.split_at(parameters.len() - optional);
        let with_defaults = required.concat() + &optional.iter().map(|it| format!("{it} = None")).collect::<String>();
        let stream = |kinds: &[&str], arrays: Option<&String>| {
            let Some(requests) = &requests else { return String::new() };
            let annotation = arrays.into_iter().chain([&requests.annotation]).cloned().collect::<Vec<_>>().join(" | ");
            let kinds: Vec<_> = kinds.iter().map(|kind| format!("{kind}[{annotation}]")).collect();
            format!(", {requests_name}: {}", kinds.join(" | "))
        };
        let last = if requests.is_some() { format!(", {requests_name}") } else { String::new() };
        let arguments = format!("({constant}, [{}], self._options{last})", values.join(", "));
        let function = |is_async: bool, parameters: String, result: &str, body: &str| {
            let body = text::indented(&(text::docstring(&method.documentation) + body));
            format!("\n{}def {name}(self{parameters}) -> {result}:\n{body}", if is_async { "async " } else { "" })
        };
        let client = with_defaults.clone() + &stream(&["AsyncIterable", "Iterable"], array_requests.as_ref());
        let blocking = with_defaults + &stream(&["Iterable"], array_requests.as_ref());
        let handler = received + &stream(&["rpcnet.RequestStream"], None);
        // A handler that inherits from the protocol must not report success for a method that it lacks.
        let missing =
            format!("raise NotImplementedError({})", text::literal(&format!("{}.{}", service.name, method.name)));
        if method.streams_responses {
            let body = format!("return self._client._stream{arguments}");
            classes.client += &function(false, client, &format!("rpcnet.ResponseStream[{item}]"), &body);
            classes.blocking += &function(false, blocking, &format!("rpcnet.BlockingStream[{item}]"), &body);
            let result = format!("Iterable[{sent}] | AsyncIterator[{sent}] | Awaitable[AsyncIterator[{sent}]]");
            classes.handler += &function(false, handler, &result, &missing);
        } else {
            // mypy refuses `return` in a function whose type has no values.
            let definition = self.input.types.resolved_definition(&method.response);
            let is_never = matches!(definition, Some(TypeDefinition::Enum { variants, .. }) if variants.is_empty());
            let start = if is_never { "" } else { "return " };
            let call = format!("self._client._call{arguments}");
            classes.client += &function(true, client, &item, &format!("{start}await {call}"));
            classes.blocking += &function(false, blocking, &item, &format!("{start}{call}"));
            classes.handler += &function(false, handler, &format!("Awaitable[{sent}] | {sent}"), &missing);
        }
        classes.bindings.push(format!("({constant}, handler.{name}),"));
        Ok(())
    }

    /// Returns the settings with which the runtime resumes a stream.
    fn resumption(&self, method: &MethodDescription) -> Result<Vec<String>, String> {
        let Some(resume) = &method.resume else { return Ok(Vec::new()) };
        if method.arguments.iter().all(|argument| argument.name != *resume) {
            return Err(format!("it has no argument `{resume}` to resume with"));
        }
        let mut settings = Vec::from_iter(text::keyword("resume", Some(resume)));
        if let Some(cursor) = &method.cursor {
            let (fields, index) = self.input.types.cursor(method).ok_or_else(|| {
                format!("its items have no field `{cursor}` on the wire: the cursor must keep its name")
            })?;
            settings.extend(text::keyword("cursor", self.attributes(fields).get(index)));
        }
        Ok(settings)
    }
}

/// Returns the start of the name of a method's exception, which all methods with the same error type share.
fn exception_name(error: &Type) -> String {
    match error {
        Type::Named(name) => pascal_case(name),
        Type::Primitive(Primitive::Str) => "String".into(),
        Type::Primitive(Primitive::Unit) => "Unit".into(),
        ty => pascal_case(&ty.to_string()),
    }
}

fn schema_of(schema: &PeerSchema) -> String {
    let lines: Vec<_> = schema.lines.iter().map(|line| text::single_quoted(line)).collect();
    let arguments = [format!("{:#018x}", schema.service_id), format!("{:#018x}", schema.fingerprint), lines.join("\n")];
    text::call("rpcnet.Schema", arguments)
}
