//! Refuses the requests of foreign web pages, and sets the CORS headers for allowed ones.

use connectrpc::{ConnectError, Protocol, service::ConnectRpcBody};
use hyper::{
    HeaderMap, Response, StatusCode,
    header::{self, HeaderName, HeaderValue},
    http::request::Parts,
};

use crate::state::Settings;

/// Returns the allowed origin of a request, or `None` if it does not come from a web page.
pub(crate) fn check(
    settings: &Settings,
    head: &Parts,
    protocol: Protocol,
) -> Result<Option<HeaderValue>, ConnectError> {
    let origin = head.headers.get(header::ORIGIN);
    if origin.is_some_and(|origin| !settings.browsers.allows_origin(origin.as_bytes())) {
        let message = "web pages of this origin may not call the server: see `GrpcGatewayBuilder::with_allowed_origin`";
        return Err(ConnectError::permission_denied(message));
    }
    // gRPC's proxies use any host name. A browser's POST has an origin, so it cannot pass for one of them.
    if protocol == Protocol::Grpc {
        return Ok(origin.cloned());
    }
    let host = head.uri.host().or_else(|| Some(head.headers.get(header::HOST)?.to_str().unwrap_or_default()));
    if host.is_some_and(|host| !settings.browsers.allows_host(host, settings.is_local)) {
        let message = "the gateway does not know this host name: see `GrpcGatewayBuilder::with_allowed_host`";
        return Err(ConnectError::permission_denied(message));
    }
    Ok(origin.cloned())
}

/// Answers a preflight request. It permits all requested headers, because metadata can have any name.
pub(crate) fn preflight(request: &HeaderMap) -> Response<ConnectRpcBody> {
    let mut response = Response::new(ConnectRpcBody::Full(Default::default()));
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    for names in request.get_all(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.append(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
    }
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST"));
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
    response
}

/// Lets a page read a response with all its headers.
pub(crate) fn share(origin: HeaderValue, response: &mut HeaderMap) {
    let names = response.keys().map(HeaderName::as_str).collect::<Vec<_>>().join(", ");
    response.extend(HeaderValue::try_from(names).map(|names| (header::ACCESS_CONTROL_EXPOSE_HEADERS, names)));
    response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    response.append(header::VARY, HeaderValue::from_static("origin"));
}
