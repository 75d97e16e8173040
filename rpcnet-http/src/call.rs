//! Handles HTTP requests that call a method.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use hyper::{Response, StatusCode, http::request::Parts};
use rpcnet::__internal::channel::HttpRequest;
use rpcnet::{
    __internal::{channel::Behalf, timing::LogLimit},
    Channel, ErrorKind, Executed, JsonClient, RemoteCaller,
    channels::JsonStream,
    reflection::{MethodDescription, ServiceDescription},
};
use rpcnet_gateway::{Charge, DrainPhase, LocalServer};

use crate::{
    binary::{self, BinaryTypes},
    body::{self, Text},
    events, headers,
    position::Position,
    problem::Problem,
    response_metadata::set_status,
    routes::{Body, Exchange, json},
    service::OfLayers,
    state::State,
};

/// The form of a response, which the end of the path selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The returned value, or events whose data are the items.
    Plain,
    /// Events whose data say whether they are an item, the end or an error.
    Events,
    /// All items as one array.
    All,
}

impl Form {
    /// Splits a path into the name of a method and the form.
    pub(crate) fn split(path: &str) -> (&str, Self) {
        match path.rsplit_once('/') {
            Some((name, "events")) => (name, Self::Events),
            Some((name, "all")) => (name, Self::All),
            _ => (path, Self::Plain),
        }
    }
}

/// The method that a request calls.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    /// The full name, such as `Greeting.greet`.
    pub(crate) name: &'a str,
    pub(crate) service: &'a ServiceDescription,
    pub(crate) method: &'a MethodDescription,
    pub(crate) form: Form,
    pub(crate) binary_types: &'a BinaryTypes,
}

pub(crate) async fn call<C: Channel>(
    state: &Arc<State<C>>,
    exchange: &mut Exchange,
    target: Target<'_>,
) -> Result<Response<Body>, Problem> {
    if target.method.requests.is_some() {
        let message = format!("`{}` takes a stream of requests, which HTTP clients cannot send", target.name);
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, ErrorKind::UnknownMethod, message));
    }
    let mut in_flight = state.drain.begin();
    if state.drain.phase() >= DrainPhase::Closing {
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Draining, "the gateway is stopping"));
    }
    tokio::select! {
        biased;
        response = forward(state, exchange, target) => response,
        () = in_flight.reached(DrainPhase::Cancelling) => Err(Problem::stopped(Executed::Maybe)),
    }
}

async fn forward<C: Channel>(
    state: &Arc<State<C>>,
    exchange: &mut Exchange,
    Target { name, service, method, form, binary_types }: Target<'_>,
) -> Result<Response<Body>, Problem> {
    let settings = &state.settings;
    let read = body::read(
        exchange.body.get_or_insert_default(),
        &exchange.head.headers,
        settings.request_bytes_max,
        &state.request_memory,
        settings.stall_timeout,
    );
    let Text { text, mut memory } = read.await?;
    exchange.body = None;
    let mut arguments = if text.is_empty() { b"{}".to_vec() } else { text };
    let depth_max = state.channel.properties().depth_max();
    if let Some(expanded) = binary::expand(service, binary_types, method, &arguments, depth_max)? {
        arguments = expanded;
        if !body::reserve(&mut memory, arguments.len()) {
            return Err(body::no_memory_for_request());
        }
    }
    let default_timeout = default_timeout(state, name);
    let mut client =
        client(state, &exchange.head)?.with_default_timeout(default_timeout).with_idempotent(method.idempotent);
    let captured = exchange.response_metadata.get_or_insert_default();
    client = client.with_response_metadata(captured);
    if let Some(argument) = &method.resume {
        client = client.with_resume(argument, method.cursor.as_deref());
    }
    // A client that waits for all items has no other way to notice an endless stream.
    if let Some(timeout) = method.timeout.or((form == Form::All).then_some(default_timeout)) {
        client = client.with_timeout(timeout);
    }
    let busy = exchange.busy.clone().begin();
    if !method.streams_responses {
        let is_local = LocalServer::of(&state.channel).is_some_and(|server| server.timeout_of_workers(name).is_none());
        let response = body::counted(client.unary_bytes(name, arguments, is_local).await?, &state.response_memory);
        return Ok(set_status(captured, json(response.ok_or_else(Problem::response_discarded)?)));
    }
    let Ok(permit) = Arc::clone(&state.streams).try_acquire_owned() else {
        let message = "the gateway has too many event streams: see `GatewayBuilder::with_max_event_streams`";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Overloaded, message));
    };
    let mut arguments = String::from_utf8(arguments).map_err(|_| body::not_utf8())?;
    if form == Form::All {
        let response = collect(state, name, client.server_streaming(name, arguments).await?).await?;
        return Ok(set_status(captured, response));
    }
    let position = Position::start(method, &exchange.head.headers, &mut arguments)?;
    let items = client.server_streaming(name, arguments).await?;
    // A resumable stream keeps its arguments.
    let memory = method.resume.is_some().then_some(memory);
    Ok(events::response(state, items, position, form, (busy, permit, memory)))
}

fn default_timeout<C: Channel>(state: &State<C>, method: &str) -> Duration {
    state.settings.default_timeout.unwrap_or_else(|| {
        let of_workers = LocalServer::of(&state.channel).and_then(|server| server.timeout_of_workers(method));
        state.channel.properties().default_timeout().max(of_workers.unwrap_or_default())
    })
}

/// Returns all items as one JSON array, which may be as large as the response of a unary call.
async fn collect<C: Channel>(state: &State<C>, method: &str, mut items: JsonStream) -> Result<Response<Body>, Problem> {
    let mut array = Text { text: vec![b'['], memory: Charge::empty(&state.response_memory) };
    let bytes_max = state.channel.properties().response_bytes_max;
    while let Some(item) = items.next().await {
        let item = item?;
        if array.text.len() + item.len() >= bytes_max {
            let message = format!("the items are larger than {bytes_max} bytes: read them as events");
            static LOG: LogLimit = LogLimit::new();
            const EVENT: &str = "HTTP response too large";
            if let Some(suppressed) = LOG.next_line(EVENT) {
                tracing::warn!(suppressed, "{EVENT}: {method}: {message}");
            }
            let problem = Problem::new(StatusCode::INTERNAL_SERVER_ERROR, ErrorKind::MessageTooLarge, message);
            return Err(problem.with_executed(Executed::Yes));
        }
        if !body::reserve(&mut array.memory, array.text.len() + item.len() + 1) {
            return Err(Problem::response_discarded());
        }
        if array.text.len() > 1 {
            array.text.push(b',');
        }
        array.text.extend_from_slice(item.as_bytes());
    }
    array.text.push(b']');
    Ok(json(hyper::body::Bytes::from_owner(array)))
}

/// Returns a client for the caller of a request, which sends the forwarded headers as metadata.
pub(crate) fn client<C: Channel>(state: &State<C>, head: &Parts) -> Result<JsonClient<C>, Problem> {
    let metadata = headers::metadata(&state.settings.headers, &head.headers)?;
    let anonymous = RemoteCaller::default();
    let mut channel = state.channel.on_behalf(Behalf::Caller(head.extensions.get().unwrap_or(&anonymous)));
    if LocalServer::of(&channel).is_some_and(|server| server.requires_login()) {
        let lines = head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let request = HttpRequest::new(lines, head.uri.query(), head.method.is_safe());
        channel = channel.on_behalf(Behalf::Request(&request));
    }
    if let Some(OfLayers(extensions)) = head.extensions.get() {
        channel = channel.on_behalf(Behalf::Extension(extensions));
    }
    Ok(JsonClient::new(channel).forwarding().with_raw_errors().with_metadata(metadata))
}
