//! The cause of a handler's failure, for the server's own spans, logs and status. The caller never receives it.

use std::{any::Any, fmt, sync::Arc};

use super::{Context, log_text::without_values, outcome::TYPED_ERROR_PREFIX};
use crate::{ErrorClass, RpcError, wire::printable};

/// The facts about the failure of one call.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cause {
    /// The handler's message, the chain of an unexpected error, the text of a panic, or the name of a typed error.
    message: Option<Arc<str>>,
    /// Describes a call that the handler has made. It has only names and kinds, so any operator may see it.
    pub(crate) dependency: Option<Arc<str>>,
    /// Whether that call has failed by a fault of its server or the network.
    is_dependency_faulty: bool,
    /// Describes the last typed error that the handler has received, without its fields.
    received_error: Option<Arc<str>>,
}

impl Cause {
    /// Returns the cause of the current handler as text.
    #[cold]
    pub(crate) fn describe_current() -> Option<Arc<str>> {
        match Context::current()?.cause() {
            Self { message: Some(message), dependency: Some(dependency), .. } => {
                Some(format!("{message} ({dependency})").into())
            }
            Self { message, dependency, .. } => message.or(dependency),
        }
    }

    /// Sets the message of the current handler, if there is one.
    #[cold]
    pub(crate) fn set_message(message: &str) {
        Context::change_current_cause(|cause| cause.message = Some(without_values(message).into()));
    }

    /// Sets the message to the chain of an unexpected error. A typed error in it is replaced with its name.
    #[cold]
    pub(super) fn set_unexpected(chain: &str) {
        Context::change_current_cause(|cause| {
            let name = cause.received_error.as_deref().unwrap_or("an error of its type");
            cause.message = Some(match chain.split_once(TYPED_ERROR_PREFIX) {
                Some((context, _)) => format!("{context}{TYPED_ERROR_PREFIX}{name}").into(),
                None => chain.into(),
            });
        });
    }

    /// Records the description of a typed error that the current handler has received.
    pub(crate) fn set_received_error(describe: impl FnOnce() -> String) {
        // The user's code must not run under the context's lock.
        let Some(description) = Context::current().map(|_| describe()) else { return };
        Context::change_current_cause(|cause| cause.received_error = Some(description.into()));
    }

    /// Records that a call of the current handler has failed.
    #[cold]
    pub(crate) fn set_failed_call(error: &RpcError) {
        Context::change_current_cause(|cause| {
            let is_faulty = error.class().is_none_or(ErrorClass::is_server_fault);
            // An expected error, such as the miss of a cache, does not replace a fault.
            if cause.is_dependency_faulty && !is_faulty {
                return;
            }
            cause.is_dependency_faulty = is_faulty;
            let method = error.method().unwrap_or("a call");
            let worker = error.worker().map(|worker| format!(" at {}", printable(worker))).unwrap_or_default();
            let kind = error.class().map_or(error.kind().as_str(), ErrorClass::as_str);
            cause.dependency = Some(format!("last failed call: {method}{worker}, {kind}").into());
        });
    }

    /// Records that the current handler is stopped while it waits for a call.
    #[cold]
    pub(crate) fn set_awaited_call(method: &str) {
        Context::change_current_cause(|cause| cause.dependency = Some(format!("waiting for {method}").into()));
    }
}

/// Returns the text with which a handler has panicked.
#[cold]
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    printable(&without_values(text.unwrap_or("a value that is no text")))
}

/// Displays an error for a span: without values, and with the cause that only its server knows.
pub(crate) struct WithCause<'a>(pub(crate) &'a RpcError);

impl fmt::Display for WithCause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&without_values(self.0))?;
        self.0.handler_cause().map_or(Ok(()), |cause| write!(f, ": {cause}"))
    }
}
