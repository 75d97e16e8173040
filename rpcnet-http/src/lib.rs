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
//! `rpcnet`. It also needs [`ServerBuilder::reflection`](rpcnet::ServerBuilder::reflection) if it runs in another
//! process, or to serve `/openapi.json`. A [`GatewayService`] is a gateway inside another HTTP server.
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
//! cancelled.
//!
//! The body is uncompressed UTF-8, with or without a byte order mark. Unknown arguments are errors. Unknown fields are
//! ignored, unless their type has `#[serde(deny_unknown_fields)]`. The keys of maps are strings, and are read as
//! numbers or booleans where their type requires it. In an untagged enum, the first variant that fits either reading
//! wins.
//!
//! # Binary data
//!
//! For an argument `data: Bytes`, both `{"data": "aGk="}` and `{"data": [104, 105]}` send the two bytes of `hi`. A
//! response always has the list of numbers. So the OpenAPI document offers base64 for arguments, but not for the fields
//! of types, which responses share.
//!
//! The gateway decodes base64 only where the description of a type shows binary data. In these places, the server
//! refuses a string, so send a list:
//!
//! - in an untagged enum
//! - in a type with `#[serde(tag)]` or `flatten` that does not derive `JsonSchema`
//! - in a flattened map beside another flattened field
//!
//! # Responses
//!
//! An error is a JSON object with a `kind`, such as `UNAUTHENTICATED`, a `message`, and `executed`, which says whether
//! the handler has run: `no`, `maybe` or `yes`. The error that a handler has returned is in `details`, with its `class`
//! if it has one. Messages about the server's internals are not sent, but logged at the level `debug`.
//!
//! JSON cannot represent `Some(None)`, infinity or NaN, so a response with such a value has status 500.
//!
//! | status | kind |
//! |---|---|
//! | 400 | invalid arguments, with `field` and `reason` if a type has rejected a value |
//! | 401, 403 | `UNAUTHENTICATED` with `WWW-Authenticate`, `PERMISSION_DENIED` |
//! | 404 | `UNKNOWN_METHOD` |
//! | 405 | the path needs another HTTP method, which `Allow` names |
//! | 408 | the client did not complete its request in time |
//! | 413 | `MESSAGE_TOO_LARGE` |
//! | 422 | `APPLICATION`: the handler has returned an error without a class |
//! | 429 | `RESOURCE_EXHAUSTED` |
//! | 431 | the headers exceed 64 KiB or 256 lines; the response has no body |
//! | 501 | the method takes a stream of requests |
//! | 502 | the connection was lost or the gateway has stopped, and the call may have run |
//! | 503 | the server is overloaded or cannot be reached, and the call has not run |
//! | 504 | `DEADLINE_EXCEEDED`: the method's timeout has passed, or else [`GatewayBuilder::with_default_timeout`] |
//! | 500 | all others |
//!
//! An error of the handler that has a `class` gets the status of the class: 400 for `INVALID`, 403 for `DENIED`, 404
//! for `NOT_FOUND`, 409 for `CONFLICT`, 500 for `INTERNAL` and 503 for `UNAVAILABLE`. The handler has run, but clients
//! often repeat a request after 503.
//!
//! # Streams
//!
//! Each item of a stream is an event whose data is JSON. The last event is named `end` if the stream is complete, and
//! otherwise `error`. An unread stream slows no other call. The header `X-Accel-Buffering: no` makes nginx forward each
//! event at once. With another proxy, you may have to turn buffering off.
//!
//! The gateway retries calls and resumes streams like a typed client, so an HTTP client has to resume a stream only if
//! it loses the gateway. The events of a [resumable](macro@rpcnet::service#resumable-streams) stream have an `id`. To
//! continue after an event, repeat the request with that id in the header `Last-Event-ID`. The ids are missing if a
//! `cursor` field is renamed other than by `rename_all`.
//!
//! # Streams in generated clients
//!
//! Generated clients ignore the names of events, so the OpenAPI document describes two other routes for each stream.
//!
//! With `/events`, the data is `{"type": "item", "item": …}`, `{"type": "end"}` or `{"type": "error", "error": …}`.
//! Check the `type` of each event: the stream is complete only after `end`. The generated type has a fourth alternative
//! without a `type`, which only validators need. A client from `@hey-api/openapi-ts` repeats failed requests by itself:
//!
//! | failure | result |
//! |---|---|
//! | the call fails, even as `UNAUTHENTICATED` | an `error` event with status 200, because an error status would make the client repeat the request forever |
//! | the connection is lost during a stream that is not resumable | the client reconnects, and gets the error `TRUNCATED` |
//! | the connection is lost before the response starts | **the client repeats the call**, unless `sseMaxRetryAttempts` is 1 |
//!
//! With `/all`, the response is an array, and every failure has an error status. Use this route with
//! openapi-python-client, which cannot read events. It has the limits of a unary call: the timeout of the method or
//! else of the channel, and the channel's maximum message size.
//!
//! # OpenAPI
//!
//! The document is tested with openapi-python-client, `@hey-api/openapi-ts` and schemathesis.
//!
//! - Only callers that may use the server's reflection service get the document. On
//!   [`Server::channel`](rpcnet::Server::channel), no other route needs that service.
//! - Each variant of an enum is a named component. A type that is read differently than it is written has a second
//!   component for requests, whose name ends in `.Input`.
//! - The server rejects some values that the document allows, such as `1.0` for an integer, or text that is no
//!   `IpAddr`.
//! - The document names only the status 200 for a success, even if the handler [chooses another](STATUS_METADATA).
//!
//! When a remote server gets a new method, the gateway needs no restart. It reads the descriptions again when a request
//! names an unknown method, `/openapi.json` or `/readyz`, at most twice a second.
//!
//! # Health checks
//!
//! `/livez` has status 200 while the gateway runs. `/readyz` has status 503 while the gateway is draining, a server in
//! the same process is not ready, or a remote server is unreachable. Both routes need no token, and accept every host
//! name.
//!
//! # Limits
//!
//! [`GatewayBuilder`] has the settings. In addition, requests above 64 KiB share 64 MiB of memory, and fail with status
//! 503 beyond that. Responses above 64 KiB share another 64 MiB, and fail with status 500. Events above 64 KiB share
//! 256 MiB. A [maximum request size](GatewayBuilder::with_max_request_size) above 64 MiB raises these three limits in
//! proportion.
//!
//! The gateway does not divide its limits among clients. One client can use up the memory for large requests, and with
//! a valid token also the memory for large responses and all event streams. If the server is remote or the gateway is
//! behind a proxy, all HTTP clients also share the server's limits for one client, including `RateLimit::per_ip`. So
//! for untrusted clients, let a proxy limit the connections and the request rate of each address, and buffer requests
//! and responses.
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
