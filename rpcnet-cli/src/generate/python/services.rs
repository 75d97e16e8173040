//! Writes the methods, clients and handler protocols of services.

use std::collections::BTreeMap;

use rpcnet::reflection::{Fields, MethodDescription, Primitive, ServiceDescription, Type, TypeDefinition};

use super::{Module, Spelling, definitions::pascal_case, has_default, text};
use crate::generate::method_id;
use crate::generate::types::cursor_index;

/// The bodies of a service's classes.
#[derive(Default)]
struct Classes {
    methods: String,
    client: String,
    blocking: String,
    handler: String,
    bindings: Vec<String>,
}

impl Module<'_> {
    pub(super) fn services(&mut self, services: &[ServiceDescription]) -> Result<String, String> {
        let (mut code, mut exceptions) = (String::new(), BTreeMap::new());
        for service in services {
            let (mut classes, mut names) = (Classes::default(), self.members.clone());
            for method in &service.methods {
                let annotation = self.spell(&method.error)?.annotation;
                let exception = exceptions.entry(annotation).or_insert_with_key(|annotation| {
                    let name = self.scope.add(&format!("{}Exception", exception_name(method)));
                    let head = format!("class {name}(rpcnet.ApplicationError[\"{annotation}\"])");
                    code += &text::class(&head, "The error of a handler, whose value is `error`.", "");
                    name
                });
                let added = self.method(service, method, &names.add(&method.name), exception, &mut classes);
                added.map_err(|error| format!("cannot generate `{}.{}`: {error}", service.name, method.name))?;
            }
            let [client, blocking, handler, server] = ["Client", "BlockingClient", "Handler", "Server"]
                .map(|suffix| self.scope.add(&format!("{}{suffix}", service.name.rsplit('.').next().unwrap_or(""))));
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

    fn method(
        &mut self,
        service: &ServiceDescription,
        method: &MethodDescription,
        name: &str,
        exception: &str,
        classes: &mut Classes,
    ) -> Result<(), String> {
        let constant = self.declare(&format!("_{}_{name}", service.name));
        let mut scope = self.members.clone();
        let (mut values, mut parameters, mut fields) = (Vec::new(), Vec::new(), Vec::new());
        for argument in &method.arguments {
            let value = scope.add(&argument.name);
            let Spelling { annotation, codec } = self.spell_field(&value, argument)?;
            parameters.push(format!(", {value}: {annotation}"));
            values.push(value);
            fields.push(codec);
        }
        let (response, requests) = (self.spell(&method.response)?, method.requests.as_ref());
        let (requests, requests_name) = (requests.map(|ty| self.spell(ty)).transpose()?, scope.add("requests"));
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
        let item = response.annotation;
        classes.methods += &format!("{constant}: rpcnet.Method[{item}] = {}\n", text::call("rpcnet.Method", settings));

        // Only the last parameters can have defaults.
        let optional = method.arguments.iter().rev().take_while(|it| has_default(it) && requests.is_none()).count();
        let (required, optional) = parameters.split_at(parameters.len() - optional);
        let with_defaults = required.concat() + &optional.iter().map(|it| format!("{it} = None")).collect::<String>();
        let stream = |kinds: &[&str]| {
            let Some(Spelling { annotation, .. }) = &requests else { return String::new() };
            let kinds: Vec<_> = kinds.iter().map(|kind| format!("{kind}[{annotation}]")).collect();
            format!(", {requests_name}: {}", kinds.join(" | "))
        };
        let last = if requests.is_some() { format!(", {requests_name}") } else { String::new() };
        let arguments = format!("({constant}, [{}], self._options{last})", values.join(", "));
        let function = |is_async: bool, parameters: String, result: &str, body: &str| {
            let body = text::indented(&(text::docstring(&method.documentation) + body));
            format!("\n{}def {name}(self{parameters}) -> {result}:\n{body}", if is_async { "async " } else { "" })
        };
        let client = with_defaults.clone() + &stream(&["AsyncIterable", "Iterable"]);
        let (blocking, handler) =
            (with_defaults + &stream(&["Iterable"]), parameters.concat() + &stream(&["AsyncIterator"]));
        if method.streams_responses {
            let body = format!("return self._client._stream{arguments}");
            classes.client += &function(false, client, &format!("rpcnet.ResponseStream[{item}]"), &body);
            classes.blocking += &function(false, blocking, &format!("rpcnet.BlockingStream[{item}]"), &body);
            let result = format!("AsyncIterator[{item}] | Awaitable[AsyncIterator[{item}]]");
            classes.handler += &function(false, handler, &result, "...");
        } else {
            // mypy refuses `return` in a function whose type has no values.
            let definition = self.shapes.resolve(&method.response).1;
            let is_never = matches!(definition, Some(TypeDefinition::Enum { variants, .. }) if variants.is_empty());
            let (start, call) = (if is_never { "" } else { "return " }, format!("self._client._call{arguments}"));
            classes.client += &function(true, client, &item, &format!("{start}await {call}"));
            classes.blocking += &function(false, blocking, &item, &format!("{start}{call}"));
            classes.handler += &function(true, handler, &item, "...");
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
            let fields = match self.shapes.resolve(&method.response).1 {
                Some(TypeDefinition::Struct(Fields::Named(fields))) => &fields[..],
                _ => &[],
            };
            let index = cursor_index(fields, cursor).ok_or_else(|| {
                format!("its items have no field `{cursor}` on the wire: the cursor must keep its name")
            })?;
            settings.extend(text::keyword("cursor", self.attributes(fields).get(index)));
        }
        Ok(settings)
    }
}

/// Returns the start of the name of a method's exception, which all methods with the same error type share.
fn exception_name(method: &MethodDescription) -> String {
    match &method.error {
        Type::Named(name) => pascal_case(name),
        Type::Primitive(Primitive::Str) => "String".into(),
        _ => pascal_case(&method.name),
    }
}
