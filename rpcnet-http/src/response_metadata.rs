//! Sends chosen entries of a response's metadata as headers, and as trailers at the end of a stream.

use futures::future::lazy;
use http_body_util::BodyExt;
use hyper::{
    HeaderMap, Response,
    body::Body as _,
    header::{HeaderName, HeaderValue, TRAILER},
};
use rpcnet::{CapturedMetadata, ErrorKind, Executed, Metadata, RpcError};

use crate::routes::Body;

/// Checks that a handler may set the header `name`.
pub(crate) fn check_name(name: &str) -> Result<(), RpcError> {
    const PREFIXES: [&str; 2] = ["access-control-", "rpcnet-"];
    const NAMES: [&str; 10] = [
        "cache-control",
        "connection",
        "content-encoding",
        "content-length",
        "content-type",
        "keep-alive",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "x-content-type-options",
    ];
    if NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        let message = format!("the header `{name}` belongs to the gateway: remove it from `with_response_header`");
        return Err(RpcError::of_channel(ErrorKind::Configuration, Executed::No, message));
    }
    Metadata::new().insert(name, "")
}

/// Adds the entries with these `names` to a response.
pub(crate) fn add(names: &[String], captured: CapturedMetadata, mut response: Response<Body>) -> Response<Body> {
    response.headers_mut().extend(fields(names, &captured.get()));
    let is_complete = response.body().size_hint().exact().is_some();
    if is_complete {
        response.headers_mut().extend(fields(names, &captured.at_end()));
        return response;
    }
    response.headers_mut().extend(HeaderValue::try_from(names.join(", ")).map(|names| (TRAILER, names)));
    let names = names.to_vec();
    let trailers = lazy(move |_| Some(fields(&names, &captured.at_end())).filter(|fields| !fields.is_empty()).map(Ok));
    response.map(|body| body.with_trailers(trailers).boxed_unsync())
}

fn fields(names: &[String], metadata: &Metadata) -> HeaderMap {
    let field = |name: &String| {
        let value = HeaderValue::from_bytes(metadata.get(name)?.trim_ascii());
        let value =
            value.inspect_err(|_| tracing::debug!(name, "response metadata left out: it has control characters"));
        Some((HeaderName::try_from(name).ok()?, value.ok()?))
    };
    names.iter().filter_map(field).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_chosen_entries_with_valid_values_become_headers() -> Result<(), RpcError> {
        let mut metadata = Metadata::new();
        metadata.insert("etag", "7")?;
        metadata.insert("internal", "10.0.0.1")?;
        metadata.insert("title", "a\r\nset-cookie: b")?;
        let fields = fields(&["etag", "title", "absent"].map(str::to_owned), &metadata);
        assert!(fields.keys().eq(["etag"]), "{fields:?}");
        assert!(check_name("content-length").is_err());
        check_name("etag")
    }
}
