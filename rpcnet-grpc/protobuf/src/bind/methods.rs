//! Binds the requests, the response and the error of a method.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use rpcnet_schema::{MethodDescription, Type};

use super::{Binder, Direction, Reading, list, messages::Scope, or_exclude};
use crate::{
    descriptors::{self, is_well_known, oneof_of},
    json_form::JsonRequests,
    method::Method,
    names,
    plan::{Codec, Field, Label, Member, MessageId, Node, Struct},
    resume::Resume,
    shape::Shape,
    typed_error::ErrorType,
};

impl Binder<'_> {
    pub(super) fn method(
        &mut self,
        descriptor: &MethodDescriptor,
        partners: &names::Index<'_, MethodDescription>,
    ) -> Option<Method> {
        let service = &self.types.0;
        let full_name = descriptor.full_name();
        let Some(method) = partners.find(descriptor.name()).cloned() else {
            let wanted = names::snake(descriptor.name());
            let remedy = or_exclude(full_name);
            self.report(format!(
                "the method `{full_name}` has no partner: add `{wanted}` to `{}`, {remedy}",
                service.name
            ));
            return None;
        };
        let name = format!("{}.{}", service.name, method.name);
        let declared = call_kind(descriptor.is_client_streaming(), descriptor.is_server_streaming());
        let described = call_kind(method.requests.is_some(), method.streams_responses);
        if declared != described {
            self.report(format!(
                "`{full_name}` is {declared}, but `{name}` is {described}: give both the same streams"
            ));
        }

        self.direction = Direction::Request;
        let input = descriptor.input();
        let (arguments, item) = match &method.requests {
            None => (Some(self.arguments(&input, &method)), None),
            Some(item) if method.arguments.is_empty() => (None, Some(self.root(&input, item))),
            Some(item) => self.arguments_and_item(&input, &method, item).unzip(),
        };
        self.direction = Direction::Response;
        Some(Method {
            path: format!("{}/{}", descriptor.parent_service().full_name(), descriptor.name()),
            name,
            descriptor: descriptor.clone(),
            json: JsonRequests { descriptor: input, integer_enums: self.integer_enums.clone() },
            arguments,
            item,
            response: self.root(&descriptor.output(), &method.response),
            error: ErrorType::new(self.types, &method.error),
            detail: self.detail(descriptor, &method.error),
            resume: Resume::new(service, &method),
            description: method,
        })
    }

    /// Binds a result, an item or an error, which is the whole message or its only field.
    fn root(&mut self, message: &MessageDescriptor, ty: &Type) -> MessageId {
        let scope = self.scope(message);
        let [only] = &scope.unbound[..] else { return self.message(message, ty) };
        let is_wrapper = only.kind().as_message().is_some() && !self.types.has_part(ty, only.name());
        let likely = if is_wrapper { Reading::Wrapped } else { Reading::Whole };
        self.either(self.readings(message, ty), likely, |binder, reading| match reading {
            Reading::Wrapped => binder.add(message, &ty.to_string(), |binder, scope| binder.wrapper(scope, ty)),
            Reading::Whole => binder.message(message, ty),
        })
    }

    fn arguments(&mut self, message: &MessageDescriptor, method: &MethodDescription) -> MessageId {
        let owner = format!("{}.{}", self.types.0.name, method.name);
        let by_name = |binder: &mut Self| {
            binder
                .add(message, &owner, |binder, scope| Node::Struct(binder.structure(scope, &owner, &method.arguments)))
        };
        let [only] = &method.arguments[..] else { return by_name(self) };
        let can_be_whole = match self.types.shape(&only.ty) {
            Shape::Struct(_) | Shape::Tensor(_) | Shape::Unit => true,
            Shape::Enum(shape) => !shape.is_plain(),
            _ => is_well_known(message),
        };
        if !can_be_whole {
            return by_name(self);
        }
        let is_wrapper = self.scope(message).find(&only.name).is_some_and(|it| it.kind().as_message().is_some());
        let likely = if is_wrapper { Reading::Wrapped } else { Reading::Whole };
        self.either(self.readings(message, &only.ty), likely, |binder, reading| match reading {
            Reading::Wrapped => by_name(binder),
            Reading::Whole => binder.add(message, &only.ty.to_string(), |binder, scope| {
                one_argument(message, &only.name, binder.body(scope, &only.ty))
            }),
        })
    }

    /// Binds a oneof with one field for the arguments, and one for the items.
    fn arguments_and_item(
        &mut self,
        message: &MessageDescriptor,
        method: &MethodDescription,
        item: &Type,
    ) -> Option<(MessageId, MessageId)> {
        let scope = self.scope(message);
        let named = scope.find("arguments").or_else(|| scope.find(&method.arguments[0].name));
        let (head, tail) = match &scope.unbound[..] {
            [first, second] if oneof_of(first).is_some() && oneof_of(first) == oneof_of(second) => {
                if named.as_ref() == Some(second) { (second, first) } else { (first, second) }
            }
            _ => {
                self.report(format!(
                    "`{}` has no place for the arguments before the stream of `{}` ({}): make it a oneof of \
                     `arguments` and `item`, or move the arguments into the items",
                    message.full_name(),
                    method.name,
                    list(method.arguments.iter().map(|argument| &*argument.name))
                ));
                return None;
            }
        };
        let arguments = self.add(message, &method.name, |binder, scope| {
            scope.refuse(tail, "the first message of the stream must have the arguments");
            binder.leading_arguments(scope, head, method)
        });
        let item = self.add(message, &method.name, |binder, scope| {
            scope.refuse(head, "only the first message of the stream may have the arguments");
            required(binder.element(scope, tail, item))
        });
        Some((arguments, item))
    }

    fn leading_arguments(&mut self, scope: &mut Scope, field: &FieldDescriptor, method: &MethodDescription) -> Node {
        match (field.kind(), &method.arguments[..]) {
            (Kind::Message(inner), _) => required(scope.take(field, Codec::Message(self.arguments(&inner, method)))),
            (_, [only]) => {
                let value = required(self.element(scope, field, &only.ty));
                one_argument(&scope.message, &only.name, value)
            }
            _ => {
                self.report(format!("`{}` stands for several arguments: make it a message", field.full_name()));
                scope.skip(field)
            }
        }
    }

    /// Binds the message that the method's comment names, or else the one with the name of the error's type.
    fn detail(&mut self, method: &MethodDescriptor, error: &Type) -> Option<(String, MessageId)> {
        let message = match descriptors::error_detail(method) {
            Some(name) => descriptors::message_near(method, &name).or_else(|| {
                let method = method.full_name();
                self.report(format!("the error detail `{name}` of `{method}` is no message: correct the comment"));
                None
            }),
            None if self.types.has_detail(error) => {
                descriptors::message_near(method, &names::pascal(&error.to_string()))
            }
            None => None,
        }?;
        Some((message.full_name().to_owned(), self.root(&message, error)))
    }
}

fn required(field: Field) -> Node {
    Node::Single(Field { label: Label::Required, ..field })
}

fn one_argument(message: &MessageDescriptor, name: &str, value: Node) -> Node {
    Node::Struct(Struct::new(message.full_name(), vec![Member::required(name, value)]))
}

fn call_kind(streams_requests: bool, streams_responses: bool) -> &'static str {
    match (streams_requests, streams_responses) {
        (false, false) => "unary",
        (true, false) => "client-streaming",
        (false, true) => "server-streaming",
        (true, true) => "bidirectional",
    }
}
