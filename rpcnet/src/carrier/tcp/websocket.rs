//! QMux on WebSocket (RFC 6455): each record is one binary message, without its size.
//!
//! hyper makes the HTTP handshakes, because it limits their size.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use futures::{SinkExt, StreamExt, future::try_join};
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    header::{
        CONNECTION, HOST, HeaderName, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
        SEC_WEBSOCKET_VERSION, UPGRADE,
    },
};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};
use tokio_websockets::{ClientBuilder, Config, Limits, Message, ServerBuilder, WebSocketStream};

use super::{BUFFER_BYTES, Socket, buffered::read_buffered, socket_error, tls};
use crate::{
    ErrorKind, Executed, RpcError,
    carrier::qmux::{
        PROTOCOL,
        record::{FRAMES_BYTES_MAX, RECORD_BYTES, SIZE_BYTES, size_prefix},
    },
};

/// Makes a client's handshake.
pub(super) async fn connect(socket: Socket, host: &str, path: &str) -> Result<Socket, RpcError> {
    let key = BASE64_STANDARD.encode(rand::random::<[u8; 16]>());
    let request = Request::get(path)
        .header(HOST, host)
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_VERSION, "13")
        .header(SEC_WEBSOCKET_KEY, &key)
        .header(SEC_WEBSOCKET_PROTOCOL, PROTOCOL)
        .body(String::new())
        .map_err(|error| RpcError::new(ErrorKind::Configuration, Executed::No, format!("invalid URL: {error}")))?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(socket)).await.map_err(http_error)?;
    let upgrade = async move {
        let response = sender.send_request(request).await.map_err(http_error)?;
        check_response(&response, &key)?;
        hyper::upgrade::on(response).await.map_err(http_error)
    };
    let (upgraded, ()) = try_join(upgrade, async { connection.with_upgrades().await.map_err(http_error) }).await?;
    Ok(Records::boxed(ClientBuilder::new().config(config()).limits(limits()).take_over(TokioIo::new(upgraded))))
}

fn check_response<B>(response: &Response<B>, key: &str) -> Result<(), RpcError> {
    let (status, headers) = (response.status(), response.headers());
    let is_accepted = headers.get(SEC_WEBSOCKET_ACCEPT).is_some_and(|value| *value == *accept_key(key.as_bytes()));
    let message = |advice| format!("the WebSocket upgrade failed with HTTP status {status}: {advice}");
    let advice = match status.as_u16() {
        101 if is_accepted && has_token(headers, SEC_WEBSOCKET_PROTOCOL, PROTOCOL) => return Ok(()),
        101 => "the server does not speak rpcnet; check the path",
        401 | 403 => "the server or its proxy does not permit this client; its log has the reason",
        429 | 500.. => {
            let message = message("the server is unavailable, at its limit of connections, or shutting down");
            return Err(RpcError::new(ErrorKind::Connection, Executed::No, message).by_refusal());
        }
        _ => "check the path, and that proxies pass on the headers `Upgrade` and `Connection`",
    };
    Err(RpcError::new(ErrorKind::Protocol, Executed::No, message(advice)))
}

fn http_error(error: hyper::Error) -> RpcError {
    if error.is_parse() {
        return RpcError::new(
            ErrorKind::Protocol,
            Executed::No,
            "the server does not speak HTTP: check the port and the scheme",
        );
    }
    let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref());
    cause.and_then(tls::explain).unwrap_or_else(|| socket_error(io::ErrorKind::UnexpectedEof.into()))
}

/// Returns the response that accepts a client's handshake, or `None` if the request is none for rpcnet.
pub(crate) fn accept<B>(request: &Request<B>) -> Option<Response<String>> {
    let expected = [
        (CONNECTION, "upgrade"),
        (UPGRADE, "websocket"),
        (SEC_WEBSOCKET_VERSION, "13"),
        (SEC_WEBSOCKET_PROTOCOL, PROTOCOL),
    ];
    let headers = request.headers();
    let is_upgrade =
        request.method() == Method::GET && expected.into_iter().all(|(name, token)| has_token(headers, name, token));
    let key = headers.get(SEC_WEBSOCKET_KEY).filter(|_| is_upgrade)?;
    let response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_ACCEPT, accept_key(key.as_bytes()))
        .header(SEC_WEBSOCKET_PROTOCOL, PROTOCOL);
    response.body(String::new()).ok()
}

/// Starts a server's WebSocket on a connection that was upgraded.
pub(crate) fn serve(upgraded: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Socket {
    Records::boxed(ServerBuilder::new().config(config()).limits(limits()).serve(upgraded))
}

fn accept_key(key: &[u8]) -> String {
    BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, &[key, b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"].concat()))
}

fn has_token(headers: &HeaderMap, name: HeaderName, token: &str) -> bool {
    let lists = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|given| given.trim().eq_ignore_ascii_case(token))
}

fn config() -> Config {
    // A batch is flushed as a whole.
    Config::default().flush_threshold(2 * BUFFER_BYTES)
}

fn limits() -> Limits {
    Limits::default().max_payload_len(Some(FRAMES_BYTES_MAX))
}

/// Presents the messages of a WebSocket as a byte stream of records. It must be given whole batches.
struct Records<S> {
    socket: WebSocketStream<S>,
    /// The unread part of the current record.
    received: Bytes,
    /// The number of pongs that wait for a peer that does not read.
    unsent_pongs: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Records<S> {
    fn boxed(socket: WebSocketStream<S>) -> Socket {
        Box::pin(Self { socket, received: Bytes::new(), unsent_pongs: 0 })
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncBufRead for Records<S> {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        while this.received.is_empty() {
            let Some(message) = ready!(this.socket.poll_next_unpin(cx)).transpose().map_err(io_error)? else { break };
            if message.is_binary() {
                let frames = &message.as_payload()[..];
                this.received = [&size_prefix(frames.len())[..], frames].concat().into();
            } else if message.is_close() {
                break;
            } else if message.is_ping() {
                // The library queues a pong for each ping, without a limit.
                this.unsent_pongs = if this.socket.poll_flush_unpin(cx).is_ready() { 0 } else { this.unsent_pongs + 1 };
            }
            if message.is_text() || this.unsent_pongs > UNSENT_PONGS_MAX {
                return Poll::Ready(Err(io::Error::other(
                    "the peer sent text, or pings whose answers it does not read",
                )));
            }
        }
        Poll::Ready(Ok(&this.received))
    }

    fn consume(mut self: Pin<&mut Self>, length: usize) {
        self.received = if length < self.received.len() { self.received.slice(length..) } else { Bytes::new() };
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Records<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        read_buffered(self, cx, out)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Records<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, batch: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.socket.poll_ready_unpin(cx)).map_err(io_error)?;
        let record = &batch[..batch.len().min(RECORD_BYTES)];
        let frames = record.get(SIZE_BYTES..).unwrap_or_default();
        self.socket.start_send_unpin(Message::binary(frames.to_vec())).map_err(io_error)?;
        Poll::Ready(Ok(record.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.socket.poll_flush_unpin(cx)).map_err(io_error)?;
        self.unsent_pongs = 0;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.poll_close_unpin(cx).map_err(io_error)
    }
}

fn io_error(error: tokio_websockets::Error) -> io::Error {
    match error {
        tokio_websockets::Error::Io(error) => error,
        other => io::Error::other(format!("WebSocket failed: {other}")),
    }
}

/// The name of the protocol in TLS (ALPN).
pub(super) const HTTP: &str = "http/1.1";

const UNSENT_PONGS_MAX: usize = 64;
