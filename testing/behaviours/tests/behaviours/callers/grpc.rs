//! Calls through the gRPC gateway. Unlike a stock client, this one leaves deadlines and limits to the gateway.

use std::convert::Infallible;

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use http_body_util::{BodyExt, StreamBody};
use hyper::{body::Frame, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use rpcnet::{ErrorClass, ErrorKind, Executed, ServerConfig, channels::ServerChannel};
use rpcnet_grpc::{GrpcGateway, Proto};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Caller, Ending, Failure, Fields, Request, fields, parse_executed};
use crate::{
    service::{Note, PROTO},
    settings::{self, ANY_PORT, MEMBER},
};

/// The flags and the length that precede each message.
const PREFIX_BYTES: usize = 5;

const OK: &str = "0";
const INVALID_ARGUMENT: &str = "3";
const DEADLINE_EXCEEDED: &str = "4";
const NOT_FOUND: &str = "5";
const PERMISSION_DENIED: &str = "7";
const RESOURCE_EXHAUSTED: &str = "8";
const FAILED_PRECONDITION: &str = "9";
const INTERNAL: &str = "13";
const UNAVAILABLE: &str = "14";
const UNAUTHENTICATED: &str = "16";

type Body = StreamBody<BoxStream<'static, Result<Frame<Bytes>, Infallible>>>;

pub(crate) struct GrpcCaller {
    sender: http2::SendRequest<Body>,
    _gateway: GrpcGateway,
}

impl GrpcCaller {
    pub(crate) async fn start(channel: ServerChannel, tls: ServerConfig) -> Self {
        let proto = Proto::parse(PROTO).expect("a valid file");
        let gateway = GrpcGateway::builder(channel, proto).with_tls(tls).start(ANY_PORT).await.expect("a gateway");
        let socket = TcpStream::connect(gateway.local_addr()).await.expect("a connection");
        socket.set_nodelay(true).expect("an open socket");
        let name = MEMBER.try_into().expect("a valid name");
        let socket = TlsConnector::from(settings::grpc_client()).connect(name, socket).await.expect("TLS");
        let (sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await.expect("HTTP/2");
        tokio::spawn(connection);
        Self { sender, _gateway: gateway }
    }
}

impl Caller for GrpcCaller {
    fn call(&self, request: Request) -> BoxFuture<'static, Ending> {
        let response = self.sender.clone().send_request(encode(&request)).boxed();
        async move {
            let (head, mut body) = response.await.expect("a response").into_parts();
            let headers = fields(&head.headers);
            // A response without messages may have its status in the headers.
            let mut trailers = headers.clone();
            let mut unread = BytesMut::new();
            while !trailers.contains_key("grpc-status") {
                match body.frame().await.expect("a status").expect("a frame").into_data() {
                    Ok(data) => unread.extend_from_slice(&data),
                    Err(frame) => trailers = fields(frame.trailers_ref().expect("trailers")),
                }
                while let Some(note) = take_note(&mut unread) {
                    request.receive(note);
                }
            }
            Ending { failure: failure(&trailers), headers, trailers }
        }
        .boxed()
    }
}

fn encode(request: &Request) -> hyper::Request<Body> {
    let uri = format!("https://localhost/Words/{:?}", request.method);
    let mut head = hyper::Request::post(uri).header("content-type", "application/grpc");
    for (name, value) in request.metadata.iter() {
        head = head.header(name, &value[..]);
    }
    if let Some(timeout) = request.timeout {
        head = head.header("grpc-timeout", format!("{}m", timeout.as_millis()));
    }
    let frames = request.notes().map(|note| {
        let mut data = BytesMut::new();
        data.put_u8(0);
        data.put_u32(note.encoded_len() as u32);
        data.put_slice(&note.encode_to_vec());
        Ok(Frame::data(data.freeze()))
    });
    head.body(StreamBody::new(frames.boxed())).expect("valid headers")
}

fn take_note(unread: &mut BytesMut) -> Option<Note> {
    let end = PREFIX_BYTES + unread.get(1..PREFIX_BYTES)?.get_u32() as usize;
    let note = Note::decode(unread.get(PREFIX_BYTES..end)?).expect("a note");
    unread.advance(end);
    Some(note)
}

fn failure(trailers: &Fields) -> Option<Failure> {
    let status = trailers["grpc-status"].as_str();
    if status == OK {
        return None;
    }
    let executed = trailers.get("rpcnet-executed").map_or(Executed::Maybe, |text| parse_executed(text));
    let details =
        trailers.get("grpc-status-details-bin").map(|text| BASE64_STANDARD_NO_PAD.decode(text).expect("base64"));
    let details = String::from_utf8_lossy(details.as_deref().unwrap_or_default());
    if ["Fault", "HandlerError"].iter().any(|name| details.contains(&format!("type.googleapis.com/{name}"))) {
        assert_eq!(executed, Executed::Yes);
        return Some(Failure::Application(trailers["grpc-message"].clone(), class_of(status)));
    }
    if status == INVALID_ARGUMENT {
        let message = trailers["grpc-message"].strip_prefix("invalid argument `").expect("an invalid argument");
        let (field, reason) = message.split_once("`: ").expect("a reason");
        return Some(Failure::Invalid(field.to_owned(), reason.to_owned()));
    }
    // Several kinds share a status. These are the ones that rows expect.
    let kind = match status {
        DEADLINE_EXCEEDED => ErrorKind::DeadlineExceeded,
        PERMISSION_DENIED => ErrorKind::PermissionDenied,
        RESOURCE_EXHAUSTED => ErrorKind::MessageTooLarge,
        INTERNAL => ErrorKind::Internal,
        UNAVAILABLE => ErrorKind::Overloaded,
        UNAUTHENTICATED => ErrorKind::Unauthenticated,
        _ => panic!("unexpected status: {trailers:?}"),
    };
    Some(Failure::rpc(kind, executed))
}

fn class_of(status: &str) -> ErrorClass {
    match status {
        INVALID_ARGUMENT => ErrorClass::Invalid,
        NOT_FOUND => ErrorClass::NotFound,
        FAILED_PRECONDITION => ErrorClass::Conflict,
        PERMISSION_DENIED => ErrorClass::Denied,
        UNAVAILABLE => ErrorClass::Unavailable,
        INTERNAL => ErrorClass::Internal,
        _ => panic!("no class has the status {status}"),
    }
}
