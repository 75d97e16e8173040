//! Rules for the return type of a method.

use syn::Type;

use super::types::{Unsupported, unsupported};
use crate::errors::Errors;
use crate::model::Method;

pub(super) fn run(method: &Method, errors: &mut Errors) {
    unsupported_output(method.output.responded(), errors);
}

fn unsupported_output(output: &Type, errors: &mut Errors) {
    for unsupported in unsupported(output) {
        match unsupported {
            Unsupported::Borrow { tokens, remedy } => {
                errors.at(tokens, format!("responses are sent to the client and cannot be borrowed: {remedy}"));
            }
            other => other.report(errors),
        }
    }
}
