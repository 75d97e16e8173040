//! Validates a service. Each function is one rule, and reports its error at the token that must be changed.
//!
//! Each message ends with a suggestion, because a macro cannot print rustc's `help:` lines. Each rule has a test
//! program in `ui-tests/fail` with the name of its function. Rules that depend on types are left to rustc.

mod arguments;
mod method;
mod output;
mod requests;
mod responses;
mod resume;
mod service;
mod types;

use quote::ToTokens;

pub(crate) use self::service::not_send;
use crate::errors::Errors;
use crate::model::{Method, Service};
use crate::names::Names;

/// Formats `tokens` as source code, without the additional spaces of `to_string`.
pub(crate) fn to_source(tokens: impl ToTokens) -> String {
    let mut text = tokens.to_token_stream().to_string();
    for (printed, written) in [(" :: ", "::"), (" <", "<"), ("< ", "<"), (" >", ">"), (" ,", ","), ("& ", "&")] {
        text = text.replace(printed, written);
    }
    text
}

/// Reports all errors of `service`.
pub(crate) fn run(service: &Service, errors: &mut Errors) {
    if service::async_trait(service, errors) {
        return;
    }
    self::service(service, errors);
    let names = Names::of(service);
    for method in &service.methods {
        self::method(&names, method, errors);
    }
}

/// Reports the errors of the trait as a whole.
pub(crate) fn service(service: &Service, errors: &mut Errors) {
    service::run(service, errors);
}

/// Reports the errors of one method.
pub(crate) fn method(names: &Names, method: &Method, errors: &mut Errors) {
    method::run(names, method, errors);
    arguments::run(method, errors);
    // A synchronous method may return a future, which `async` replaces.
    if method.is_async() {
        output::run(method, errors);
    }
    requests::run(method, errors);
    responses::run(method, errors);
    resume::run(method, errors);
}
