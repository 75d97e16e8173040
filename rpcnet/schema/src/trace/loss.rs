//! The parts of a service's types that cannot cross a call, and which of them the service must accept by name.

use std::{cell::LazyCell, collections::BTreeSet, iter};

use crate::{MethodDescription, ServiceDescription, Type, names::printable};

/// A field, argument or variant that cannot cross a call.
#[derive(PartialEq)]
pub(super) struct Loss {
    pub(super) owner: Owner,
    /// The name in messages and in the option `accept_loss`, such as `User.password`.
    pub(super) part: String,
    pub(super) kind: LossKind,
    /// The cause and its remedy.
    pub(super) sentence: String,
}

/// The value that contains a lost part.
#[derive(Clone, PartialEq)]
pub(super) enum Owner {
    /// The struct or enum with this name.
    Type(String),
    /// The request of a method, for an argument or a streamed request.
    Request,
    /// The response of a method, for its value or its error.
    Response,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum LossKind {
    /// The sender leaves the field out.
    Unwritten,
    /// The sender writes a placeholder for the text.
    Masked,
    /// The receiver drops the field.
    Unread,
    /// The receiver does not know the name that the sender writes, and takes the default.
    Misnamed,
    /// Like `Noted`, for a part that is never written. The type may be meant to hide it.
    Withheld,
    /// Calls with the part fail, or the type may convert it. Neither is evidence of a changed value.
    Noted,
}

/// Returns a sentence for each loss that happens in a client. If a client takes the place of a local implementation,
/// `is_implemented`, that includes the fields that a server hides from its responses.
pub(super) fn refusals(service: &ServiceDescription, losses: &[Loss], is_implemented: bool) -> Vec<String> {
    if losses.is_empty() {
        return Vec::new();
    }
    let sent = names_within(service, service.methods.iter().flat_map(MethodDescription::request_parts));
    let received = names_within(service, service.methods.iter().flat_map(|method| [&method.response, &method.error]));
    let is_refused = |loss: &&Loss| {
        let (in_request, in_response) = match &loss.owner {
            Owner::Type(name) => (sent.contains(name.as_str()), received.contains(name.as_str())),
            Owner::Request => (true, false),
            Owner::Response => (false, true),
        };
        match loss.kind {
            LossKind::Unwritten | LossKind::Masked => in_request || in_response && is_implemented,
            LossKind::Unread => in_response,
            LossKind::Misnamed => in_request || in_response,
            LossKind::Withheld | LossKind::Noted => false,
        }
    };
    let name = printable(&service.name);
    let sentence = |Loss { part, sentence, .. }: &Loss| {
        format!("in `{name}`, {sentence}. To accept the loss, add `accept_loss({part:?})` to `#[rpcnet::service]`")
    };
    losses.iter().filter(is_refused).map(sentence).collect()
}

/// Whether the types of a method's results leave out or mask a part when they are written.
#[derive(Clone, Copy)]
pub struct Hiding {
    /// The response does so, or each item of the stream.
    pub in_response: bool,
    /// The error does so.
    pub in_error: bool,
}

/// Returns an entry for each method of `service`.
pub(super) fn hiding(service: &ServiceDescription, losses: &[Loss]) -> Vec<Hiding> {
    let is_hidden = |loss: &&Loss| matches!(loss.kind, LossKind::Unwritten | LossKind::Masked | LossKind::Withheld);
    let hides = |method: &MethodDescription, ty: &Type, root: &str| {
        let names = LazyCell::new(|| names_within(service, iter::once(ty)));
        losses.iter().filter(is_hidden).any(|loss| match &loss.owner {
            Owner::Type(name) => names.contains(name.as_str()),
            Owner::Request => false,
            Owner::Response => loss.part == format!("{}.{root}", method.name),
        })
    };
    let of_method = |method: &MethodDescription| Hiding {
        in_response: hides(method, &method.response, "response"),
        in_error: hides(method, &method.error, "error"),
    };
    service.methods.iter().map(of_method).collect()
}

/// Returns the names of the structs and enums that values of these types can contain.
fn names_within<'a>(service: &'a ServiceDescription, roots: impl Iterator<Item = &'a Type>) -> BTreeSet<&'a str> {
    let name = |ty: &'a Type| if let Type::Named(name) = ty { Some(name.as_str()) } else { None };
    service.reachable(roots).into_iter().filter_map(name).collect()
}
