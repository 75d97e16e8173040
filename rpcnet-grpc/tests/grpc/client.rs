//! A gRPC client that can send any bytes, and shows headers and trailers as they are.

use std::{io, net::SocketAddr};

use bytes::{Bytes, BytesMut};
use connectrpc::envelope::Envelope;
use futures::stream;
use http_body_util::{BodyExt, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    HeaderMap, Request, Response,
    body::{Frame, Incoming},
    client::conn::http2,
    header::HeaderValue,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::mpsc,
    time::timeout,
};
use tonic::Code;

use crate::{
    LONG, TestResult,
    shop::{Note, note},
};

pub(crate) type Headers<'a> = &'a [(&'static str, &'a str)];

pub(crate) fn envelope(flags: u8, data: impl Into<Bytes>) -> Bytes {
    Envelope { flags, data: data.into() }.encode()
}

pub(crate) fn message(text: &str) -> Bytes {
    envelope(0, note(text).encode_to_vec())
}

pub(crate) struct Http2(http2::SendRequest<UnsyncBoxBody<Bytes, io::Error>>);

/// The open body of a request. Dropping it ends the body.
pub(crate) struct Upload(mpsc::UnboundedSender<io::Result<Frame<Bytes>>>);

impl Upload {
    pub(crate) fn send(&self, data: Bytes) {
        // The gateway may have refused the call.
        let _ = self.0.send(Ok(Frame::data(data)));
    }

    pub(crate) fn reset(self) {
        let _ = self.0.send(Err(io::Error::other("reset")));
    }
}

impl Http2 {
    pub(crate) async fn connect(addr: SocketAddr) -> TestResult<Self> {
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        Self::over(stream).await
    }

    pub(crate) async fn over(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> TestResult<Self> {
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// Connects with a window of `bytes` for each stream.
    pub(crate) async fn with_window(addr: SocketAddr, bytes: u32) -> TestResult<Self> {
        let stream = TokioIo::new(TcpStream::connect(addr).await?);
        let mut builder = http2::Builder::new(TokioExecutor::new());
        let (sender, connection) = builder.initial_stream_window_size(bytes).handshake(stream).await?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    /// Starts a call at once. `method` is a whole path, or a method of the shop.
    pub(crate) fn open(
        &self,
        method: &str,
        headers: Headers<'_>,
    ) -> (Upload, impl Future<Output = TestResult<Answer>> + use<>) {
        let (sender, mut frames) = mpsc::unbounded_channel();
        let body = StreamBody::new(stream::poll_fn(move |cx| frames.poll_recv(cx))).boxed_unsync();
        let service = if method.contains('/') { "" } else { "shop.Shop/" };
        let mut request = Request::post(format!("http://upstream/{service}{method}")).body(body).expect("a request");
        for (name, value) in headers {
            request.headers_mut().append(*name, value.parse().expect("a value"));
        }
        request.headers_mut().entry("content-type").or_insert(HeaderValue::from_static("application/grpc"));
        let response = self.0.clone().send_request(request);
        (Upload(sender), async { Ok(Answer::new(timeout(LONG, response).await??)) })
    }

    pub(crate) fn send(
        &self,
        method: &str,
        headers: Headers<'_>,
        body: Bytes,
    ) -> impl Future<Output = TestResult<Answer>> + use<> {
        let (upload, answer) = self.open(method, headers);
        upload.send(body);
        answer
    }

    pub(crate) fn call(&self, method: &str, text: &str) -> impl Future<Output = TestResult<Answer>> + use<> {
        self.send(method, &[], message(text))
    }

    pub(crate) async fn is_serving(&self, service: &str) -> TestResult<bool> {
        Ok(self.call("grpc.health.v1.Health/Check", service).await?.next().await?.ok_or("no status")? == SERVING)
    }
}

pub(crate) const SERVING: &[u8] = &[8, 1];
pub(crate) const NOT_SERVING: &[u8] = &[8, 2];

pub(crate) struct Answer {
    pub(crate) headers: HeaderMap,
    /// The last fields that have arrived.
    pub(crate) trailers: HeaderMap,
    body: Incoming,
    buffer: BytesMut,
}

impl Answer {
    pub(crate) fn new(response: Response<Incoming>) -> Self {
        let (head, body) = response.into_parts();
        Self { trailers: head.headers.clone(), headers: head.headers, body, buffer: BytesMut::new() }
    }

    pub(crate) async fn next(&mut self) -> TestResult<Option<Bytes>> {
        loop {
            if let Some(envelope) = Envelope::decode(&mut self.buffer)? {
                return Ok(Some(envelope.data));
            }
            let Some(frame) = timeout(LONG, self.body.frame()).await? else { return Ok(None) };
            match frame?.into_data() {
                Ok(data) => self.buffer.extend_from_slice(&data),
                Err(frame) => {
                    self.trailers = frame.into_trailers().unwrap_or_default();
                    return Ok(None);
                }
            }
        }
    }

    pub(crate) async fn text(&mut self) -> TestResult<String> {
        let message = self.next().await?.ok_or_else(|| format!("no message: {:?}", self.trailers))?;
        Ok(Note::decode(message)?.text)
    }

    /// Skips the remaining messages, and returns the status.
    pub(crate) async fn code(&mut self) -> TestResult<Code> {
        while !self.trailers.contains_key("grpc-status") && self.next().await?.is_some() {}
        Ok(Code::from_bytes(self.trailers.get("grpc-status").ok_or("no status")?.as_bytes()))
    }
}
