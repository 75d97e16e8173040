//! Converts between gRPC's headers and trailers, and rpcnet's metadata.
//!
//! Metadata has one value for each name. So repeated texts are joined with commas, as HTTP permits. Values that cannot
//! be joined are numbered: `key-bin`, `key-bin.2`, `key-bin.3`.

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, general_purpose::NO_PAD},
};
use connectrpc::ConnectError;
use hyper::{
    HeaderMap,
    header::{HeaderName, HeaderValue},
};
use rpcnet::Metadata;
use rpcnet_gateway::{
    headers::{combined, to_metadata},
    response_headers::{self, belongs_to_gateway, numbered, text_value},
};

use crate::details;

/// Writes no padding, and accepts values with and without it.
pub(crate) const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, NO_PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent));

/// Returns the headers of a request as metadata, except the reserved ones.
pub(crate) fn of_request(headers: &HeaderMap, bytes_max: usize) -> Result<Metadata, ConnectError> {
    let mut entries = Vec::new();
    for header in headers.keys().filter(|name| *name == PRIORITY || !is_reserved(name.as_str())) {
        let name = header.as_str();
        let lines = headers.get_all(header).iter().map(HeaderValue::as_bytes);
        let invalid = |problem| ConnectError::invalid_argument(format!("the header `{name}` {problem}"));
        if name.ends_with(BINARY_SUFFIX) {
            for (name, text) in numbered(name).zip(lines.flat_map(|line| line.split(|byte| *byte == b','))) {
                entries.push((name, BASE64.decode(text.trim_ascii()).map_err(|_| invalid("is not base64"))?));
            }
            continue;
        }
        let value = match name {
            "authorization" => combined(name, lines).ok_or_else(|| invalid("occurs more than once"))?,
            "cookie" | "traceparent" => combined(name, lines).unwrap_or_default(),
            _ => lines.collect::<Vec<_>>().join(&b','),
        };
        entries.push((name.to_owned(), value));
    }
    entries.sort_by_key(|(name, _)| name != "traceparent");
    to_metadata(entries, bytes_max).map_err(|error| ConnectError::resource_exhausted(error.to_string()))
}

/// The metadata of a response, as HTTP sends it.
#[derive(Default)]
pub(crate) struct ResponseFields {
    pub(crate) headers: HeaderMap,
    pub(crate) trailers: HeaderMap,
}

impl ResponseFields {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        let mut fields = Self::default();
        for name in response_headers::names(metadata) {
            for value in response_headers::values(metadata, name) {
                match name.strip_prefix("trailer-") {
                    Some(name) => append(&mut fields.trailers, name, value),
                    None => append(&mut fields.headers, name, value),
                }
            }
        }
        fields
    }

    /// Returns all fields as trailers, for a response whose headers are sent.
    pub(crate) fn into_trailers(mut self) -> HeaderMap {
        self.headers.extend(self.trailers);
        self.headers
    }
}

/// Adds a field. gRPC's texts are printable ASCII, so any other value is sent as binary data, under `NAME-bin`.
fn append(fields: &mut HeaderMap, name: &str, value: &[u8]) {
    let text = text_value(value).filter(|text| text.as_bytes().is_ascii() && !name.ends_with(BINARY_SUFFIX));
    let suffix = if text.is_none() && !name.ends_with(BINARY_SUFFIX) { BINARY_SUFFIX } else { "" };
    let value = text.or_else(|| HeaderValue::try_from(BASE64.encode(value)).ok());
    match (HeaderName::try_from([name, suffix].concat()), value) {
        (Ok(header), Some(value)) if !is_reserved(name) => {
            fields.append(header, value);
        }
        _ => tracing::debug!(name, "response metadata left out: its name is reserved"),
    }
}

/// Returns whether a field belongs to HTTP, to one of the protocols or to rpcnet.
fn is_reserved(name: &str) -> bool {
    const PREFIXES: [&str; 4] = ["grpc-", "connect-", "sec-fetch-", "sec-ch-"];
    match name {
        "grpc-trace-bin" | "grpc-previous-rpc-attempts" | "grpc-retry-pushback-ms" | details::TRAILER => false,
        "proxy-authorization" | "proxy-authenticate" | "proxy-connection" => true,
        "te" | "host" | "expect" | "accept-encoding" | "x-grpc-web" => true,
        _ => belongs_to_gateway(name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix)),
    }
}

/// The only reserved header that becomes metadata.
const PRIORITY: &str = "rpcnet-priority";

const BINARY_SUFFIX: &str = "-bin";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_that_is_not_ascii_arrives_as_binary_data() -> Result<(), rpcnet::RpcError> {
        let mut metadata = Metadata::new();
        metadata.insert("city", "Köln")?;
        metadata.insert("city.2", "Bonn")?;
        let headers = ResponseFields::of(&metadata).headers;
        assert_eq!(headers["city-bin"], BASE64.encode("Köln"));
        assert_eq!(headers["city"], "Bonn");
        Ok(())
    }
}
