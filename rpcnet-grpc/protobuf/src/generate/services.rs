//! Writes services, and the messages of their methods.

use std::collections::BTreeMap;

use prost_reflect::{Kind, MethodDescriptor, ServiceDescriptor, prost_types::method_options::IdempotencyLevel};
use rpcnet_schema::{MethodDescription, ServiceDescription, Type};

use super::{
    Generator,
    declarations::{Part, fields_of},
    fields::Usage,
    identity::{Sort, Subject},
    text,
};
use crate::{
    descriptors,
    names::{self, ERROR_DETAIL},
    shape::{Shape, UNIT},
};

pub(super) fn service_name(service: &ServiceDescription) -> String {
    let name = names::pascal(&service.name);
    if name.ends_with("Service") { name } else { name + "Service" }
}

/// A method that is being written.
struct Rpc<'a> {
    service: &'a ServiceDescription,
    method: &'a MethodDescription,
    name: String,
    /// Whether no other service has a method with this name.
    is_unique: bool,
    old: Option<MethodDescriptor>,
}

impl Generator<'_> {
    pub(super) fn service(&mut self, service: &ServiceDescription) -> String {
        let name = service_name(service);
        let old_services: Vec<_> = self.previous.iter().flat_map(|file| file.services()).collect();
        let old = names::find(&old_services, ServiceDescriptor::name, &name);
        let old_methods: Vec<_> = old.iter().flat_map(ServiceDescriptor::methods).collect();
        let old_methods = names::Index::new(&old_methods, MethodDescriptor::name);
        let mut methods: Vec<_> = service.methods.iter().collect();
        methods.sort_by_key(|method| &method.name);
        self.check_distinct(&service.name, methods.iter().map(|method| method.name.as_str()));

        let mut name_counts: BTreeMap<String, usize> = BTreeMap::new();
        for method in self.services.iter().flat_map(|service| &service.methods) {
            *name_counts.entry(names::pascal(&method.name)).or_default() += 1;
        }
        let mut body = String::new();
        for method in methods {
            let old = old_methods.find(&method.name).cloned();
            let name = old.as_ref().map_or_else(|| names::pascal(&method.name), |old| old.name().to_owned());
            let is_unique = name_counts.get(&name).is_none_or(|count| *count == 1);
            body += &self.rpc(&Rpc { service, method, name, is_unique, old }, &name_counts);
        }
        let name = old.as_ref().map_or(name.as_str(), ServiceDescriptor::name);
        text::comment(&service.documentation) + &text::block(&format!("service {name}"), &body)
    }

    /// `name_counts` has the number of methods with each name, in all services.
    fn rpc(&mut self, rpc: &Rpc<'_>, name_counts: &BTreeMap<String, usize>) -> String {
        let streams = [rpc.method.requests.is_some(), rpc.method.streams_responses];
        if let Some(old) = &rpc.old
            && [old.is_client_streaming(), old.is_server_streaming()] != streams
        {
            self.problems.push(format!(
                "`{}` would gain or lose a stream, which breaks its clients: give the method another name",
                old.full_name()
            ));
        }
        let [request_stream, response_stream] = streams.map(|is_stream| if is_stream { "stream " } else { "" });
        // A method hides a message with its name.
        let [request, response] = [self.request(rpc), self.response(rpc)]
            .map(|name| if name_counts.contains_key(&name) { format!(".{}.{name}", self.package) } else { name });
        let head = format!("rpc {}({request_stream}{request}) returns ({response_stream}{response})", rpc.name);
        let declaration = match idempotency(rpc) {
            IdempotencyLevel::IdempotencyUnknown => format!("{head};\n"),
            level => text::block(&head, &format!("option idempotency_level = {};", level.as_str_name())),
        };
        let detail = self.detail(rpc).map(|name| format!("// {ERROR_DETAIL}{name}\n")).unwrap_or_default();
        text::comment(&rpc.method.documentation) + &detail + &declaration
    }

    fn request(&mut self, rpc: &Rpc<'_>) -> String {
        const ROLE: &str = "Request";
        let old = rpc.old.as_ref().map(|old| Kind::Message(old.input()));
        let parts = match (&rpc.method.arguments[..], &rpc.method.requests) {
            ([only], None) if self.is_whole(rpc, ROLE, &only.name, &only.ty, old.as_ref()) => {
                return self.type_message(&only.ty, old);
            }
            (arguments, None) => arguments.iter().map(Part::of_field).collect(),
            ([], Some(item)) => return self.around(rpc, ROLE, "item", item, old),
            (arguments, Some(item)) => {
                let usage = Usage::Arguments(self.subject_of(rpc, "Arguments"), arguments.to_vec());
                vec![Part::new("arguments", &UNIT, usage), Part::new("item", item, Usage::Variant)]
            }
        };
        self.plain_message(&self.subject_of(rpc, ROLE), &parts, old)
    }

    fn response(&mut self, rpc: &Rpc<'_>) -> String {
        let old = rpc.old.as_ref().map(|old| Kind::Message(old.output()));
        self.around(rpc, "Response", "value", &rpc.method.response, old)
    }

    /// Declares a request or a response with one value.
    fn around(&mut self, rpc: &Rpc<'_>, role: &str, field: &str, ty: &Type, old: Option<Kind>) -> String {
        if self.is_whole(rpc, role, field, ty, old.as_ref()) {
            return self.type_message(ty, old);
        }
        let part = (!self.types.0.is_unit(ty)).then(|| Part::new(field, ty, Usage::Plain));
        self.plain_message(&self.subject_of(rpc, role), part.as_slice(), old)
    }

    /// Returns whether a struct is the message itself instead of its `field`: if it has the name of the message, or has
    /// been the message before.
    fn is_whole(&self, rpc: &Rpc<'_>, role: &str, field: &str, ty: &Type, old: Option<&Kind>) -> bool {
        let Shape::Struct(_) = self.types.shape(ty) else { return false };
        let name = self.subject(ty, Sort::Message).name;
        let Some(message) = old.and_then(Kind::as_message) else {
            return rpc.is_unique && name == format!("{}{role}", rpc.name);
        };
        let old_fields = fields_of(old);
        let has_its_name = message.name() == name;
        match names::find(&old_fields, |old| old.name(), field) {
            Some(wrapper) if wrapper.kind().as_message().is_some() => has_its_name && self.types.has_part(ty, field),
            _ => has_its_name || old_fields.iter().any(|old| self.types.has_part(ty, old.name())),
        }
    }

    /// Uses one of the two names that `buf lint` accepts.
    fn subject_of(&self, rpc: &Rpc<'_>, role: &str) -> Subject {
        let short = format!("{}{role}", rpc.name);
        let is_free = rpc.is_unique && !self.rust_names.contains(&short);
        let name = if is_free { short } else { service_name(rpc.service) + &short };
        Subject::message(format!("{role} of {}.{}", rpc.service.name, rpc.method.name), name)
    }

    /// Declares the message of a method's errors, if they have data.
    fn detail(&mut self, rpc: &Rpc<'_>) -> Option<String> {
        let error = Some(&rpc.method.error).filter(|error| !rpc.method.infallible && self.types.has_detail(error))?;
        let old = rpc.old.as_ref().and_then(|old| descriptors::message_near(old, &descriptors::error_detail(old)?));
        if let Shape::Undescribed = self.types.shape(error) {
            self.problems.push(self.types.advice(error));
            return None;
        }
        // A detail must be a message, so an enum without data is a oneof too.
        Some(self.type_message(error, old.map(Kind::Message)))
    }
}

/// Keeps the previous level while it is true, because `buf breaking` reports each change.
fn idempotency(rpc: &Rpc<'_>) -> IdempotencyLevel {
    match &rpc.old {
        _ if !rpc.method.idempotent => IdempotencyLevel::IdempotencyUnknown,
        Some(old) => old.method_descriptor_proto().options.clone().unwrap_or_default().idempotency_level(),
        None => IdempotencyLevel::Idempotent,
    }
}
