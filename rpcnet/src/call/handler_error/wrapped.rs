//! Finds a [`HandlerError`] within another error.
//!
//! `anyhow!(error)`, `eyre!(error)` and `.context(error)` store it in private types, to which a `dyn Error` cannot be
//! downcast. But they forward `Display`. So each error of a chain is displayed, and a `HandlerError` tells this module
//! when it takes part in that. No text alone can pass for one.

use std::{cell::RefCell, error::Error, iter};

use super::{ErrorMessage, HandlerError, Origin, UNEXPECTED};
use crate::{ErrorClass, call::outcome::TYPED_ERROR_PREFIX, wire::printable};

thread_local! {
    /// The errors that have been displayed while [`ChainedError::of`] runs, and `None` at other times.
    static DISPLAYED: RefCell<Option<Vec<HandlerError>>> = const { RefCell::new(None) };
}

/// Records that `error` is being displayed.
pub(super) fn note(error: &HandlerError) {
    // The variable is gone while the thread ends.
    let _ = DISPLAYED.try_with(|displayed| displayed.borrow_mut().as_mut().map(|errors| errors.push(error.clone())));
}

fn replace_displayed(errors: Option<Vec<HandlerError>>) -> Option<Vec<HandlerError>> {
    DISPLAYED.try_with(|displayed| displayed.replace(errors)).ok().flatten()
}

/// One error of a chain of sources.
struct ChainedError {
    text: String,
    /// The error whose message is part of the text.
    shown: Option<HandlerError>,
}

impl ChainedError {
    fn of(error: &dyn Error) -> Self {
        /// Ends the recording, even if `Display` panics.
        struct Restore(Option<Vec<HandlerError>>);

        impl Drop for Restore {
            fn drop(&mut self) {
                replace_displayed(self.0.take());
            }
        }

        let _restore = Restore(replace_displayed(Some(Vec::new())));
        let text = error.to_string();
        Self { text, shown: replace_displayed(None).and_then(|mut errors| errors.pop()) }
    }

    /// Returns the text, in which a hidden cause replaces the message that stands for it.
    fn full_text(&self) -> String {
        let message = self.shown.as_ref().map(|error| &error.message);
        match message.and_then(|message| Some((message.as_str(), message.cause.as_ref()?))) {
            Some((message, cause)) => printable(&self.text).replacen(&printable(message), cause.text(), 1),
            None => printable(&self.text),
        }
    }
}

fn chained_errors(error: &dyn Error) -> impl Iterator<Item = ChainedError> {
    let sources = iter::successors(error.source(), |&error| error.source()).take(SOURCES_MAX);
    iter::once(ChainedError::of(error)).chain(sources.map(|source| match source.downcast_ref::<ErrorMessage>() {
        // This is the source of an enum's variant that contains a `HandlerError`.
        Some(message) => ChainedError { text: message.full_text().to_owned(), shown: None },
        None => ChainedError::of(source),
    }))
}

/// Returns the messages of an error and of its sources, for a log.
pub(in crate::call) fn chain(error: &dyn Error) -> String {
    Vec::from_iter(chained_errors(error).map(|chained| chained.full_text())).join(": ")
}

/// A [`HandlerError`] in a chain of sources.
pub(super) enum Found {
    /// One of the errors is this one, or only wraps it.
    Itself(HandlerError),
    /// One of the errors is a [`CallError`](crate::CallError) with this error.
    InCallError(HandlerError),
}

/// Returns the outermost [`HandlerError`] of a chain. The sources of a `CallError` belong to another handler.
pub(super) fn find(error: &dyn Error) -> Option<Found> {
    for ChainedError { text, shown } in chained_errors(error) {
        match text.strip_prefix(TYPED_ERROR_PREFIX) {
            Some(message) => return shown.filter(|error| error.to_string() == message).map(Found::InCallError),
            None if shown.as_ref().is_some_and(|error| error.to_string() == text) => return shown.map(Found::Itself),
            None => {}
        }
    }
    None
}

/// Returns the [`HandlerError`] within `error` that is meant for the caller. The other texts become its hidden cause.
pub(super) fn for_caller(error: &dyn Error) -> Option<HandlerError> {
    let found = match find(error)? {
        Found::Itself(found) => found,
        Found::InCallError(found) if matches!(found.message.origin, Origin::Implementation) => found,
        Found::InCallError(_) => return None,
    };
    // Another server's internal text is for this process, which that server may trust more than our caller.
    let is_own = matches!(found.message.origin, Origin::Handler);
    if found.class == ErrorClass::Internal && (!is_own || found.message() == UNEXPECTED) {
        return None;
    }
    Some(if error.source().is_some() { found.with_cause(chain(error)) } else { found })
}

/// An error may name itself as its source.
pub(super) const SOURCES_MAX: usize = 32;
