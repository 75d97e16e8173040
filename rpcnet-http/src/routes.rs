//! Routes requests, and refuses requests of web pages whose origin is not allowed.

use std::{convert::Infallible, net::IpAddr};

use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    body::{Body as _, Bytes, Incoming},
    header::{
        ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL,
        CONTENT_TYPE, HOST, HeaderValue, ORIGIN, VARY, X_CONTENT_TYPE_OPTIONS,
    },
};
use rpcnet::{Channel, ErrorKind};

use crate::{
    call,
    connection::Busy,
    gateway::{Settings, State},
    position::LAST_EVENT_ID,
    problem::Problem,
};

pub(crate) type Body = UnsyncBoxBody<Bytes, Infallible>;

pub(crate) async fn respond<C: Channel>(state: &State<C>, request: Request<Incoming>, busy: Busy) -> Response<Body> {
    let origin = request.headers().get(ORIGIN).cloned();
    let response = match check_caller(&state.settings, request.headers()) {
        Ok(()) => route(state, request, busy).await,
        Err(problem) => Err(problem),
    };
    // The error of a handler can be as large as a response.
    let response = response.or_else(|problem| problem.into_counted_response(&state.response_memory));
    let mut response = response.unwrap_or_else(Problem::into_response);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if let Some(origin) = origin.filter(|origin| is_allowed(&state.settings, origin)) {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(VARY, HeaderValue::from_static("origin"));
    }
    response
}

async fn route<C: Channel>(
    state: &State<C>,
    request: Request<Incoming>,
    busy: Busy,
) -> Result<Response<Body>, Problem> {
    let path = request.uri().path().to_owned();
    match *request.method() {
        // A CORS preflight request, which browsers send before a page of another origin may send JSON. `check_caller`
        // has already checked the origin. A preflight request with a body is refused below, because the response then
        // needs a body too: after an empty one, hyper would accept any number of further requests while the client
        // reads slowly.
        Method::OPTIONS if request.body().is_end_stream() => {
            let mut response = with_body(StatusCode::NO_CONTENT, "application/json", Bytes::new());
            let headers = response.headers_mut();
            headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST"));
            let names = format!("content-type, {}, {LAST_EVENT_ID}", state.settings.headers.join(", "));
            headers.extend(HeaderValue::try_from(names).map(|names| (ACCESS_CONTROL_ALLOW_HEADERS, names)));
            Ok(response)
        }
        Method::GET if path == "/openapi.json" => {
            // Callers that may not use the server's reflection service do not get the document either.
            call::client(state, request.headers())?.unary("rpcnet.Reflection.services", "{}").await?;
            Ok(json(state.openapi.clone()))
        }
        Method::POST => call::call(state, request, path.strip_prefix('/').unwrap_or(&path), busy).await,
        _ => {
            let message = "use `POST /Service.method` or `GET /openapi.json`";
            Err(Problem::new(StatusCode::NOT_FOUND, ErrorKind::UnknownMethod, message))
        }
    }
}

/// Refuses the requests of web pages, unless their origin is allowed.
fn check_caller(settings: &Settings, headers: &HeaderMap) -> Result<(), Problem> {
    let denied = |message| Err(Problem::new(StatusCode::FORBIDDEN, ErrorKind::PermissionDenied, message));
    // Prevents DNS rebinding, where the domain of a web page resolves to the gateway's address.
    let checks_host = settings.is_local || !settings.hosts.is_empty();
    if checks_host && !headers.get(HOST).is_none_or(|host| host.to_str().is_ok_and(|host| is_known(settings, host))) {
        return denied("the gateway does not know this host name: see `GatewayBuilder::with_allowed_host`");
    }
    if !headers.get(ORIGIN).is_none_or(|origin| is_allowed(settings, origin)) {
        return denied("web pages of this origin may not call the server: see `GatewayBuilder::with_allowed_origin`");
    }
    Ok(())
}

fn is_allowed(settings: &Settings, origin: &HeaderValue) -> bool {
    settings.origins.iter().any(|allowed| allowed.as_bytes() == origin.as_bytes())
}

/// Returns whether a `Host` header names this machine or one of the configured hosts.
fn is_known(settings: &Settings, host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    let mut known = settings.hosts.iter().map(String::as_str).chain(["localhost"]);
    known.any(|known| name.eq_ignore_ascii_case(known))
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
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
