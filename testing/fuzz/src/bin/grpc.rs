//! Sends a request to the gRPC gateway, in one of its protocols and with a body that arrives in pieces.
//!
//! The input is four bytes of choices, the headers as lines, an empty line, and the body.
#![no_main]

use std::{cell::RefCell, convert::Infallible};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Version, header::CONTENT_TYPE};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use rpcnet::{InProcess, Streaming, prelude::*, reflection::describe, stream};
use rpcnet_grpc::{GrpcGateway, GrpcService, Proto, Status};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tower_service::Service;

#[derive(Serialize, Deserialize)]
pub struct Note {
    text: String,
}

#[rpcnet::service]
pub trait Notes {
    #[rpc(idempotent)]
    async fn echo(&self, text: String) -> Result<Note, Status>;
    async fn refuse(&self, text: String) -> Result<Note, Status>;
    async fn join(&self, notes: Streaming<Note>) -> Result<Note, Status>;
    async fn split(&self, text: String) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
}

#[derive(Clone)]
struct Handler;

impl Notes for Handler {
    async fn echo(&self, text: String) -> Result<Note, Status> {
        assert!(text.len() <= REQUEST_BYTES_MAX);
        Ok(Note { text })
    }

    async fn refuse(&self, text: String) -> Result<Note, Status> {
        Err(Status::not_found(text))
    }

    async fn join(&self, mut notes: Streaming<Note>) -> Result<Note, Status> {
        let mut text = String::new();
        while let Some(Ok(note)) = notes.next().await {
            assert!(note.text.len() <= REQUEST_BYTES_MAX);
            text += &note.text;
        }
        Ok(Note { text })
    }

    async fn split(&self, text: String) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        Ok(stream::iter(text.split(' ').map(|word| Ok(Note { text: word.to_owned() })).collect::<Vec<_>>()))
    }
}

const REQUEST_BYTES_MAX: usize = 2048;
const METHODS: [&str; 4] = ["Echo", "Refuse", "Join", "Split"];
const CONTENT_TYPES: [&str; 7] = [
    "application/grpc",
    "application/grpc-web+proto",
    "application/grpc-web-text",
    "application/proto",
    "application/json",
    "application/connect+proto",
    "application/connect+json",
];

fn start() -> (Runtime, GrpcService<InProcess>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    let description = describe::<NotesServer<Handler>>();
    let text = rpcnet_protobuf::generate(std::slice::from_ref(&description), Some("fuzz"), None).expect("a file");
    let gateway = GrpcGateway::builder(InProcess::new(NotesServer::new(Handler)), Proto::parse(&text).expect("a file"))
        .with_description(description)
        .with_reflection(true)
        .with_max_request_size(REQUEST_BYTES_MAX)
        .with_compressed_responses(true);
    let service = runtime.block_on(gateway.into_service()).expect("a matching file");
    (runtime, service)
}

thread_local! {
    static GATEWAY: RefCell<(Runtime, GrpcService<InProcess>)> = RefCell::new(start());
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((&choices, rest)) = data.split_first_chunk() else { return };
    let [method, content_type, version, piece_bytes] = choices.map(usize::from);
    let mut request = Request::post(format!("/fuzz.Notes/{}", METHODS[method % METHODS.len()]))
        .version([Version::HTTP_11, Version::HTTP_2][version % 2])
        .header(CONTENT_TYPE, CONTENT_TYPES[content_type % CONTENT_TYPES.len()]);
    let mut body = rest;
    for line in rest.split_inclusive(|byte| *byte == b'\n') {
        body = &body[line.len()..];
        let Some(colon) = line.iter().position(|byte| *byte == b':') else { break };
        let value = HeaderValue::from_bytes(line[colon + 1..].trim_ascii());
        let (Ok(name), Ok(value)) = (HeaderName::from_bytes(&line[..colon]), value) else { return };
        request = request.header(name, value);
    }
    let pieces: Vec<_> = body.chunks(piece_bytes.max(1)).map(Bytes::copy_from_slice).collect();
    let body = StreamBody::new(stream::iter(pieces).map(|piece| Ok::<_, Infallible>(Frame::data(piece))));
    let request = request.body(body).expect("a valid request");
    GATEWAY.with_borrow_mut(|(runtime, service)| {
        runtime.block_on(async {
            let Ok(response) = service.call(request).await;
            assert!(response.into_body().collect().await.is_ok(), "each response has a regular end");
        });
    });
});
