//! `rpcnet call`, which calls a method with JSON.

use std::{error::Error, path::Path, time::Duration};

use rpcnet::{
    __internal::input::read_text, CallError, ErrorKind, Executed, JsonClient, channels::JsonStream, fallible_requests,
    prelude::StreamExt,
};
use rpcnet_schema::Value;

use crate::{
    arguments,
    connection::ConnectionArgs,
    converted,
    describe::describe_method,
    duration,
    failure::Failure,
    json_text,
    output::{self, Format, ReaderGone},
    requests,
};

/// Call a method, with arguments and result as JSON
///
/// If the method takes a stream of requests, they are read from stdin as JSON, for example one on each line. Each item
/// of a returned stream is printed as soon as it arrives. The server needs the reflection service, which
/// `ServerBuilder::reflection` adds.
///
/// Unknown arguments and fields are reported. A resumable stream continues after an outage. Ctrl-C ends the command at
/// once, which the server sees as a lost client. Metadata and streams of requests need the feature `json` on the
/// server.
///
/// If the call fails, exits with 3 if its handler has not run, with 4 if it may have run, and with 5 if it has run.
#[derive(Debug, clap::Args)]
pub(crate) struct Call {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Method, such as `Greeting.greet`
    #[arg(value_name = "SERVICE.METHOD")]
    method: String,

    /// Arguments by name, such as `{"name": "Ada"}`, or `@FILE` to read them from a file
    #[arg(default_value = "{}")]
    arguments: String,

    /// Timeout for a whole stream [default: none; `--timeout` only limits the time until the stream starts]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    stream_timeout: Option<Duration>,
}

impl Call {
    /// Prints the result, or each item of the returned stream as soon as it arrives.
    pub(crate) async fn run(self, format: Format) -> Result<(), Box<dyn Error>> {
        let text = match self.arguments.strip_prefix('@') {
            Some(file) => read_text(Path::new(file)).map_err(|error| format!("cannot read `{file}`: {error}"))?,
            None => self.arguments,
        };
        let mut arguments: Value =
            serde_json::from_str(&text).map_err(|error| format!("the arguments are not valid JSON: {error}"))?;
        let connection = self.connection.connect().await?;
        let (service, method) = describe_method(&connection, &self.method).await.map_err(Failure::before_call)?;
        arguments::prepare(&mut arguments, &method.arguments, &service)?;

        let mut client =
            JsonClient::new(connection.client.clone()).with_raw_errors().with_metadata(connection.metadata.clone());
        client = match &method.resume {
            Some(argument) => client.with_resume(argument, method.cursor.as_deref()),
            None => client.with_idempotent(method.idempotent),
        };
        if let Some(timeout) = self.stream_timeout {
            client = client.with_timeout(timeout);
        }
        let name = &*self.method;
        let text = &*text;
        let print = |text: &str| print(format, text);
        let called = match (&method.requests, method.streams_responses) {
            (None, false) => client.with_timeout(connection.timeout()).unary(name, text).await.map(Response::Value),
            (None, true) => client.server_streaming(name, text).await.map(|items| Response::Stream(Box::new(items))),
            (Some(ty), streams_responses) => {
                let requests = fallible_requests(requests::from_stdin(service.clone(), ty.clone()));
                match streams_responses {
                    false => client.client_streaming(name, text, requests).await.map(Response::Value),
                    true => {
                        client.bidirectional(name, text, requests).await.map(|items| Response::Stream(Box::new(items)))
                    }
                }
            }
        };
        match called {
            Ok(Response::Value(value)) => print(&value),
            Ok(Response::Stream(mut items)) => {
                let printing = async {
                    while let Some(item) = items.next().await {
                        print(&item.map_err(|error| Failure::of_json_call(&error))?)?;
                    }
                    Ok::<(), Box<dyn Error>>(())
                };
                while_read(printing).await
            }
            Err(error) if method.requests.is_none() && connection.metadata.is_empty() && refuses_json(&error) => {
                let timeout = connection.timeout();
                let printing = converted::call(&connection.client, name, &service, &method, arguments, timeout, print);
                if method.streams_responses { while_read(printing).await } else { printing.await }
            }
            Err(error) => Err(Failure::of_json_call(&error).into()),
        }
    }
}

/// Prints a stream until it ends, or its reader has gone.
async fn while_read(printing: impl Future<Output = Result<(), Box<dyn Error>>>) -> Result<(), Box<dyn Error>> {
    tokio::select! {
        biased;
        printed = printing => printed,
        gone = output::reader_gone() => Err(gone.into()),
    }
}

enum Response {
    Value(String),
    Stream(Box<JsonStream>),
}

/// Returns whether the server has refused the call because it does not accept JSON.
fn refuses_json(error: &CallError<String>) -> bool {
    error.rpc_error().is_some_and(|error| error.kind() == ErrorKind::Protocol && error.executed() == Executed::No)
}

fn print(format: Format, text: &str) -> Result<(), Box<dyn Error>> {
    let text = json_text::format(text, format == Format::Text);
    match output::print_item(&if format == Format::Text { output::printable(&text) } else { text }) {
        Err(error) if !error.is::<ReaderGone>() => Err(Failure::after_response(ErrorKind::Io, &*error).into()),
        printed => printed,
    }
}
