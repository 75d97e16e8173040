//! Rules for the return type of a method.

use syn::Type;

use super::types::{Unsupported, starts_with_self, unsupported};
use crate::errors::Errors;
use crate::model::Method;
use crate::sent_error::{SentError, is_boxed_error};
use crate::{borrowed, stream};

pub(super) fn run(method: &Method, errors: &mut Errors) {
    let responded = method.output.responded();
    let is_replaced = |error: &&Type| match method.sent_error {
        SentError::Declared => false,
        SentError::Detected => is_boxed_error(error),
        // The error must not depend on the handler or the call, unless it is the trait's open error.
        SentError::Named(_) => {
            let is_open = matches!(stream::ungrouped(error), Type::Path(path) if starts_with_self(&path.path));
            let has_self = unsupported(error).iter().any(|part| matches!(part, Unsupported::Implementor(_)));
            is_open || !(has_self || borrowed::borrows(error))
        }
    };
    let value = stream::written_error(responded).filter(is_replaced).and(stream::first_argument(responded));
    unsupported_output(value.unwrap_or(responded), method.alternative, errors);
}

fn unsupported_output(output: &Type, alternative: &str, errors: &mut Errors) {
    for unsupported in unsupported(output) {
        match unsupported {
            Unsupported::Borrow { tokens, remedy } => {
                errors.at(
                    tokens,
                    format!("responses are sent to the client and cannot be borrowed: {remedy}, {alternative}"),
                );
            }
            other => other.report(alternative, errors),
        }
    }
}
