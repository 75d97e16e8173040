//! Reads the body of a request within the limits of size, memory and time.
//!
//! connectrpc's own reader has no limit for all requests together. It also takes a flag that no request may have for
//! the regular end of a stream.

use std::{pin::Pin, sync::Arc};

use bytes::{Bytes, BytesMut};
use connectrpc::{
    ConnectError, Protocol,
    dispatcher::RequestStream,
    envelope::{Envelope, HEADER_SIZE, flags},
};
use futures::stream;
use http_body_util::BodyExt;
use hyper::body::Body;
use rpcnet_gateway::{Charge, additional_capacity};
use tokio::time::timeout;

use crate::{
    errors,
    exchange::{Exchange, guarded},
    state::State,
    text_mode::{Decoder, Mode},
};

pub(crate) struct Reader<B> {
    body: Pin<Box<B>>,
    buffer: BytesMut,
    memory: Charge,
    bytes_max: usize,
    /// The size of the buffer with the whole current message, or zero if it is unknown.
    announced: usize,
    /// `None` for a binary body.
    text: Option<Decoder>,
    state: Arc<State>,
}

impl<B: Body<Data = Bytes> + Send + 'static> Reader<B> {
    /// Creates a reader for messages of up to `bytes_max`.
    pub(crate) fn new(body: B, exchange: &Exchange, bytes_max: usize) -> Self {
        let memory = Charge::empty(&exchange.memory);
        let text = (exchange.mode == Mode::Text).then(Decoder::default);
        Self {
            body: Box::pin(body),
            buffer: BytesMut::new(),
            memory,
            bytes_max,
            announced: 0,
            text,
            state: Arc::clone(&exchange.state),
        }
    }

    /// Reads a body with a single message, which may be in an envelope. Its memory counts until it is dropped.
    pub(crate) async fn whole(mut self, has_envelope: bool) -> Result<Bytes, ConnectError> {
        let prefix_bytes = if has_envelope { HEADER_SIZE } else { 0 };
        let announced = usize::try_from(self.body.size_hint().lower()).unwrap_or(usize::MAX);
        if self.text.is_none() {
            self.check_size(announced.saturating_sub(prefix_bytes))?;
            self.announced = announced;
        }
        while self.fill_in_time().await? {
            self.check_size(self.buffer.len().saturating_sub(prefix_bytes))?;
            if has_envelope {
                self.check_envelope()?;
            }
        }
        Ok(guarded(self.buffer, self.memory))
    }

    /// Returns the decompressed messages of a stream. A stream that is cut or malformed ends with an error.
    pub(crate) fn messages(self, encoding: Option<String>, protocol: Protocol) -> RequestStream {
        Box::pin(stream::try_unfold((self, encoding), move |(mut reader, encoding)| async move {
            let Some(envelope) = reader.next_envelope().await? else { return Ok(None) };
            let message = reader.decompress(envelope, encoding.as_deref(), protocol)?;
            Ok(Some((message, (reader, encoding))))
        }))
    }

    async fn next_envelope(&mut self) -> Result<Option<Envelope>, ConnectError> {
        loop {
            self.check_envelope()?;
            if let Some(envelope) = Envelope::decode(&mut self.buffer)? {
                if self.buffer.len() < envelope.data.len() {
                    // The rest must not keep the allocation of a large message.
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                self.memory.shrink_to(self.buffer.len());
                return Ok(Some(envelope));
            }
            if self.buffer.is_empty() {
                if !self.fill().await? {
                    return Ok(None);
                }
            } else if !self.fill_in_time().await? {
                return Err(ConnectError::invalid_argument("the stream of requests ends within a message"));
            }
        }
    }

    fn decompress(
        &self,
        envelope: Envelope,
        encoding: Option<&str>,
        protocol: Protocol,
    ) -> Result<Bytes, ConnectError> {
        if !envelope.is_compressed() {
            return Ok(envelope.data);
        }
        let Some(encoding) = encoding.filter(|encoding| *encoding != "identity") else {
            return Err(ConnectError::internal("a message is compressed, but the request names no compression"));
        };
        let state = &self.state;
        let codings = if protocol == Protocol::Connect { &state.compression } else { &state.grpc_compression };
        codings.decompress_with_limit(encoding, envelope.data, self.bytes_max)
    }

    /// Checks the prefix of the next message if it has arrived, and notes the announced length.
    fn check_envelope(&mut self) -> Result<(), ConnectError> {
        match self.buffer.first_chunk::<HEADER_SIZE>().copied() {
            None => {
                self.announced = 0;
                Ok(())
            }
            Some([flags::DATA | flags::COMPRESSED, length @ ..]) => {
                let length = u32::from_be_bytes(length) as usize;
                self.announced = length.saturating_add(HEADER_SIZE);
                self.check_size(length)
            }
            Some(_) => Err(ConnectError::invalid_argument("a message of the request has unknown flags")),
        }
    }

    fn check_size(&self, bytes: usize) -> Result<(), ConnectError> {
        if bytes <= self.bytes_max {
            return Ok(());
        }
        Err(errors::too_large(&format!("the request is larger than {} bytes", self.bytes_max)))
    }

    async fn fill_in_time(&mut self) -> Result<bool, ConnectError> {
        let filled = timeout(self.state.settings.stall_timeout, self.fill()).await;
        filled.map_err(|_| ConnectError::deadline_exceeded("the client has stopped sending within a message"))?
    }

    /// Appends the next data to the buffer. Returns `false` at the end of the body.
    async fn fill(&mut self) -> Result<bool, ConnectError> {
        let Some(frame) = self.body.frame().await else {
            self.text.iter().try_for_each(Decoder::finish)?;
            return Ok(false);
        };
        let frame = frame.map_err(|_| ConnectError::canceled("the request was cut off"))?;
        if let Some(data) = frame.data_ref() {
            self.memory.grow_to(self.buffer.len() + data.len()).map_err(errors::no_memory)?;
            if self.text.is_none() && self.buffer.capacity() - self.buffer.len() < data.len() {
                self.buffer.reserve(additional_capacity(self.buffer.len(), data.len(), self.announced));
            }
            match &mut self.text {
                Some(text) => text.decode(data, &mut self.buffer)?,
                None => self.buffer.extend_from_slice(data),
            }
        }
        Ok(true)
    }
}
