//! Reads a stream of requests from stdin.

use std::{
    io::{self, BufRead},
    thread,
};

use rpcnet::{
    prelude::Stream,
    reflection::{ServiceDescription, Type},
    stream,
};
use rpcnet_schema::Value;
use serde_json::{Deserializer, value::RawValue};
use tokio::sync::mpsc;

use crate::arguments;

/// Returns a stream of the JSON values from stdin. Yields each value as soon as it is complete. An invalid value ends
/// the stream.
///
/// `ty` is the type of the requests. A request with an unknown field is invalid.
pub(crate) fn from_stdin(service: ServiceDescription, ty: Type) -> impl Stream<Item = Result<String, String>> + Send {
    let (sender, receiver) = mpsc::channel(REQUESTS_MAX);
    // A thread is used because reading from a terminal can't be cancelled. It ends with the process.
    thread::spawn(move || {
        let mut stdin = io::stdin().lock();
        if stdin.fill_buf().is_ok_and(|start| start.starts_with(BYTE_ORDER_MARK)) {
            stdin.consume(BYTE_ORDER_MARK.len());
        }
        let values = Deserializer::from_reader(stdin).into_iter::<Box<RawValue>>();
        for (index, value) in values.enumerate() {
            let request = value
                .map_err(|error| error.to_string())
                .and_then(|value| check(value.get(), &service, &ty).map(|()| value.get().to_owned()))
                .map_err(|error| format!("request {}: {error}", index + 1));
            let is_last = request.is_err();
            if sender.blocking_send(request).is_err() || is_last {
                return;
            }
        }
    });
    stream::unfold(receiver, |mut receiver| async move { receiver.recv().await.map(|request| (request, receiver)) })
}

fn check(request: &str, service: &ServiceDescription, ty: &Type) -> Result<(), String> {
    let mut value: Value = serde_json::from_str(request).map_err(|error| error.to_string())?;
    arguments::prepare_request(&mut value, ty, service)
}

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The maximum number of requests that are read in advance.
const REQUESTS_MAX: usize = 64;
