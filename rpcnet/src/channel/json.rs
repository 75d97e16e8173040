//! Calls with JSON text instead of typed values.

use std::{
    sync::{Arc, Once},
    time::Duration,
};

use bytes::Bytes;

use super::{
    Caller, Channel, ResponseStream,
    intercepted::{intercept_response, intercept_responses},
    json_position::{JsonArguments, ResumeOptions},
    resume::Resumer,
    streaming::{bidirectional, client_streaming, put_bytes, server_streaming},
};
use crate::{
    CallError, CapturedMetadata, ErrorKind, Executed, Metadata, Requests, RpcError,
    call::{
        Callee, Raw, StreamingCall, UnaryCall,
        error_traits::{Implemented, register},
    },
    codec::json::{json_text, response_text},
    proto::Encoding,
};

/// Calls methods with JSON instead of typed values, for example in a tool or a gateway. Requires the feature `json`.
///
/// Arguments are a JSON object with their names, such as `{"name": "Ada"}`. Values, errors and the items of streams are
/// JSON in the form that serde_json uses for their types. The server decodes the arguments into the types of the
/// method, so its handlers notice no difference.
///
/// The server needs the feature `json` as well. Otherwise, it refuses the call with [`ErrorKind::Protocol`] and
/// [`Executed::No`]. Unlike in typed calls, unknown arguments are errors.
///
/// A call with an ambiguous result fails, so that JSON never contains another value than the handler has returned. This
/// concerns infinity, NaN and `Some(None)`, for which serde_json writes `null`. There are two exceptions, which are not
/// checked: types that contain a `RawValue`, and untagged enums as the keys of maps, because all keys in JSON are text.
///
/// Binary data, such as [`Bytes`], is a list of numbers. A string in its place is an error, except inside types with
/// `#[serde(flatten)]`, `tag` or `untagged`: there, serde passes the string's UTF-8 to the handler.
///
/// The [interceptors](crate::interceptors) of the channel do not see the name of the method.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// # struct MyGreeting;
/// # impl Greeting for MyGreeting {
/// #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
/// # }
/// use rpcnet::{InProcess, JsonClient};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), rpcnet::CallError<String>> {
/// let client = JsonClient::new(InProcess::new(GreetingServer::new(MyGreeting)));
/// let greeting = client.unary("Greeting.greet", r#"{"name": "Ada"}"#).await?;
/// assert_eq!(greeting, r#""Hello, Ada!""#);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct JsonClient<C> {
    caller: Caller<C>,
    convert_error: fn(RpcError) -> CallError<String>,
    is_idempotent: bool,
    resume: Option<Arc<ResumeOptions>>,
}

/// A stream of JSON texts.
pub type JsonStream = ResponseStream<String, String>;

impl<C: Channel> JsonClient<C> {
    /// Creates a client that makes its calls over `channel`, such as a [`Client`](crate::Client).
    pub fn new(channel: C) -> Self {
        Self { caller: Caller::new(channel), convert_error: json_error, is_idempotent: false, resume: None }
    }

    /// Returns a client that reports the handler's errors as [`CallError::Rpc`], which keeps their
    /// [class](RpcError::class). Their kind is [`ErrorKind::Application`], and their [body](RpcError::body) is JSON.
    #[must_use]
    pub fn with_raw_errors(&self) -> Self {
        let convert_error = |error: RpcError| match error.kind() {
            ErrorKind::Application => CallError::Rpc(error),
            _ => json_error(error),
        };
        Self { convert_error, ..self.clone() }
    }

    /// Returns a client that applies a timeout to each call. If a call returns a stream, the timeout applies to the
    /// whole stream.
    ///
    /// By default, calls have the timeout of the channel, and only the start of a stream has to arrive within it.
    /// Timeouts that are set in the trait do not apply.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { caller: self.caller.with_timeout(timeout), ..self.clone() }
    }

    /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
    #[must_use]
    pub fn with_metadata(&self, metadata: Metadata) -> Self {
        Self { caller: self.caller.with_metadata(metadata), ..self.clone() }
    }

    /// Returns a client that stores the metadata of each response in `metadata`.
    #[must_use]
    pub fn with_response_metadata(&self, metadata: &CapturedMetadata) -> Self {
        Self { caller: self.caller.with_response_metadata(metadata), ..self.clone() }
    }

    /// Returns a client for methods that are `idempotent`, or are not (default: not). It retries their calls like a
    /// typed client.
    #[must_use]
    pub fn with_idempotent(&self, is_idempotent: bool) -> Self {
        Self { is_idempotent, ..self.clone() }
    }

    /// Returns a client for methods with the option [`resume`](macro@crate::service#resumable-streams), which names
    /// `argument`, and optionally a `cursor`. It resumes their streams like a typed client.
    #[must_use]
    pub fn with_resume(&self, argument: &str, cursor: Option<&str>) -> Self {
        let options = ResumeOptions { argument: argument.to_owned(), cursor: cursor.map(str::to_owned) };
        Self { is_idempotent: true, resume: Some(Arc::new(options)), ..self.clone() }
    }

    /// Calls a unary method, such as `Greeting.greet`, and returns its value.
    ///
    /// # Errors
    ///
    /// Returns the error of the handler as JSON, or the reason why the call has failed. Invalid arguments are
    /// [`ErrorKind::Serialization`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call.
    pub async fn unary(&self, method: &str, arguments: impl Into<String>) -> Result<String, CallError<String>> {
        let timeout = self.caller.timeout.unwrap_or_else(|| self.caller.channel.default_timeout());
        CapturedMetadata::store(&self.caller.response_metadata, None);
        let mut call = UnaryCall::new(Callee::named(method, Encoding::Json), timeout, self.caller.metadata.clone());
        call.idempotent = self.is_idempotent;
        let response = self.caller.channel.unary(&call, Raw(arguments.into().into())).await.and_then(|response| {
            CapturedMetadata::store(&self.caller.response_metadata, response.metadata.as_deref());
            response.into_result()
        });
        response.and_then(json_text).map_err(|error| (self.convert_error)(error.in_call(method.to_owned())))
    }

    /// Calls a method that returns a stream.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`JsonClient::unary`]. An error that occurs after the stream has started is its last
    /// item.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future or the stream cancels the call.
    pub async fn server_streaming(
        &self,
        method: &str,
        arguments: impl Into<String>,
    ) -> Result<JsonStream, CallError<String>> {
        let channel = &self.caller.channel;
        let arguments = arguments.into();
        let call = self.streaming_call(method);
        let position = self.resume.as_ref().and_then(|options| JsonArguments::new(&arguments, options));
        let resumer = position.map(|at| Resumer::new(channel.clone(), method.to_owned().into(), call.clone(), at));
        let resumer = resumer.map(Box::new);
        let start = |call| server_streaming(channel, method.to_owned().into(), call, arguments.into_bytes());
        let items = intercept_responses(channel, call, start).await;
        let items = ResponseStream::new(items, response_text, 0, self.convert_error)?;
        Ok(match resumer {
            Some(resumer) => items.with_resume(resumer),
            None => items,
        })
    }

    /// Calls a method that takes a stream of requests, and returns its value.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`JsonClient::unary`]. The handler decides what happens if it can't decode a request.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call.
    pub async fn client_streaming(
        &self,
        method: &str,
        arguments: impl Into<String>,
        requests: impl Requests<String>,
    ) -> Result<String, CallError<String>> {
        let arguments = Some(arguments.into().into_bytes());
        let start = |call| client_streaming(&self.caller.channel, call, arguments, requests, put_bytes);
        let response = intercept_response(&self.caller.channel, self.streaming_call(method), start).await;
        response.and_then(json_text).map_err(|error| (self.convert_error)(error.in_call(method.to_owned())))
    }

    /// Calls a method that takes a stream of requests and returns a stream.
    ///
    /// A task on the current tokio runtime sends the requests, even while the responses are not being read.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`JsonClient::server_streaming`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future or the stream cancels the call.
    pub async fn bidirectional(
        &self,
        method: &str,
        arguments: impl Into<String>,
        requests: impl Requests<String>,
    ) -> Result<JsonStream, CallError<String>> {
        let (name, arguments) = (method.to_owned().into(), Some(arguments.into().into_bytes()));
        let start = |call| bidirectional(&self.caller.channel, name, call, arguments, requests, put_bytes);
        let items = intercept_responses(&self.caller.channel, self.streaming_call(method), start).await;
        ResponseStream::new(items, response_text, 0, self.convert_error)
    }

    fn streaming_call(&self, method: &str) -> StreamingCall {
        let mut call = self.caller.streaming_call(Callee::named(method, Encoding::Json));
        call.idempotent = self.is_idempotent;
        call
    }
}

fn json_error(error: RpcError) -> CallError<String> {
    static REGISTER: Once = Once::new();
    match error.kind() {
        ErrorKind::Application => match json_text(Bytes::clone(error.body())) {
            Ok(text) => {
                // With `Display`, an error is shown as JSON. `Debug` would show a quoted string that contains the JSON.
                REGISTER.call_once(|| register::<String>(Implemented::<String>::DISPLAY, None, None));
                CallError::Application(text)
            }
            Err(error) => CallError::Rpc(error),
        },
        ErrorKind::Protocol if error.executed() == Executed::No => {
            let message = "the server does not accept JSON: enable the feature `json` of rpcnet in the server";
            CallError::Rpc(RpcError::new(ErrorKind::Protocol, Executed::No, message).with_source(error))
        }
        _ => CallError::Rpc(error),
    }
}
