//! Compares a trait with the version that a lock file contains, to report changes that break existing clients.
//!
//! Only rustc knows the types behind names and aliases. So this check reports only what is certain from the tokens. The
//! generated test compares the whole schema.

mod json;
mod types;

use quote::ToTokens;
use syn::Type;
use syn::ext::IdentExt;

use self::json::Value;
use self::types::{Comparison, is_required};
use crate::errors::Errors;
use crate::model::{Method, Output, Service};
use crate::returned::Returned;
use crate::sent_error::SentError;
use crate::stream;

/// Compares `service` with its version in `lock`, the content of a lock file, and reports breaking changes.
pub(crate) fn check(service: &Service, lock: &str, errors: &mut Errors) {
    if lock.trim().is_empty() {
        return;
    }
    let Some(services) = Value::parse(lock) else {
        let message = "this file is not a valid schema lock: remove it, and create it again with `cargo test`";
        return errors.at(&service.options.lock, message);
    };
    let name = service.wire_name();
    let Some(locked) = services.items().iter().find(|locked| locked.get("name").text() == name) else { return };
    let definitions = locked.get("types");
    let locked = locked.get("methods").items();
    let mut added = service.methods.iter().filter(|method| named(locked, &method.wire_name()).is_none());
    for old in locked {
        let name = old.get("name").text();
        let mut found = service.methods.iter().filter(|method| method.wire_name() == name).map(|method| {
            let mut of_method = Errors::default();
            self::method(method, old, definitions, &mut of_method);
            of_method
        });
        match found.next() {
            // If there are several methods with this name, `cfg` selects one of them. The macro does not know which
            // one, so it reports errors only if none of them matches the locked version.
            Some(first) if !found.any(|other| other.is_empty()) => _ = errors.take(first),
            Some(_) => {}
            None => removed(name, service, added.next(), errors),
        }
    }
}

fn removed(name: &str, service: &Service, replacement: Option<&Method>, errors: &mut Errors) {
    let reason = format!("existing clients call `{name}`, which no longer exists");
    match replacement {
        Some(method) => {
            let remedy = format!("if this is its new name, add `#[rpc(rename = \"{name}\")]`");
            report(method.ident(), &reason, &remedy, errors);
        }
        None => report(&service.original.ident, &reason, "keep the method until no client uses it", errors),
    }
}

fn method(method: &Method, locked: &Value, definitions: &Value, errors: &mut Errors) {
    if method.requests.is_some() != (*locked.get("requests") != Value::Other) {
        let reason = "existing clients cannot call this method, because its stream of requests was added or removed";
        return report(method.ident(), reason, NEW_METHOD, errors);
    }
    if matches!(method.output, Output::Stream(_)) != (*locked.get("streams_responses") == Value::True) {
        let reason = "existing clients cannot read the response, because it was changed to or from a stream";
        return report(&method.original.sig.output, reason, NEW_METHOD, errors);
    }
    let is_idempotent = method.options.idempotent.is_some() || method.options.resume.is_some();
    if !is_idempotent && *locked.get("idempotent") == Value::True {
        let reason = "existing clients may send a call twice, because the method was `idempotent`";
        report(method.ident(), reason, NEW_METHOD, errors);
    }
    arguments(method, locked.get("arguments").items(), definitions, errors);
    if let Some(requests) = &method.requests {
        sent(locked.get("requests"), &requests.item, definitions, NEW_METHOD, errors);
    }
    if let Some((response, error)) = stream::result_types(method.output.responded()) {
        received(locked.get("response"), response, definitions, errors);
        let error = if let SentError::Named(named) = &method.sent_error { named } else { error };
        received(locked.get("error"), error, definitions, errors);
    } else if method.output.returned() == Returned::Plain {
        received(locked.get("response"), method.output.responded(), definitions, errors);
    }
}

fn arguments(method: &Method, locked: &[Value], definitions: &Value, errors: &mut Errors) {
    let is_kept =
        |old: &&Value| method.arguments.iter().any(|argument| argument.name.unraw() == old.get("name").text());
    let mut removed = locked.iter().filter(|old| !is_kept(old));
    for argument in &method.arguments {
        let name = &argument.name.unraw();
        let ty = &*argument.original.ty;
        match named(locked, &name.to_string()) {
            Some(old) => {
                let remedy = "add an `Option` of the new type with another name";
                sent(old.get("type"), ty, definitions, remedy, errors);
            }
            None => {
                if let Some(old) = removed.next() {
                    let old = old.get("name").text();
                    let reason = format!("existing clients still send `{old}`, and its value would be lost");
                    let remedy = format!("do not rename `{old}`, or keep it and add `{name}` as an `Option`");
                    report(name, &reason, &remedy, errors);
                } else if is_required(ty) {
                    let reason = format!("existing clients do not send `{name}`, so their calls would fail");
                    let optional = crate::check::to_source(ty);
                    report(name, &reason, &format!("write `{name}: Option<{optional}>`"), errors);
                }
            }
        }
    }
}

/// Reports the type `ty` of an argument or request if the server can't decode the values that existing clients send.
fn sent(locked: &Value, ty: &Type, definitions: &Value, remedy: &str, errors: &mut Errors) {
    let Some(mismatch) = (Comparison { definitions, is_response: false }).mismatch(locked, ty) else { return };
    match mismatch.locked {
        Some(locked) => {
            report(mismatch.part, &format!("existing clients send values of type `{locked}`"), remedy, errors);
        }
        None => {
            let remedy = format!("write `Option<{}>`", crate::check::to_source(mismatch.part));
            report(mismatch.part, "existing clients may send `None`", &remedy, errors);
        }
    }
}

/// Reports the type `ty` of a response if existing clients can't decode its values.
fn received(locked: &Value, ty: &Type, definitions: &Value, errors: &mut Errors) {
    let Some(mismatch) = (Comparison { definitions, is_response: true }).mismatch(locked, ty) else { return };
    let reason = match mismatch.locked {
        Some(locked) => format!("existing clients expect values of type `{locked}`"),
        None => "existing clients do not expect `None`".to_owned(),
    };
    report(mismatch.part, &reason, NEW_METHOD, errors);
}

fn report(tokens: impl ToTokens, reason: &str, remedy: &str, errors: &mut Errors) {
    errors.at(tokens, format!("{reason}: {remedy}; to accept the change, run `RPCNET_LOCK=write cargo test`"));
}

fn named<'a>(values: &'a [Value], name: &str) -> Option<&'a Value> {
    values.iter().find(|value| value.get("name").text() == name)
}

const NEW_METHOD: &str = "add a method with another name instead";
