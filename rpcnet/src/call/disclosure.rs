//! Decides which texts leave a server in errors, in reports on expired calls, and from readiness checks.
//!
//! A text from inside a server can have paths, addresses and the names of back ends. The log gets all of it, and a
//! caller only with [`SendErrorTexts`].

use super::{Context, Reply, handler_error::report};
use crate::{RpcError, sys::LogLimit, wire::Status};

/// A server's interceptor that sends callers the texts that otherwise stay in the log.
///
/// | text | without this interceptor |
/// |---|---|
/// | the message and sources of an `anyhow::Error`, an `io::Error`, an error that was converted to a [`HandlerError`](crate::HandlerError), or a variant with `#[serde(skip)]` | a fixed text |
/// | the failed call of a raw handler, an interceptor or a director; a value that cannot be encoded | a fixed text |
/// | the methods for which an expired call's handler was waiting | only the durations |
/// | the names and reasons of failed [readiness checks](crate::Server::add_readiness_check) | a fixed text |
///
/// The server still logs these texts. A panic's text is never sent. Clients and the schema lock need no change.
///
/// Such texts may contain paths, queries and personal data, and a caller may pass them on. So use this only if you
/// trust all callers, including gateways' clients. To select callers, add this value to their calls instead:
///
/// ```
/// use rpcnet::interceptors::{Call, SendErrorTexts};
///
/// # fn is_trusted(_: &Call) -> bool { true }
/// # fn example(config: rpcnet::ServerConfig) {
/// let builder = rpcnet::Server::builder(config).interceptor(|call: &mut Call| {
///     if is_trusted(call) {
///         call.insert_extension(SendErrorTexts);
///     }
///     Ok(())
/// });
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default)]
#[allow(clippy::exhaustive_structs)]
pub struct SendErrorTexts;

/// Returns `inside` if the caller of the current handler receives all texts, and otherwise `public`.
pub(crate) fn for_caller<T>(inside: T, public: T) -> T {
    if Context::current().is_some_and(|context| context.sends_error_texts()) { inside } else { public }
}

/// Logs the unexpected failure of the current handler, and returns its reply.
#[cold]
pub(crate) fn unexpected_failure(status: Status, cause: &str, public: &str) -> Reply {
    report(cause);
    Reply::status(status, for_caller(cause, public).to_owned())
}

/// Returns the reply for an error with which a call ends after its handler has started. Only the text of the handler's
/// own refusal is meant for the caller.
#[cold]
pub(crate) fn late_failure(error: &RpcError) -> Reply {
    match error.status_after_start() {
        status @ Status::RefusedLate(_) => Reply::status(status, error.to_string()),
        status if error.is_of_requests() => Reply::status(status, error.to_string()),
        status => unexpected_failure(status, &error.to_string(), ""),
    }
}

/// Returns the report on an expired call for its caller. If that lacks some names, logs the whole `report`.
#[cold]
pub(crate) fn time_report_for_caller(context: &Context, report: String) -> String {
    static LOG: LogLimit = LogLimit::new();
    const EVENT: &str = "call expired";
    // No interceptor has seen a call in a queue. Its report names only the server's own methods, which its process knows.
    let is_trusted = if context.has_started() { context.sends_error_texts() } else { context.peer_addr().is_none() };
    let Some(public) = without_names(&report).filter(|_| !is_trusted) else { return report };
    let method = context.method();
    if let Some(suppressed) = LOG.next_cause(EVENT, &format!("{method}{}", report.replace(char::is_numeric, ""))) {
        tracing::warn!(method, suppressed, "{EVENT}: {report}");
    }
    public
}

/// Cuts the report on an expired call before its first name of a method. Returns `None` if it has none.
pub(crate) fn without_names(report: &str) -> Option<String> {
    const BEFORE_NAMES: [(&str, &str); 2] =
        [(" of it waiting for ", " of it waiting for another call"), ("; the slots are held by ", "")];
    BEFORE_NAMES.iter().find_map(|(before, ending)| Some(format!("{}{ending}", report.split_once(before)?.0)))
}
