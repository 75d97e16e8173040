//! Rules about a method's arguments.

use syn::{Pat, Type};

use super::types::{Unsupported, unsupported};
use crate::borrowed;
use crate::errors::Errors;
use crate::model::{Argument, Method};

/// The maximum length of the tuples that implement rpcnet's `Arguments`.
const ARGUMENTS_MAX: usize = 16;

pub(super) fn run(method: &Method, errors: &mut Errors) {
    too_many_arguments(method, errors);
    let requests = method.requests.iter().map(|requests| (&requests.argument, vec![requests.item.clone()]));
    let values = method.arguments.iter().map(|argument| (argument, borrowed::leaves(&argument.original.ty)));
    for (index, (argument, decoded)) in values.chain(requests).enumerate() {
        argument_attribute(argument, errors);
        argument_pattern(method, argument, errors);
        duplicate_argument(argument, method.arguments.get(..index).unwrap_or_default(), errors);
        decoded.iter().for_each(|ty| unsupported_argument(method, ty, errors));
    }
}

fn too_many_arguments(method: &Method, errors: &mut Errors) {
    if let Some(first_beyond) = method.arguments.get(ARGUMENTS_MAX) {
        let message = format!("a method can have up to {ARGUMENTS_MAX} arguments: put them into a struct");
        errors.at(&first_beyond.original, message);
    }
}

fn argument_attribute(argument: &Argument, errors: &mut Errors) {
    for attribute in &argument.original.attrs {
        let message = if attribute.path().is_ident("doc") {
            "arguments cannot have doc comments: describe the argument above the method"
        } else {
            "attributes of arguments are not supported: remove them, or write two methods with `#[cfg(..)]`"
        };
        errors.at(attribute, message);
    }
}

/// Arguments are encoded with their names, so patterns are not supported.
fn argument_pattern(method: &Method, argument: &Argument, errors: &mut Errors) {
    let message = "an argument needs a name instead of a pattern: write, for example, `point: (i64, i64)`";
    match &*argument.original.pat {
        Pat::Ident(pattern) => {
            if let Some(mutable) = pattern.mutability.filter(|_| method.original.default.is_none()) {
                errors.at(mutable, "`mut` has no effect on the arguments of a trait: write it in the `impl`");
            } else if pattern.by_ref.is_some() || pattern.subpat.is_some() {
                errors.at(pattern, message);
            }
        }
        other => errors.at(other, message),
    }
}

fn duplicate_argument(argument: &Argument, earlier: &[Argument], errors: &mut Errors) {
    let is_named = matches!(&*argument.original.pat, Pat::Ident(_));
    if is_named && earlier.iter().any(|earlier| earlier.name == argument.name) {
        let name = &argument.name;
        errors.at(name, format!("duplicate argument `{name}`: rename one of them"));
    }
}

fn mutable_argument(ty: &Type, errors: &mut Errors) {
    let message = "a handler cannot change the caller's value: return the new value, or add a method that does, and \
         call that one in this method's `#[rpc(on_client = ..)]`";
    errors.at(ty, message);
}

fn unsupported_argument(method: &Method, decoded: &Type, errors: &mut Errors) {
    if borrowed::is_mutable(decoded) {
        return mutable_argument(decoded, errors);
    }
    let alternative = method.alternative;
    for unsupported in unsupported(decoded) {
        match unsupported {
            Unsupported::Borrow { tokens, remedy } => {
                errors.at(tokens, format!("this part of an argument cannot be borrowed: {remedy}, {alternative}"));
            }
            other => other.report(alternative, errors),
        }
    }
}
