//! The service of the tests.

use std::sync::Arc;

use parking_lot::Mutex;
use rpcnet::{
    ClassifiedError, Context, ErrorClass, Server, ServerConfig, ServerConfigBuilder, Streaming,
    channels::ServerChannel, prelude::*, stream,
};
use rpcnet_grpc::{Code, GrpcGateway, GrpcGatewayBuilder, Proto, Status};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::{TestResult, client::Http2};

#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
pub(crate) struct Note {
    #[prost(string, tag = "1")]
    pub(crate) text: String,
}

pub(crate) fn note(text: impl ToString) -> Note {
    Note { text: text.to_string() }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Tree {
    children: Vec<Tree>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Missing {
    message: String,
}

impl ClassifiedError for Missing {
    fn class(&self) -> ErrorClass {
        ErrorClass::NotFound
    }
}

#[rpcnet::service]
pub(crate) trait Shop {
    #[rpc(idempotent)]
    async fn echo(&self, text: String) -> Result<Note, Status>;
    async fn find(&self, text: String) -> Result<Note, Missing>;
    #[rpc(allow = "billing.example")]
    async fn bill(&self, text: String) -> Result<Note, Status>;
    async fn plant(&self, children: Vec<Tree>) -> Result<Note, Status>;
    #[rpc(resume = from)]
    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
    async fn split(&self, text: String) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
    async fn flood(&self) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
    #[rpc(no_cancel)]
    async fn join(&self, notes: Streaming<Note>) -> Result<Note, Status>;
    async fn chat(&self, notes: Streaming<Note>) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
    async fn room(
        &self,
        name: String,
        notes: Streaming<Note>,
    ) -> Result<impl Stream<Item = Result<Note, Status>>, Status>;
}

pub(crate) const PROTO: &str = r#"
syntax = "proto3";
package shop;
service Shop {
  rpc Echo(Note) returns (Note) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Find(Note) returns (Note);
  rpc Bill(Note) returns (Note);
  rpc Plant(Tree) returns (Note);
  rpc Count(Position) returns (stream Note);
  rpc Split(Note) returns (stream Note);
  rpc Flood(Nothing) returns (stream Note);
  rpc Join(stream Note) returns (Note);
  rpc Chat(stream Note) returns (stream Note);
  rpc Room(stream RoomRequest) returns (stream Note);
}
message Note { string text = 1; }
message Tree { repeated Tree children = 1; }
message Missing { string message = 1; }
message Position { uint32 from = 1; }
message Nothing {}
message RoomRequest {
  message Arguments { string name = 1; }
  oneof part { Arguments arguments = 1; Note item = 2; }
}
"#;

/// A `google.rpc.Status` with two details.
pub(crate) const DETAILS: &[u8] =
    b"\x1a\x1c\x0a\x17type.googleapis.com/a.A\x12\x011\x1a\x1c\x0a\x17type.googleapis.com/a.B\x12\x012";

#[derive(Clone, Default)]
pub(crate) struct MyShop {
    is_released: watch::Sender<bool>,
    /// The texts that the handlers have received, and how their streams have ended.
    pub(crate) log: Arc<Mutex<Vec<String>>>,
}

impl MyShop {
    pub(crate) fn release(&self) {
        self.is_released.send_replace(true);
    }

    pub(crate) async fn until_logged(&self, text: &str) -> TestResult {
        crate::until(|| self.log.lock().iter().any(|logged| logged == text)).await
    }

    /// Follows the command in `text`, or returns that text.
    async fn answer(&self, text: String) -> Result<Note, Status> {
        self.log.lock().push(text.clone());
        let context = context();
        match text.as_str() {
            "fail" => return Err(Status::new(Code::OutOfRange, "100% früh")),
            "address" => return Ok(note(context.peer_addr().expect("an address"))),
            "layer" => {
                let of_layers = context.extension::<hyper::http::Extensions>();
                return Ok(note(of_layers.and_then(|all| all.get::<Note>()).map_or("none", |note| &note.text)));
            }
            "minutes" => return Ok(note(context.time_left().map_or(0, |left| left.as_secs().div_ceil(600) * 10))),
            "trace" => return Ok(note(context.metadata().is_propagated("traceparent"))),
            "bytes" => return Ok(note(format!("{:?}", context.metadata().get("x-key-bin")))),
            "details" => {
                context.insert_response_metadata("trailer-grpc-status-details-bin", DETAILS).expect("room");
                return Err(Status::new(Code::Aborted, "two details"));
            }
            "opaque" => return Err(Status::with_details(Code::Aborted, "opaque", "{}".into())),
            held if held.starts_with("hold") => {
                drop(self.is_released.subscribe().wait_for(|is_released| *is_released).await);
                return Ok(note(held.len()));
            }
            "language" => return Ok(note(context.metadata().text("content-language").unwrap_or("none"))),
            "panic" => panic!("secret"),
            "late" => context.insert_response_metadata("trailer-late", "yes").expect("room"),
            "wait" => drop(self.is_released.subscribe().wait_for(|is_released| *is_released).await),
            "drain" => {
                context.draining().await;
                context.mark_stream_complete();
            }
            _ => {}
        }
        Ok(Note { text })
    }
}

fn context() -> Context {
    Context::current().expect("a call")
}

fn echo_metadata() {
    let context = context();
    for (name, value) in context.metadata().iter().filter(|(name, _)| name.contains("x-")) {
        context.insert_response_metadata(name, value.clone()).expect("room");
    }
}

impl Shop for MyShop {
    async fn echo(&self, text: String) -> Result<Note, Status> {
        echo_metadata();
        self.answer(text).await
    }

    async fn find(&self, message: String) -> Result<Note, Missing> {
        Err(Missing { message })
    }

    async fn bill(&self, _: String) -> Result<Note, Status> {
        Ok(note(context().peer_identity().expect("an identity")))
    }

    async fn plant(&self, children: Vec<Tree>) -> Result<Note, Status> {
        Ok(note(children.len()))
    }

    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        Ok(stream::iter(["a", "b", "wait", "c"]).skip(from as usize).then(|text| self.answer(text.into())).boxed())
    }

    async fn split(&self, text: String) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        echo_metadata();
        let words: Vec<_> = text.split(' ').map(str::to_owned).collect();
        Ok(stream::iter(words).then(|word| self.answer(word)))
    }

    async fn flood(&self) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        Ok(stream::repeat(Ok(note("a".repeat(100_000)))))
    }

    async fn join(&self, mut notes: Streaming<Note>) -> Result<Note, Status> {
        let mut all = String::new();
        while let Some(next) = notes.next().await {
            let Ok(next) = next else { return self.answer("cut".into()).await };
            all += &self.answer(next.text).await?.text;
        }
        self.log.lock().push("complete".into());
        Ok(note(all))
    }

    async fn chat(&self, notes: Streaming<Note>) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        Ok(notes.map(|note| note.map_err(|_| Status::new(Code::Aborted, "cut"))))
    }

    async fn room(
        &self,
        name: String,
        notes: Streaming<Note>,
    ) -> Result<impl Stream<Item = Result<Note, Status>>, Status> {
        Ok(stream::iter([Ok(note(name))]).chain(self.chat(notes).await?))
    }
}

pub(crate) const ANY_PORT: &str = "127.0.0.1:0";

pub(crate) type Builder = GrpcGatewayBuilder<ServerChannel>;

pub(crate) async fn serve(config: ServerConfig) -> TestResult<(Server, MyShop)> {
    let shop = MyShop::default();
    Ok((Server::builder(config).service(ShopServer::new(shop.clone())).start().await?, shop))
}

pub(crate) fn builder<C: rpcnet::Channel>(channel: C) -> GrpcGatewayBuilder<C> {
    GrpcGateway::builder(channel, Proto::parse(PROTO).expect("a valid file"))
}

/// A server, its gateway and a client.
pub(crate) struct Setup {
    pub(crate) server: Server,
    pub(crate) shop: MyShop,
    pub(crate) gateway: GrpcGateway,
    pub(crate) client: Http2,
}

pub(crate) async fn start() -> TestResult<Setup> {
    start_with(ServerConfig::development(), |gateway| gateway).await
}

pub(crate) async fn start_with(config: ServerConfigBuilder, configure: fn(Builder) -> Builder) -> TestResult<Setup> {
    let (server, shop) = serve(config.build()?).await?;
    let gateway = configure(builder(server.channel())).start(ANY_PORT).await?;
    let client = Http2::connect(gateway.local_addr()).await?;
    Ok(Setup { server, shop, gateway, client })
}
