//! Refuses the requests of foreign web pages, and sets the CORS headers for allowed ones.

use hyper::{
    HeaderMap, StatusCode,
    header::{
        ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
        ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
        ACCESS_CONTROL_REQUEST_HEADERS, HOST, HeaderValue, ORIGIN, VARY,
    },
    http::request::Parts,
};
use rpcnet::ErrorKind;

use crate::{position::LAST_EVENT_ID, problem::Problem, state::Settings};

/// Refuses the requests of web pages, unless their origin is allowed.
pub(crate) fn check_caller(settings: &Settings, request: &Parts) -> Result<(), Problem> {
    let denied = |message| Err(Problem::new(StatusCode::FORBIDDEN, ErrorKind::PermissionDenied, message));
    // HTTP/2 has the host in the URI.
    let host = request.uri.host().or_else(|| Some(request.headers.get(HOST)?.to_str().unwrap_or_default()));
    if !host.is_none_or(|host| settings.browsers.allows_host(host, settings.is_local)) {
        return denied("the gateway does not know this host name: see `GatewayBuilder::with_allowed_host`");
    }
    if !request.headers.get(ORIGIN).is_none_or(|origin| is_allowed(settings, origin)) {
        return denied("web pages of this origin may not call the server: see `GatewayBuilder::with_allowed_origin`");
    }
    Ok(())
}

/// Lets the page that has sent a request read the response, if its origin is allowed.
pub(crate) fn share(settings: &Settings, request: &HeaderMap, response: &mut HeaderMap) {
    if let Some(origin) = request.get(ORIGIN).filter(|origin| is_allowed(settings, origin)) {
        response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        response.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        let exposed = settings.response_headers.iter().map(String::as_str).chain(["allow", "www-authenticate"]);
        let exposed = HeaderValue::try_from(exposed.collect::<Vec<_>>().join(", "));
        response.extend(exposed.map(|names| (ACCESS_CONTROL_EXPOSE_HEADERS, names)));
        response.insert(VARY, HeaderValue::from_static("origin"));
    }
}

/// Answers a preflight request. It permits all requested headers, such as `baggage` from a tracing library, because
/// the gateway ignores the ones that it does not forward.
pub(crate) fn permit(settings: &Settings, request: &HeaderMap, response: &mut HeaderMap) {
    let requested = request.get_all(ACCESS_CONTROL_REQUEST_HEADERS).iter().filter_map(|names| names.to_str().ok());
    let known = settings.headers.iter().map(String::as_str).chain(["content-type", LAST_EVENT_ID]);
    let names = known.chain(requested).collect::<Vec<_>>().join(", ");
    response.extend(HeaderValue::try_from(names).map(|names| (ACCESS_CONTROL_ALLOW_HEADERS, names)));
    response.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, HEAD, POST"));
    response.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
}

fn is_allowed(settings: &Settings, origin: &HeaderValue) -> bool {
    settings.browsers.allows_origin(origin.as_bytes())
}
