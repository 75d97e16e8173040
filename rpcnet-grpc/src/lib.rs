//! Serves rpcnet services to stock gRPC, gRPC-Web and Connect clients.
//!
//! A [`GrpcGateway`] binds the services of a `.proto` file to traits by their names, and passes each call to a
//! [`Channel`](rpcnet::Channel): that of a server in the same process, a connection, or a cluster. It also serves the
//! standard service for health checks, and on request that for [reflection](GrpcGatewayBuilder::with_reflection).
//!
//! ```
//! use rpcnet::{Server, ServerConfig};
//! use rpcnet_grpc::{GrpcGateway, Proto, Status};
//!
//! #[rpcnet::service]
//! pub trait Greeting {
//!     async fn greet(&self, name: String) -> Result<String, Status>;
//! }
//! # struct MyGreeting;
//! # impl Greeting for MyGreeting {
//! #     async fn greet(&self, name: String) -> Result<String, Status> { Ok(format!("Hello, {name}!")) }
//! # }
//!
//! const PROTO: &str = r#"
//!     syntax = "proto3";
//!     service Greeting { rpc Greet(GreetRequest) returns (GreetResponse); }
//!     message GreetRequest { string name = 1; }
//!     message GreetResponse { string value = 1; }
//! "#;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = ServerConfig::development().build()?;
//! let server = Server::builder(config).service(GreetingServer::new(MyGreeting)).start().await?;
//! let grpc = GrpcGateway::builder(server.channel(), Proto::parse(PROTO)?).start("127.0.0.1:0").await?;
//! println!("gRPC on {}", grpc.local_addr());
//! # Ok(())
//! # }
//! ```
//!
//! # Imported files
//!
//! `rpcnet import` writes the traits and types for existing `.proto` files, with the names that tonic gives them.
//! The types implement [`Message`], which encodes and decodes them as Protobuf. With `--types`, it writes only the
//! traits, over the types that prost generates. These need [`#[well_known_types]`](well_known_types).
//!
//! # Status codes
//!
//! A handler that fails with [`Status`] chooses its code. Other errors of handlers get the code of their
//! [class](rpcnet::ErrorClass). The trailer `rpcnet-executed` says whether the handler has run: `no`, `maybe` or `yes`.
//! If the trailer is missing, assume `maybe`.
//!
//! | status | class | other causes |
//! |---|---|---|
//! | `UNKNOWN` | none | |
//! | `INVALID_ARGUMENT` | `Invalid` | a malformed or too deeply nested request, or a value that fails to deserialize |
//! | `NOT_FOUND` | `NotFound` | |
//! | `FAILED_PRECONDITION` | `Conflict` | |
//! | `PERMISSION_DENIED` | `Denied` | `allow`, authentication, an interceptor, an origin that is not allowed |
//! | `UNAUTHENTICATED` | | authentication, an interceptor |
//! | `UNIMPLEMENTED` | | a method that the server lacks |
//! | `DEADLINE_EXCEEDED`, `CANCELLED` | | an expired or cancelled call |
//! | `RESOURCE_EXHAUSTED` | | a rate limit, a limit of size or memory, an evicted call |
//! | `UNAVAILABLE` | `Unavailable` | an overloaded, stopped or unreachable server |
//! | `INTERNAL` | `Internal` | a panic, a response that does not fit the `.proto`, a request that keeps crashing its workers |
//!
//! An interrupted stream never ends with `OK`. An interrupted or malformed stream of requests cancels the call, so the
//! handler never sees a regular end of that stream.
//!
//! # Error details
//!
//! If the `.proto` has a message for the handler's error type, the error is sent as a detail of the status. If that
//! detail exceeds 2 KiB, the trailer `rpcnet-omitted-detail-bytes` reports its size instead. To send other details,
//! such as `google.rpc.BadRequest`, import their file and call [`Status::with_detail`]. [`Status::with_details`] and
//! the response metadata `trailer-grpc-status-details-bin` take bytes of any form.
//!
//! The message of a status is cut after 1 KiB. nginx replaces a status of more than 4 KiB with `UNAVAILABLE`, so the
//! gateway shortens the message further until the encoded status fits. It never removes details or trailers that the
//! handler has added. If those exceed 2.5 KiB, raise nginx's `grpc_buffer_size`.
//!
//! # Headers and metadata
//!
//! | gRPC | [`Metadata`](rpcnet::Metadata) |
//! |---|---|
//! | headers, except the protocols' own and most `rpcnet-…` headers | entries: up to 64 names and 16 KiB in total, or 8 KiB for a remote server |
//! | `rpcnet-priority` | the call's priority, which every client can set |
//! | `traceparent`, `tracestate`, `baggage` | entries that the handler's own calls pass on |
//! | a repeated text header of a request | one value, joined with commas |
//! | `key-bin` | the raw bytes; a response's entry gets this suffix if its value is not ASCII |
//! | a repeated `key-bin`, or any repeated name in a response | `key-bin`, `key-bin.2`, `key-bin.3` |
//! | the trailer `cost` | the response metadata `trailer-cost` |
//!
//! A stream sends its headers when the handler has returned the stream. Metadata that a Rust handler adds later is sent
//! as trailers. If a bidirectional call has not received its arguments after 100 ms, it sends empty headers, and all
//! its metadata is sent as trailers.
//!
//! # Health checks
//!
//! `grpc.health.v1.Health` needs no token. It reports `SERVING` while the server in the same process is ready, or while
//! another channel has a responsive server. It knows the empty name and the names of the services. For other names,
//! `Check` fails with `NOT_FOUND`, and `Watch` reports `SERVICE_UNKNOWN`.
//!
//! A gateway on [`Server::channel`](rpcnet::Server::channel) drains and shuts down with its server. A server that hands
//! its port over to a new process does not hand over the gateway's port.
//!
//! # Proxies
//!
//! The gateway works with nginx's default buffers. Streams over HTTP/1.1 have the header `X-Accel-Buffering: no`, so
//! that nginx forwards each item at once. With another proxy, you may have to turn buffering off.
//!
//! # Limits
//!
//! [`GrpcGatewayBuilder`] has the settings. On [`Server::channel`](rpcnet::Server::channel), the gateway's limits
//! replace the server's defaults for the size of messages and for the memory of unary requests. Limits that you have
//! set on the server still apply, and so do all limits of a remote server.
//!
//! A server's limits count MessagePack, in which a list of small structs is about 3 times as large as in Protobuf. So
//! if your Protobuf messages exceed 1 MiB, raise the default `with_max_message_size` of a remote server. In the
//! gateway, one request or response may use up to half of the
//! [memory](GrpcGatewayBuilder::with_max_memory_for_messages) as MessagePack, and at least 16 times the maximum request
//! size.
//!
//! Calls that exceed the memory fail with `RESOURCE_EXHAUSTED`. They cannot wait, because their unread bodies would
//! fill the HTTP/2 window that the connection's other calls need. To make clients queue a burst instead, lower
//! [`with_max_calls_per_connection`](GrpcGatewayBuilder::with_max_calls_per_connection). The gateway logs requests that
//! it refuses for their size or for lack of memory.
//!
//! The maximum age of connections comes from the configuration in [`with_tls`](GrpcGatewayBuilder::with_tls), or
//! without TLS from a server in the same process.
//!
//! # Uploads that wait
//!
//! A handler may wait before it reads its stream of requests, for example for a database connection. The gateway
//! buffers that stream up to the HTTP/2 window, and the connection's other calls continue. Unread responses block no
//! other call either. These buffers have their own memory, which is half as large as the memory for messages (default:
//! 256 MiB, and 219 MiB for one IP address). Only data that has arrived counts, so idle streams use none of it.
//!
//! | situation | effect |
//! |---|---|
//! | a connection has little unread data | each request may send 1 MiB ahead |
//! | it has 16 MiB of unread data | until that falls below 8 MiB, each request may send 64 KiB ahead, which limits its speed on a long round trip; 1,024 waiting uploads take up to 84 MiB |
//! | the memory for uploads is used up | a connection buffers 4 MiB more, and then the client waits until a handler reads |
//! | no handler then reads for a third of the stall timeout (default: 10 s), while another request of the connection needs data | the uploads that have waited longest fail with `RESOURCE_EXHAUSTED`, which is logged |
//!
//! [`GrpcService`] describes uploads inside another HTTP server.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod activity;
mod batch;
#[cfg(feature = "tonic")]
mod bridge;
mod browsers;
mod builder;
mod call;
mod compression;
mod connection;
mod details;
mod dispatcher;
mod errors;
mod exchange;
mod gateway;
mod http2;
mod items;
mod message;
mod metadata;
mod mounted;
mod requests;
mod response;
mod service;
mod shared_writes;
mod socket;
mod standard;
mod state;
mod status;
mod status_size;
mod text_mode;
mod well_known;

#[cfg(feature = "tonic")]
pub use bridge::propagate;
pub use builder::{GrpcGatewayBuilder, StartError};
pub use gateway::GrpcGateway;
#[doc(hidden)]
pub use message::Binding;
pub use message::{Message, MessageError};
pub use response::ResponseBody;
/// Lets a type that prost generates derive serde's traits, although it has fields from `prost-types`.
///
/// Put it before the derive, for all types: `type_attribute(".", "#[rpcnet_grpc::well_known_types] #[derive(..)]")`.
/// The fields keep their [types](WellKnownType). A field with serde's `with` or `skip` stays unchanged.
///
/// ```
/// #[rpcnet_grpc::well_known_types]
/// #[derive(serde::Serialize, serde::Deserialize, prost::Message)]
/// #[serde(default)]
/// struct Order {
///     #[prost(message, optional, tag = "1")]
///     placed_at: Option<prost_types::Timestamp>,
/// }
/// ```
///
/// # Setting up the build
///
/// With `rpcnet import --types`, prost's options stay in effect, including your derives, `bytes`, `boxed` and
/// `extern_path`.
///
/// - Add `message_attribute(".", "#[serde(default)]")`. Otherwise, a new field breaks older peers that use rpcnet's own
///   protocol.
/// - Your own serde attributes also apply to gRPC clients. For example, a field with `skip_serializing` is never sent.
/// - Repeat `--types` for each package, and for each `extern_path` of a request or a response. `--types .=crate::pb`
///   names a module with all packages, such as that of prost's `include_file`.
/// - With `compile_fds`, prost writes no descriptor set. Write the encoded set to the file yourself.
/// - If `build.rs` compiles several times, write each descriptor set to a separate file, and pass their concatenation
///   to the imported function `proto`.
///
/// The gateway does not start while the traits, the types and the descriptor set differ, so it never drops a new field.
///
/// | error | remedy |
/// |---|---|
/// | `` `Order` cannot be sent `` | Add the `type_attribute`, also in the crate of an `extern_path`. |
/// | `` `Timestamp: serde::Serialize` is not satisfied `` | Put this attribute before the derive. |
/// | `rpcnet has no serde form for` a type | Use prost 0.14, or generate the type with `compile_well_known_types`. |
/// | `the method … has no partner` | Run `rpcnet import` again. |
/// | `the service … has no trait` | Import that service's file too. If you only call the service, pass its name to [`Proto::exclude`]. |
pub use rpcnet_macros::well_known_types;
pub use rpcnet_protobuf::{Proto, ProtoError};
pub use service::GrpcService;
pub use status::{Code, Status, UnknownEnumValue};
pub use well_known::{WellKnown, WellKnownType};
