//! Applies the rules for web pages to gRPC-Web and Connect.

use connectrpc::{ConnectError, Protocol, service::ConnectRpcBody};
use hyper::{
    HeaderMap, Response, StatusCode,
    header::{HeaderName, HeaderValue},
    http::request::Parts,
};
use rpcnet_gateway::browsers;

use crate::state::Settings;

/// Returns the allowed origin of a request, or `None` if it does not come from a web page.
pub(crate) fn check(
    settings: &Settings,
    head: &Parts,
    protocol: Protocol,
) -> Result<Option<HeaderValue>, ConnectError> {
    const BUILDER: &str = "GrpcGatewayBuilder";
    let policy = &settings.browsers;
    let origin = browsers::check_origin(policy, &head.headers, BUILDER).map_err(ConnectError::permission_denied)?;
    // gRPC's proxies use any host name. A browser's POST has an origin, so it cannot pass for one of them.
    if protocol != Protocol::Grpc {
        browsers::check_host(policy, settings.is_local, head, BUILDER).map_err(ConnectError::permission_denied)?;
    }
    Ok(origin)
}

/// Answers a preflight request.
pub(crate) fn preflight(request: &HeaderMap) -> Response<ConnectRpcBody> {
    let mut response = Response::new(ConnectRpcBody::Full(Default::default()));
    *response.status_mut() = StatusCode::NO_CONTENT;
    browsers::permit(request, &[], "GET, POST", response.headers_mut());
    response
}

/// Lets a page read a response with all its headers.
pub(crate) fn share(origin: HeaderValue, response: &mut HeaderMap) {
    let names: Vec<_> = response.keys().cloned().collect();
    browsers::share(origin, &names.iter().map(HeaderName::as_str).collect::<Vec<_>>(), response);
}
