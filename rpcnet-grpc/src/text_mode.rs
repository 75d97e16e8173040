//! The text mode of gRPC-Web, whose bodies are base64. connectrpc sees the binary mode.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::BytesMut;
use connectrpc::{ConnectError, Protocol};
use hyper::{
    HeaderMap,
    header::{CONTENT_TYPE, HeaderValue},
};

/// The form of the bodies of a request and its response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Binary,
    Text,
}

impl Mode {
    /// Returns the mode of a request, and gives its headers the binary one.
    pub(crate) fn take(request: &mut HeaderMap) -> Self {
        if !Protocol::detect(request).is_some_and(|detected| detected.is_text_mode) {
            return Self::Binary;
        }
        request.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc-web+proto"));
        Self::Text
    }
}

pub(crate) const TEXT: HeaderValue = HeaderValue::from_static("application/grpc-web-text+proto");

/// Encodes a part of a response. Each part has its own padding, so that a client can read it at once.
pub(crate) fn encode(data: &[u8]) -> Vec<u8> {
    STANDARD.encode(data).into_bytes()
}

/// Decodes a request that arrives in arbitrary pieces, and may have padding after each message.
#[derive(Default)]
pub(crate) struct Decoder {
    /// The characters that do not yet fill a group.
    rest: Vec<u8>,
}

/// The number of characters that stand for three bytes.
const GROUP: usize = 4;

impl Decoder {
    pub(crate) fn decode(&mut self, text: &[u8], out: &mut BytesMut) -> Result<(), ConnectError> {
        self.rest.extend(text.iter().filter(|byte| !byte.is_ascii_whitespace()));
        let incomplete = self.rest.split_off(self.rest.len() - self.rest.len() % GROUP);
        let complete = std::mem::replace(&mut self.rest, incomplete);
        let mut unread = complete.as_slice();
        while !unread.is_empty() {
            let padding = unread.iter().position(|byte| *byte == b'=');
            let (part, later) = unread.split_at(padding.map_or(unread.len(), |at| (at / GROUP + 1) * GROUP));
            out.extend_from_slice(&STANDARD.decode(part).map_err(|_| not_base64())?);
            unread = later;
        }
        Ok(())
    }

    pub(crate) fn finish(&self) -> Result<(), ConnectError> {
        if self.rest.is_empty() { Ok(()) } else { Err(not_base64()) }
    }
}

fn not_base64() -> ConnectError {
    ConnectError::invalid_argument("a request in the text mode of gRPC-Web must be base64, with padding")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padded_parts_are_decoded_wherever_the_text_is_cut() -> Result<(), ConnectError> {
        let text = b"YQ==YmM=ZGVm\r\n";
        for cut in 0..text.len() {
            let mut decoder = Decoder::default();
            let mut out = BytesMut::new();
            decoder.decode(&text[..cut], &mut out)?;
            decoder.decode(&text[cut..], &mut out)?;
            decoder.finish()?;
            assert_eq!(out, "abcdef");
        }
        Ok(())
    }
}
