//! HTTP and JSON for [`rpcnet`] services, so that `curl`, browsers and programs in other languages can call them.
//!
//! | request | response |
//! |---|---|
//! | `POST /Service.method` with the arguments as a JSON object | the returned value as JSON, or its stream as server-sent events |
//! | `POST /Service.method/events` | a stream as events that say whether they are an item, the end or an error |
//! | `POST /Service.method/all` | all items of a stream as one array |
//! | `GET /openapi.json` | the description of all methods for [OpenAPI](https://www.openapis.org) tools |
//! | `GET /livez`, `GET /readyz` | status 200 while the gateway is alive, or ready for calls |
//!
//! A [`Gateway`] is a client of the server, in the same process or in another one. So calls pass through the server's
//! interceptors and limits, and handlers notice no difference. The server needs the features `json` and `reflection` of
//! `rpcnet`, and [`ServerBuilder::reflection`](rpcnet::ServerBuilder::reflection). A [`GatewayService`] does the same
//! inside another HTTP server.
//!
//! ```
//! # mod greeting {
//! #[rpcnet::service]
//! pub trait Greeting {
//!     async fn greet(&self, name: String) -> Result<String, String>;
//! }
//! # }
//! # use greeting::*;
//! # struct MyGreeting;
//! # impl Greeting for MyGreeting {
//! #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
//! # }
//! use rpcnet::{Server, ServerConfig};
//! use rpcnet_http::Gateway;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = Server::builder(ServerConfig::development().build()?)
//!     .service(GreetingServer::new(MyGreeting))
//!     .reflection()
//!     .start()
//!     .await?;
//! let gateway = Gateway::builder(server.channel())
//! #   .with_bind_addr(([127, 0, 0, 1], 0))
//!     .start()
//!     .await?;
//! println!("curl -d '{{\"name\": \"Ada\"}}' http://{}/Greeting.greet", gateway.local_addr());
//! # Ok(())
//! # }
//! ```
//!
//! # Requests
//!
//! The headers `Authorization`, `traceparent`, `tracestate` and `baggage` become [metadata](rpcnet::Metadata) of the call.
//! [`GatewayBuilder::with_forwarded_header`] adds other headers. A request without a body calls a method without
//! arguments. Methods that take a stream of requests cannot be called. If the client closes the connection, the call is
//! cancelled. Binary data is a list of numbers. Requests may have base64 instead, except in untagged enums.
//!
//! # Responses
//!
//! Each item of a stream is an event whose data is JSON. The last event is named `end` if the stream is complete, or
//! `error`. Errors are JSON objects with the `kind` of the error, such as `UNAUTHENTICATED`, its `message`, and for
//! errors that the handler has returned, the `details`. `executed` says whether the handler has run: `no`, `maybe` or
//! `yes`.
//!
//! The OpenAPI document describes the two other forms of streams, because generated clients ignore the names of events.
//! With `/events`, the data is `{"type": "item", "item": …}`, `{"type": "end"}` or `{"type": "error", "error": …}`, and
//! a call that fails before its first item has status 200 as well. With `/all`, every failure has an error status.
//!
//! The items of a [resumable](macro@rpcnet::service#resumable-streams) stream have an `id`. To continue after one,
//! repeat the request with the header `Last-Event-ID`. A `cursor` field must not be renamed, except by `rename_all`.
//!
//! | status | kind |
//! |---|---|
//! | 400 | invalid arguments |
//! | 401, 403 | `UNAUTHENTICATED`, `PERMISSION_DENIED` |
//! | 404 | `UNKNOWN_METHOD` |
//! | 405 | the path needs another HTTP method |
//! | 408 | the client did not complete its request in time |
//! | 413 | `MESSAGE_TOO_LARGE` |
//! | 422 | `APPLICATION`: the handler has returned an error without a class |
//! | 429 | `RESOURCE_EXHAUSTED` |
//! | 501 | the method takes a stream of requests |
//! | 502 | the connection was lost or the gateway has stopped, and the call may have run |
//! | 503 | the server is overloaded or cannot be reached, and the call has not run |
//! | 504 | `DEADLINE_EXCEEDED` |
//! | 500 | all others |
//!
//! An error of the handler that has a `class` gets the status of the class: 400 for `INVALID`, 403 for `DENIED`, 404
//! for `NOT_FOUND`, 409 for `CONFLICT`, 500 for `INTERNAL` and 503 for `UNAVAILABLE`. The handler has run, but clients
//! often repeat a request after 503.
//!
//! # Security
//!
//! The gateway listens on 127.0.0.1 unless [`GatewayBuilder::with_bind_addr`] is used. For other machines, use
//! [`GatewayBuilder::with_tls`], or [`GatewayBuilder::without_tls`] behind a proxy that terminates TLS.
//! Authenticate callers by their tokens, in an
//! interceptor of the server. Their addresses and certificates are available there only on
//! [`Server::channel`](rpcnet::Server::channel). Do not add a
//! [`SendBearerToken`](rpcnet::interceptors::SendBearerToken) to the gateway's client, because it would authenticate
//! all HTTP clients. To read the descriptions of the services with a token, use
//! [`GatewayBuilder::with_reflection_metadata`].
//!
//! By default, web pages can't call the gateway: it refuses requests with an `Origin` header, unless
//! [`GatewayBuilder::with_allowed_origin`] allows the origin. On loopback, it also refuses requests for host names
//! other than `localhost` and the names set by [`GatewayBuilder::with_allowed_host`].

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
#[path = "fuzzing.rs"]
pub mod __fuzzing;
mod binary;
mod body;
mod browsers;
mod call;
mod catalog;
mod connection;
mod events;
mod gateway;
mod head_timer;
mod headers;
mod idle;
mod linger;
mod meters;
#[cfg(feature = "metrics")]
pub mod metrics;
mod openapi;
mod position;
mod problem;
mod response_metadata;
mod routes;
mod service;
mod state;

pub use gateway::{Gateway, GatewayBuilder, StartError};
pub use response_metadata::STATUS_METADATA;
pub use service::{GatewayService, ResponseBody};
