//! Calls with JSON text instead of typed values.

use std::{
    sync::{Arc, Once},
    time::Duration,
};

use bytes::Bytes;

use super::{
    CallOptions, Channel, DynamicClient, ResponseStream,
    dynamic::Decoders,
    json_position::{JsonArguments, ResumeOptions},
    responses::ConvertError,
};
use crate::{
    CallError, CapturedMetadata, ErrorKind, Executed, Metadata, Requests, RpcError,
    call::{Implemented, register_error},
    wire::{Encoding, json_response_text, json_text},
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
    channel: C,
    options: CallOptions,
    convert_error: ConvertError<String>,
    resume: Option<Arc<ResumeOptions>>,
}

/// A stream of JSON texts.
pub type JsonStream = ResponseStream<String, String>;

impl<C: Channel> JsonClient<C> {
    /// Creates a client that makes its calls over `channel`, such as a [`Client`](crate::Client).
    pub fn new(channel: C) -> Self {
        Self { channel, options: CallOptions::default(), convert_error: |error, _| json_error(error), resume: None }
    }

    /// Returns a client that reports the handler's errors as [`CallError::Rpc`], which keeps their
    /// [class](RpcError::class). Their kind is [`ErrorKind::Application`], and their [body](RpcError::body) is JSON.
    #[must_use]
    pub fn with_raw_errors(&self) -> Self {
        let convert_error = |error: RpcError, _| match error.kind() {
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
        Self { options: CallOptions { timeout: Some(timeout), ..self.options.clone() }, ..self.clone() }
    }

    /// Returns a client that uses `timeout` instead of its channel's. It limits only the start of a stream.
    #[must_use]
    pub fn with_default_timeout(&self, timeout: Duration) -> Self {
        Self { options: CallOptions { default_timeout: Some(timeout), ..self.options.clone() }, ..self.clone() }
    }

    /// Returns a client that sends `metadata` with each call, in addition to earlier entries of other names.
    #[must_use]
    pub fn with_metadata(&self, metadata: Metadata) -> Self {
        let metadata = self.options.metadata.clone().unwrap_or_default().merged(metadata);
        Self { options: CallOptions { metadata: Some(metadata), ..self.options.clone() }, ..self.clone() }
    }

    /// Returns a client that stores the metadata of each response in `metadata`.
    #[must_use]
    pub fn with_response_metadata(&self, metadata: &CapturedMetadata) -> Self {
        Self {
            options: CallOptions { response_metadata: Some(metadata.clone()), ..self.options.clone() },
            ..self.clone()
        }
    }

    /// Returns a client for methods that are `idempotent`, or are not (default: not). It retries their calls like a
    /// typed client.
    #[must_use]
    pub fn with_idempotent(&self, is_idempotent: bool) -> Self {
        Self { options: CallOptions { is_idempotent, ..self.options.clone() }, ..self.clone() }
    }

    /// Returns the client of a gateway, whose calls have no [`connection_data`](crate::Context::connection_data).
    #[doc(hidden)]
    #[must_use]
    pub fn forwarding(self) -> Self {
        Self { options: CallOptions { is_forwarded: true, ..self.options }, ..self }
    }

    /// Returns a client for methods with the option [`resume`](macro@crate::service#resumable-streams), which names
    /// `argument`, and optionally a `cursor`. It resumes their streams like a typed client.
    #[must_use]
    pub fn with_resume(&self, argument: &str, cursor: Option<&str>) -> Self {
        let options = ResumeOptions { argument: argument.to_owned(), cursor: cursor.map(str::to_owned) };
        Self { resume: Some(Arc::new(options)), ..self.with_idempotent(true) }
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
        let response = self.client(method).unary(arguments.into().into_bytes()).await;
        response.and_then(json_text).map_err(|error| self.convert(error, method))
    }

    /// Calls a unary method like [`Self::unary`], without converting the messages to strings. Checks that the response
    /// is JSON, unless the caller knows that this process `encodes_response`.
    #[doc(hidden)]
    pub async fn unary_bytes(
        &self,
        method: &str,
        arguments: Vec<u8>,
        encodes_response: bool,
    ) -> Result<Bytes, CallError<String>> {
        let response = self.client(method).unary(arguments).await;
        let checked = if encodes_response { response } else { response.and_then(json_text).map(Bytes::from) };
        checked.map_err(|error| self.convert(error, method))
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
        let arguments = arguments.into();
        let position = self.resume.as_ref().and_then(|options| JsonArguments::new(&arguments, options));
        self.client(method).server_streaming_with(arguments.into_bytes(), position, self.decoders()).await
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
        let response = self.client(method).client_streaming(arguments.into().into_bytes(), requests).await;
        response.and_then(json_text).map_err(|error| self.convert(error, method))
    }

    /// Calls a method that takes a stream of requests and returns a stream.
    ///
    /// A [tokio task](crate::Client#runtimes) sends the requests, even while the responses are not being read.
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
        self.client(method).bidirectional_with(arguments.into().into_bytes(), requests, self.decoders()).await
    }

    fn client<'a>(&'a self, name: &'a str) -> DynamicClient<'a, C> {
        DynamicClient { channel: &self.channel, name, options: &self.options, encoding: Encoding::Json }
    }

    fn decoders(&self) -> Decoders<String, String> {
        Decoders { item: json_response_text, error: self.convert_error }
    }

    fn convert(&self, error: RpcError, method: &str) -> CallError<String> {
        (self.convert_error)(error.in_call(method.to_owned()), self.channel.properties().response_limits())
    }
}

fn json_error(error: RpcError) -> CallError<String> {
    static REGISTER: Once = Once::new();
    match error.kind() {
        ErrorKind::Application => match json_text(Bytes::clone(error.body())) {
            Ok(text) => {
                // With `Display`, an error is shown as JSON. `Debug` would show a quoted string that contains the JSON.
                REGISTER.call_once(|| register_error::<String>(None, Implemented::<String>::DISPLAY, None, None));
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
