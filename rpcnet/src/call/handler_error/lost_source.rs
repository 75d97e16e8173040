//! Logs the sources of a typed error that its caller does not receive, such as a field with `#[serde(skip)]`.

use std::{error::Error, iter::successors};

use super::{ErrorMessage, chain, report, report_detail, wrapped::SOURCES_MAX};
use crate::{
    call::{error_name::describe, error_traits},
    wire::{ErrorClass, Payload},
};

/// Logs the sources of `error`, unless the copy that its caller decodes has the same ones.
pub(in crate::call) fn report_lost_source<E: Payload + 'static>(error: &E, decode: impl FnOnce() -> Option<E>) {
    let Some(source) = error_traits::source(error) else { return };
    if decode().is_some_and(|copy| texts(error_traits::source(&copy)) == texts(Some(source))) {
        return;
    }
    let cause = format!("{}: {}", describe(error), chain(source));
    if error_traits::class(error).is_none_or(ErrorClass::is_server_fault) {
        report(&cause);
    } else {
        report_detail(&cause);
    }
}

/// Returns the texts of an error and its sources, up to the message of a `HandlerError`, which logs itself.
fn texts(first: Option<&(dyn Error + 'static)>) -> Vec<String> {
    let errors = successors(first, |&error| error.source()).take(SOURCES_MAX);
    errors.take_while(|error| !error.is::<ErrorMessage>()).map(ToString::to_string).collect()
}
