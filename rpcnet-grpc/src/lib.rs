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
pub use rpcnet_macros::well_known_types;
pub use rpcnet_protobuf::{Proto, ProtoError};
pub use service::GrpcService;
pub use status::{Code, Status, UnknownEnumValue};
pub use well_known::{WellKnown, WellKnownType};
