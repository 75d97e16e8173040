//! Calls through the HTTP gateway, with a connection for each call.

use std::net::SocketAddr;

use futures::{FutureExt, future::BoxFuture};
use http_body_util::BodyExt;
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use rpcnet::Channel;
use rpcnet_http::Gateway;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::{Caller, Ending, Failure, Request, fields, parse_executed};
use crate::service::{CLASSES, Method};

pub(crate) struct HttpCaller(Gateway);

impl HttpCaller {
    pub(crate) async fn start(channel: impl Channel) -> Self {
        let gateway = Gateway::builder(channel)
            .with_bind_addr(([127, 0, 0, 1], 0))
            .with_forwarded_header("rpcnet-priority")
            .with_response_header("last-word");
        Self(gateway.start().await.expect("a gateway"))
    }
}

impl Caller for HttpCaller {
    fn call(&self, request: Request) -> BoxFuture<'static, Ending> {
        call(self.0.local_addr(), request).boxed()
    }
}

async fn call(addr: SocketAddr, request: Request) -> Ending {
    let socket = TcpStream::connect(addr).await.expect("a connection");
    socket.set_nodelay(true).expect("an open socket");
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await.expect("a handshake");
    tokio::spawn(connection);
    let (head, body) = sender.send_request(encode(&request)).await.expect("a response").into_parts();
    let mut ending = Ending { headers: fields(&head.headers), ..Ending::default() };
    if head.status.is_success() && request.method.streams_responses() {
        read_events(body, &request, &mut ending).await;
        return ending;
    }
    let json = body.collect().await.expect("a body").to_bytes();
    match head.status.is_success() {
        true => request.receive(serde_json::from_slice(&json).expect("a note")),
        false => ending.failure = Some(failure(&json)),
    }
    ending
}

fn encode(request: &Request) -> hyper::Request<String> {
    assert_eq!(request.timeout, None, "HTTP cannot send a deadline");
    let mut head = hyper::Request::post(format!("/{}", request.method.full_name()))
        .header("host", "localhost")
        .header("te", "trailers");
    for (name, value) in request.metadata.iter() {
        head = head.header(name, &value[..]);
    }
    let arguments = match request.method {
        Method::Resumable => json!({"words": request.words, "from": 0}),
        _ => json!({"words": request.words}),
    };
    head.body(arguments.to_string()).expect("valid headers")
}

async fn read_events(mut body: Incoming, request: &Request, ending: &mut Ending) {
    let mut unread = String::new();
    let mut has_ended = false;
    while let Some(frame) = body.frame().await {
        match frame.expect("a frame").into_data() {
            Ok(data) => unread += str::from_utf8(&data).expect("ASCII"),
            Err(frame) => ending.trailers = fields(frame.trailers_ref().expect("trailers")),
        }
        while let Some((event, rest)) = unread.split_once("\n\n") {
            let field = |prefix| event.lines().find_map(|line| line.strip_prefix(prefix));
            match (field("event: "), field("data: ")) {
                (None, Some(item)) => request.receive(serde_json::from_str(item).expect("a note")),
                (Some("error"), Some(error)) => ending.failure = Some(failure(error.as_bytes())),
                (Some("end"), _) => has_ended = true,
                // A comment keeps the connection alive.
                (None, None) => {}
                _ => panic!("unknown event: {event}"),
            }
            unread = rest.to_owned();
        }
    }
    assert!(has_ended || ending.failure.is_some(), "the stream has no last event");
}

fn failure(json: &[u8]) -> Failure {
    let error: Value = serde_json::from_slice(json).expect("JSON");
    let text = |path| error.pointer(path).and_then(Value::as_str).unwrap_or_else(|| panic!("no {path} in {error}"));
    if error.get("field").is_some() {
        return Failure::Invalid(text("/field").to_owned(), text("/reason").to_owned());
    }
    if text("/kind") != "APPLICATION" {
        return Failure::Rpc(text("/kind").to_owned(), parse_executed(text("/executed")));
    }
    assert_eq!(text("/executed"), "yes");
    let class = CLASSES.into_iter().find(|class| class.as_str() == text("/class")).expect("a known class");
    Failure::Application(text("/details/message").to_owned(), class)
}
