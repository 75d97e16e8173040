//! Refuses the requests of foreign web pages, and sets the CORS headers for allowed ones.

use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{self, ACCESS_CONTROL_REQUEST_HEADERS},
    request::Parts,
};

use crate::BrowserPolicy;

/// Refuses a request for an unknown host name. `is_local` tells whether the gateway listens on loopback without TLS.
/// The error names a method of `builder`.
pub fn check_host(policy: &BrowserPolicy, is_local: bool, request: &Parts, builder: &str) -> Result<(), String> {
    // HTTP/2 has the host in the URI.
    let host = request.uri.host().or_else(|| Some(request.headers.get(header::HOST)?.to_str().unwrap_or_default()));
    if host.is_some_and(|host| !policy.allows_host(host, is_local)) {
        return Err(format!("the gateway does not know this host name: see `{builder}::with_allowed_host`"));
    }
    Ok(())
}

/// Returns the origin of a request from an allowed page, and refuses other pages. The error names a method of
/// `builder`.
pub fn check_origin(policy: &BrowserPolicy, request: &HeaderMap, builder: &str) -> Result<Option<HeaderValue>, String> {
    match request.get(header::ORIGIN) {
        Some(origin) if !policy.allows_origin(origin.as_bytes()) => {
            Err(format!("web pages of this origin may not call the server: see `{builder}::with_allowed_origin`"))
        }
        origin => Ok(origin.cloned()),
    }
}

/// Answers a preflight request. Besides the `known` headers, it permits all requested ones, such as `baggage`.
pub fn permit(request: &HeaderMap, known: &[&str], verbs: &'static str, response: &mut HeaderMap) {
    let requested = request.get_all(ACCESS_CONTROL_REQUEST_HEADERS).iter().filter_map(|names| names.to_str().ok());
    let names: Vec<_> = known.iter().copied().chain(requested).collect();
    insert_list(response, header::ACCESS_CONTROL_ALLOW_HEADERS, &names);
    response.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(verbs));
    response.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(PREFLIGHT_LIFETIME_SECONDS));
}

/// How long a browser may remember the answer to a preflight request.
const PREFLIGHT_LIFETIME_SECONDS: u32 = 600;

/// Lets the page of an allowed origin read a response, and its `exposed` headers.
pub fn share(origin: HeaderValue, exposed: &[&str], response: &mut HeaderMap) {
    insert_list(response, header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    response.append(header::VARY, HeaderValue::from_static("origin"));
}

fn insert_list(response: &mut HeaderMap, name: HeaderName, members: &[&str]) {
    if !members.is_empty() {
        response.extend(HeaderValue::try_from(members.join(", ")).map(|list| (name, list)));
    }
}
