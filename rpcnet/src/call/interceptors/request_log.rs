//! Logs every call.

use super::{Call, CallEnd, Interceptor, Next, ObserveCalls, Success};
use crate::{Context, ErrorClass, ErrorKind, MethodKind, RpcError, call::without_values};

/// Logs the end of every call with `tracing`, with the target `rpcnet::requests`.
///
/// Successful calls, cancelled calls and errors of the application are logged at the level `info`. Other failures, and
/// errors whose [class](crate::ErrorClass) blames the server, are logged at the level `warn`. For calls with streams,
/// the numbers of messages are included. On a server, the field `cause` tells [why a handler has
/// failed](RpcError::handler_cause). Of a value that cannot be decoded, the line has the path and the kind of the
/// mistake, but not the value.
///
/// ```
/// # fn example(config: rpcnet::ServerConfig) {
/// use rpcnet::{Server, interceptors::RequestLog};
///
/// let server = Server::builder(config).interceptor(RequestLog::default());
/// # }
/// ```
#[derive(Debug, Default)]
pub struct RequestLog {
    has_user: bool,
}

impl RequestLog {
    /// Sets whether a server's lines have the field `user`, with the [id of the caller's user](crate::Context::user_id).
    /// The default is `false`, because an id can be personal data.
    #[must_use]
    pub fn with_user(self, has_user: bool) -> Self {
        Self { has_user }
    }
}

impl Interceptor for RequestLog {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let context = call.context().filter(|_| self.has_user).cloned();
        let observe = ObserveCalls::new(move |end: &CallEnd<'_>| log(end, context.as_ref().and_then(Context::user_id)));
        observe.intercept(call, next).await
    }
}

fn log(end: &CallEnd<'_>, user: Option<&str>) {
    let method = end.method.full_name();
    let duration = end.duration;
    let peer = end.peer_addr.map(tracing::field::display);
    let has_streams = end.method.kind() != MethodKind::Unary;
    let [sent, received] =
        [end.stream_messages_sent, end.stream_messages_received].map(|messages| has_streams.then_some(messages));
    match end.error {
        None => tracing::info!(target: TARGET, method, peer, user, ?duration, sent, received, "call completed"),
        Some(error) => {
            let class = error.class().map(ErrorClass::as_str);
            let cause = error.handler_cause();
            let is_fault = error.class().is_some_and(ErrorClass::is_server_fault);
            let is_expected = matches!(error.kind(), ErrorKind::Application | ErrorKind::Cancelled) && !is_fault;
            let error = without_values(error);
            if is_expected {
                tracing::info!(target: TARGET, method, peer, user, ?duration, sent, received, class, %error, cause, "call failed");
            } else {
                tracing::warn!(target: TARGET, method, peer, user, ?duration, sent, received, class, %error, cause, "call failed");
            }
        }
    }
}

const TARGET: &str = "rpcnet::requests";
