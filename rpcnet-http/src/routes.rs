//! Routes requests.

use std::{convert::Infallible, sync::Arc};

use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Bytes,
    header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS},
    http::request::Parts,
};
use percent_encoding::percent_decode_str;
use rpcnet::{Channel, ErrorKind};
use rpcnet_gateway::{Busy, DrainPhase, LocalServer};
use tokio::time::Instant;

use crate::{
    body::RequestBody,
    browsers,
    call::{self, Form, Target},
    events, linger, meters,
    problem::Problem,
    response_metadata,
    state::State,
};

pub(crate) type Body = UnsyncBoxBody<Bytes, Infallible>;

const METHOD_VERBS: &str = "POST, OPTIONS";

/// A request that is being answered.
pub(crate) struct Exchange {
    pub(crate) head: Parts,
    /// `None` when the body has been read.
    pub(crate) body: Option<RequestBody>,
    pub(crate) busy: Busy,
    /// `None` unless a call was made.
    pub(crate) response_metadata: Option<rpcnet::CapturedMetadata>,
    /// The name of the method that the request is for, if the server has it.
    method: Option<String>,
}

pub(crate) async fn respond<C: Channel>(
    state: Arc<State<C>>,
    request: Request<RequestBody>,
    busy: Busy,
) -> Response<Body> {
    let start = Instant::now();
    let (head, body) = request.into_parts();
    let mut exchange = Exchange { head, body: Some(body), busy, response_metadata: None, method: None };
    let response = route(&state, &mut exchange).await;
    // The error of a handler can be as large as a response.
    let response = response.or_else(|problem| problem.into_counted_response(&state.response_memory));
    let mut response = response.unwrap_or_else(Problem::into_response);
    if let Some(captured) = exchange.response_metadata {
        response = response_metadata::add(&state.settings.response_headers, captured, response);
    }
    // A stream can still fail after its headers.
    let has_succeeded = response.status() < StatusCode::BAD_REQUEST && !events::is_stream(&response);
    let headers = response.headers_mut();
    if !has_succeeded || !headers.contains_key(CACHE_CONTROL) {
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    browsers::share(&state.settings, &exchange.head.headers, headers);
    if let Some(unread) = exchange.body {
        linger::discard_body(&exchange.head, unread, &mut response, state.settings.stall_timeout);
    }
    meters::request(exchange.method, response.status(), start.elapsed());
    response
}

async fn route<C: Channel>(state: &Arc<State<C>>, exchange: &mut Exchange) -> Result<Response<Body>, Problem> {
    let head = &exchange.head;
    let path = percent_decode_str(head.uri.path()).decode_utf8_lossy();
    let path = path.strip_prefix('/').unwrap_or(&path).to_owned();
    // Probes name the gateway by its IP address, and learn nothing about the services.
    if !(matches!(&*path, "livez" | "readyz") && matches!(head.method, Method::GET | Method::HEAD)) {
        browsers::check_caller(&state.settings, head)?;
    }
    let is_resource = matches!(&*path, "livez" | "readyz" | "openapi.json");
    let allowed = if is_resource { "GET, HEAD, OPTIONS" } else { METHOD_VERBS };
    match head.method {
        // This succeeds for unknown paths too, so that a page can read the error of its call.
        Method::OPTIONS => {
            let mut response = with_body(StatusCode::NO_CONTENT, "application/json", Bytes::new());
            response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
            browsers::permit(&state.settings, &head.headers, response.headers_mut());
            Ok(response)
        }
        Method::GET | Method::HEAD if is_resource => resource(state, head, &path).await,
        _ if is_resource => Ok(wrong_verb(allowed)),
        _ => {
            let is_events = head.method == Method::POST && Form::split(&path).1 == Form::Events;
            match method(state, exchange, &path).await {
                // Clients of server-sent events hide the body of an error status, and repeat the request without end.
                // That is right only for a request that has not arrived in time.
                Err(problem) if is_events && problem.status() != StatusCode::REQUEST_TIMEOUT => {
                    Ok(events::failure(state, &problem))
                }
                response => response,
            }
        }
    }
}

/// Answers a request for the path of a method.
async fn method<C: Channel>(
    state: &Arc<State<C>>,
    exchange: &mut Exchange,
    path: &str,
) -> Result<Response<Body>, Problem> {
    let (name, form) = Form::split(path);
    let is_post = exchange.head.method == Method::POST;
    let mut snapshot = state.catalog.current();
    if snapshot.method(name).is_none() && name.contains('.') && is_post {
        state.catalog.refresh().await;
        snapshot = state.catalog.current();
    }
    let found = snapshot.method(name).filter(|(.., method)| form == Form::Plain || method.streams_responses);
    let Some((service, binary_types, method)) = found else {
        let message = format!("the server has no method `{path}`: see `/openapi.json`");
        return Err(Problem::new(StatusCode::NOT_FOUND, ErrorKind::UnknownMethod, message));
    };
    exchange.method = Some(name.to_owned());
    if !is_post {
        return Ok(wrong_verb(METHOD_VERBS));
    }
    call::call(state, exchange, Target { name, service, method, form, binary_types }).await
}

async fn resource<C: Channel>(state: &State<C>, head: &Parts, path: &str) -> Result<Response<Body>, Problem> {
    let probe = |status, text: &'static str| Ok(with_body(status, "text/plain; charset=utf-8", text));
    match path {
        "livez" => probe(StatusCode::OK, "ok\n"),
        "readyz" if state.drain.phase() > DrainPhase::Serving => probe(StatusCode::SERVICE_UNAVAILABLE, "draining\n"),
        "readyz" if let Some(server) = LocalServer::of(&state.channel) => match server.is_ready() {
            true => probe(StatusCode::OK, "ok\n"),
            false => probe(StatusCode::SERVICE_UNAVAILABLE, "the server is not ready\n"),
        },
        "readyz" if state.catalog.refresh().await => probe(StatusCode::OK, "ok\n"),
        "readyz" => probe(StatusCode::SERVICE_UNAVAILABLE, "the server is unreachable\n"),
        _ => {
            // Callers that may not use the server's reflection service do not get the document either.
            call::client(state, head)?.unary("rpcnet.Reflection.services", "{}").await?;
            state.catalog.refresh().await;
            Ok(json(state.catalog.current().openapi(&state.settings)))
        }
    }
}

fn wrong_verb(allowed: &'static str) -> Response<Body> {
    let message = format!("this path accepts only {allowed}");
    let mut response = Problem::new(StatusCode::METHOD_NOT_ALLOWED, ErrorKind::UnknownMethod, message).into_response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

pub(crate) fn json(body: impl Into<Bytes>) -> Response<Body> {
    with_body(StatusCode::OK, "application/json", body)
}

pub(crate) fn with_body(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Full::new(body.into()).boxed_unsync());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
