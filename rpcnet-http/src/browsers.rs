//! Applies the rules for web pages to the headers that this gateway knows.

use hyper::{HeaderMap, StatusCode, http::request::Parts};
use rpcnet::ErrorKind;
use rpcnet_gateway::browsers;

use crate::{position::LAST_EVENT_ID, problem::Problem, state::Settings};

const BUILDER: &str = "GatewayBuilder";

/// Refuses the requests of web pages, unless their origin is allowed.
pub(crate) fn check_caller(settings: &Settings, request: &Parts) -> Result<(), Problem> {
    let denied = |message| Problem::new(StatusCode::FORBIDDEN, ErrorKind::PermissionDenied, message);
    browsers::check_host(&settings.browsers, settings.is_local, request, BUILDER).map_err(denied)?;
    browsers::check_origin(&settings.browsers, &request.headers, BUILDER).map_err(denied)?;
    Ok(())
}

/// Lets the page that has sent a request read the response, if its origin is allowed.
pub(crate) fn share(settings: &Settings, request: &HeaderMap, response: &mut HeaderMap) {
    if let Ok(Some(origin)) = browsers::check_origin(&settings.browsers, request, BUILDER) {
        let exposed = settings.response_headers.iter().map(String::as_str).chain(["allow", "www-authenticate"]);
        browsers::share(origin, &exposed.collect::<Vec<_>>(), response);
    }
}

/// Answers a preflight request.
pub(crate) fn permit(settings: &Settings, request: &HeaderMap, response: &mut HeaderMap) {
    let known: Vec<_> = settings.headers.iter().map(String::as_str).chain(["content-type", LAST_EVENT_ID]).collect();
    browsers::permit(request, &known, "GET, HEAD, POST", response);
}
