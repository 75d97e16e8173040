//! Handles HTTP requests that call a method.

use std::sync::Arc;

use http_body_util::{BodyExt, StreamBody};
use hyper::{
    HeaderMap, Request, Response, StatusCode,
    body::Incoming,
    header::{CONTENT_TYPE, HeaderName, HeaderValue},
};
use rpcnet::{Channel, ErrorKind, JsonClient, Metadata};

use crate::{
    body::{self, Text},
    connection::Busy,
    events::events,
    gateway::State,
    position::Position,
    problem::Problem,
    routes::{Body, json},
};

pub(crate) async fn call<C: Channel>(
    state: &State<C>,
    request: Request<Incoming>,
    name: &str,
    busy: Busy,
) -> Result<Response<Body>, Problem> {
    let Some(method) = state.method(name) else {
        let message = format!("the server has no method `{name}`: see `/openapi.json`");
        return Err(Problem::new(StatusCode::NOT_FOUND, ErrorKind::UnknownMethod, message));
    };
    if method.requests.is_some() {
        let message = format!("`{name}` takes a stream of requests, which HTTP clients cannot send");
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, ErrorKind::UnknownMethod, message));
    }
    let mut client = client(state, request.headers())?;
    if let Some(timeout) = method.timeout {
        client = client.with_timeout(timeout);
    }
    let settings = &state.settings;
    let (head, body) = request.into_parts();
    let read = body::read(body, settings.request_bytes_max, &state.request_memory, settings.idle_timeout).await;
    let Text { text, memory: _memory } = read?;
    let mut arguments = if text.is_empty() { "{}".to_owned() } else { text };
    let busy = busy.begin();
    if !method.streams_responses {
        let response = body::counted(client.unary(name, arguments).await?, &state.response_memory);
        return response.map(json).ok_or_else(Problem::response_discarded);
    }
    let Ok(permit) = Arc::clone(&state.streams).try_acquire_owned() else {
        let message = "the gateway has too many event streams: see `GatewayBuilder::with_max_event_streams`";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Overloaded, message));
    };
    let position = Position::start(method, &head.headers, &mut arguments)?;
    let items = client.server_streaming(name, arguments).await?;
    let mut response = Response::new(StreamBody::new(events(items, position, (busy, permit))).boxed_unsync());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    // nginx would otherwise collect several events before it sends them.
    headers.insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    Ok(response)
}

/// Returns a client that sends the forwarded headers of a request as metadata.
pub(crate) fn client<C: Channel>(state: &State<C>, headers: &HeaderMap) -> Result<JsonClient<C>, Problem> {
    let mut metadata = Metadata::new();
    for name in &state.settings.headers {
        let mut values = headers.get_all(name).iter();
        let Some(value) = values.next() else { continue };
        if values.next().is_some() {
            // One value may come from the client and the other one from a proxy, so it is unclear which one to trust.
            let message = format!("the header `{name}` occurs more than once");
            return Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Protocol, message));
        }
        let value = value.as_bytes().to_vec();
        let inserted = match name.starts_with("trace") {
            true => metadata.insert_propagated(name, value),
            false => metadata.insert(name, value),
        };
        inserted.map_err(|error| Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Configuration, error.to_string()))?;
    }
    Ok(state.client.with_metadata(metadata))
}
