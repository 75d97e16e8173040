//! Rules for the options `resume` and `cursor`.

use proc_macro2::Ident;

use crate::errors::Errors;
use crate::model::{Method, Shape};

pub(super) fn run(method: &Method, errors: &mut Errors) {
    let Some(resume) = &method.options.resume else { return cursor_without_resume(method, errors) };
    match method.shape() {
        Shape::ServerStreaming => resume_unknown_argument(method, resume, errors),
        Shape::Unary => resume_without_stream(resume, errors),
        Shape::ClientStreaming | Shape::Bidirectional => resume_request_stream(resume, errors),
    }
}

fn cursor_without_resume(method: &Method, errors: &mut Errors) {
    if let Some(cursor) = &method.options.cursor {
        let message =
            format!("`cursor` needs the argument that is set to `{cursor}`: add, for example, `resume = after`");
        errors.at(cursor, message);
    }
}

fn resume_unknown_argument(method: &Method, resume: &Ident, errors: &mut Errors) {
    if method.resumed_argument().is_none() {
        let message = format!(
            "the method has no argument `{resume}`: name the argument that says where the stream starts, or add \
             `{resume}: u64`"
        );
        errors.at(resume, message);
    }
}

fn resume_without_stream(resume: &Ident, errors: &mut Errors) {
    errors.at(resume, "only a stream of responses can be resumed: write `idempotent` to retry a call");
}

/// The next server would need the requests that the previous one has consumed.
fn resume_request_stream(resume: &Ident, errors: &mut Errors) {
    let message =
        "a call with a stream of requests cannot be resumed: remove `resume`, or use a `Vec` instead of the stream";
    errors.at(resume, message);
}
