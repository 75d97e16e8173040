//! Decompresses requests. The provider of connectrpc drops all members of a gzip file but the first.

use std::io::Read;

use bytes::Bytes;
use connectrpc::{CompressionProvider, CompressionRegistry, ConnectError};
use flate2::{
    Compression,
    bufread::{GzEncoder, MultiGzDecoder},
};

pub(crate) fn registry() -> CompressionRegistry {
    CompressionRegistry::new().register(Gzip)
}

struct Gzip;

impl CompressionProvider for Gzip {
    fn name(&self) -> &'static str {
        "gzip"
    }

    fn compress(&self, data: &[u8]) -> Result<Bytes, ConnectError> {
        let mut compressed = Vec::new();
        let read = GzEncoder::new(data, Compression::fast()).read_to_end(&mut compressed);
        read.map_err(|error| ConnectError::internal(error.to_string()))?;
        Ok(compressed.into())
    }

    fn decompressor<'a>(&self, data: &'a [u8]) -> Result<Box<dyn Read + 'a>, ConnectError> {
        Ok(Box::new(MultiGzDecoder::new(data)))
    }
}
