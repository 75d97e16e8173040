//! Decompresses requests, and compresses responses if the gateway is set to.
//!
//! connectrpc lacks `deflate`, and its provider for gzip drops all members of a file but the first.

use std::{
    io::{self, Read},
    sync::Arc,
};

use bytes::Bytes;
use connectrpc::{
    CompressionPolicy, CompressionProvider, CompressionRegistry, ConnectError, ErrorCode, Protocol,
    envelope::{HEADER_SIZE, flags},
};
use flate2::{
    Compression,
    bufread::{GzEncoder, MultiGzDecoder, ZlibDecoder, ZlibEncoder},
};
use hyper::{
    HeaderMap,
    header::{ACCEPT_ENCODING, HeaderValue},
};

use crate::errors;

/// Returns the codings that tonic, grpcio and grpc-go can send. The protocols differ in their status for damaged data.
pub(crate) fn registry(protocol: Protocol) -> CompressionRegistry {
    let damaged = if protocol == Protocol::Connect { ErrorCode::InvalidArgument } else { ErrorCode::Internal };
    let codings = [Coding::Gzip, Coding::Deflate, Coding::Zstd].into_iter();
    codings.fold(CompressionRegistry::new(), |registry, coding| registry.register(Provider { coding, damaged }))
}

/// Returns the supported codings if a request names another one. connectrpc's refusal does not list them in a header.
pub(crate) fn alternatives(
    registry: &CompressionRegistry,
    request: &HeaderMap,
    protocol: Protocol,
) -> Option<HeaderValue> {
    let coding = request.get(protocol.content_encoding_header())?;
    if coding.to_str().is_ok_and(|coding| coding == "identity" || registry.supports(coding)) {
        return None;
    }
    HeaderValue::from_str(registry.accept_encoding_header()).ok()
}

pub(crate) fn policy(compresses_responses: bool) -> CompressionPolicy {
    match compresses_responses {
        true => CompressionPolicy::default().with_min_size(COMPRESSED_BYTES_MIN),
        false => CompressionPolicy::disabled(),
    }
}

/// Keeps a response plain unless its request names the codings that it accepts. connectrpc would take the request's own
/// coding, which a tonic client can send without accepting it.
pub(crate) fn accept_only_named(request: &mut HeaderMap, protocol: Protocol) {
    for name in [protocol.accept_encoding_header(), &ACCEPT_ENCODING] {
        request.entry(name).or_insert(HeaderValue::from_static("identity"));
    }
}

/// Compresses the large messages of a stream, which do not pass connectrpc.
pub(crate) struct StreamCompressor(Arc<dyn CompressionProvider>);

impl StreamCompressor {
    /// Returns the compressor for the coding that the headers of a response announce, if any.
    pub(crate) fn of(registry: &CompressionRegistry, response: &HeaderMap, protocol: Protocol) -> Option<Self> {
        registry.get(response.get(protocol.content_encoding_header())?.to_str().ok()?).map(Self)
    }

    /// Converts whole envelopes. A message stays as it is unless it shrinks.
    pub(crate) fn envelopes(&self, mut plain: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        while let Some((&[_, ref length @ ..], rest)) = plain.split_first_chunk::<HEADER_SIZE>()
            && let Some((message, rest)) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            let compressed = (message.len() >= COMPRESSED_BYTES_MIN).then(|| self.0.compress(message).ok()).flatten();
            let (flags, data) = match &compressed {
                Some(compressed) if compressed.len() < message.len() => (flags::COMPRESSED, &compressed[..]),
                _ => (flags::DATA, message),
            };
            out.push(flags);
            out.extend_from_slice(&(data.len() as u32).to_be_bytes());
            out.extend_from_slice(data);
            plain = rest;
        }
        out
    }
}

#[derive(Clone, Copy)]
enum Coding {
    Gzip,
    /// In gRPC, as in HTTP, this name means the format of zlib.
    Deflate,
    Zstd,
}

struct Provider {
    coding: Coding,
    /// The status for data that cannot be decompressed.
    damaged: ErrorCode,
}

impl CompressionProvider for Provider {
    fn name(&self) -> &'static str {
        match self.coding {
            Coding::Gzip => "gzip",
            Coding::Deflate => "deflate",
            Coding::Zstd => "zstd",
        }
    }

    fn compress(&self, data: &[u8]) -> Result<Bytes, ConnectError> {
        let compressed = match self.coding {
            Coding::Gzip => read_all(GzEncoder::new(data, Compression::fast())),
            Coding::Deflate => read_all(ZlibEncoder::new(data, Compression::fast())),
            Coding::Zstd => zstd::bulk::compress(data, ZSTD_FAST_LEVEL),
        };
        compressed.map(Bytes::from).map_err(|error| ConnectError::internal(error.to_string()))
    }

    fn decompressor<'a>(&self, data: &'a [u8]) -> Result<Box<dyn Read + 'a>, ConnectError> {
        Ok(match self.coding {
            Coding::Gzip => Box::new(MultiGzDecoder::new(data)),
            Coding::Deflate => Box::new(ZlibDecoder::new(data)),
            Coding::Zstd => {
                Box::new(zstd::Decoder::with_buffer(data).map_err(|error| ConnectError::internal(error.to_string()))?)
            }
        })
    }

    /// Stops at the first byte beyond the limit. A decoder fills its window only as far as its output has come.
    fn decompress_with_limit(&self, data: &[u8], bytes_max: usize) -> Result<Bytes, ConnectError> {
        let message =
            read_all(self.decompressor(data)?.take((bytes_max as u64).saturating_add(1))).map_err(|error| {
                ConnectError::new(
                    self.damaged,
                    format!("the request's decompression with {} failed: {error}", self.name()),
                )
            })?;
        if message.len() > bytes_max {
            return Err(errors::too_large(&format!("the decompressed request is larger than {bytes_max} bytes")));
        }
        Ok(message.into())
    }
}

fn read_all(mut source: impl Read) -> io::Result<Vec<u8>> {
    let mut all = Vec::new();
    source.read_to_end(&mut all)?;
    Ok(all)
}

/// Smaller messages would hardly save a packet.
const COMPRESSED_BYTES_MIN: usize = 1024;

const ZSTD_FAST_LEVEL: i32 = 1;
