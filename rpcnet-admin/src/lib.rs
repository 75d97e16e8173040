//! An HTTP endpoint for operators of [`rpcnet`] servers: health checks, metrics, status and a dashboard.
//!
//! | path | content |
//! |---|---|
//! | `/` | a dashboard with call rates, errors and latencies of each method, connected clients, and the members of the cluster |
//! | `/livez` | 200 as long as the process responds |
//! | `/readyz` | 200 if all servers are ready, else 503 with the reasons. Fails while a server shuts down |
//! | `/metrics` | all metrics in the text format of Prometheus |
//! | `/status` | calls in flight, errors, the cluster, and up to 100 clients and outgoing connections, as JSON |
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
//! use rpcnet::{Server, ServerConfig, metrics::CallMetrics};
//! use rpcnet_admin::{Admin, Metrics};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Install the recorder before the first call, so that no call is missing.
//! let metrics = Metrics::install()?;
//! let server = Server::builder(ServerConfig::development().build()?)
//!     .interceptor(CallMetrics::server())
//!     .service(GreetingServer::new(MyGreeting))
//!     .start()
//!     .await?;
//! let admin = Admin::builder()
//!     .with_metrics(metrics)
//!     .with_server(server.monitor())
//! #   .with_bind_addr(([127, 0, 0, 1], 0))
//!     .start()
//!     .await?;
//! println!("dashboard: http://{}", admin.local_addr());
//! # Ok(())
//! # }
//! ```
//!
//! # Security
//!
//! The endpoint is read-only, and has neither authentication nor encryption. It listens on 127.0.0.1, unless
//! [`AdminBuilder::with_bind_addr`] or `RPCNET_ADMIN_ADDR` is used. On loopback, it rejects requests for other host
//! names than `localhost` and loopback addresses, because web pages could otherwise read the endpoint's data (DNS
//! rebinding). On other addresses, anyone who can reach the port can read it, including web pages in the browsers of
//! your network: restrict access with a firewall or a proxy.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod admin;
mod dashboard;
#[cfg(feature = "metrics-0-24")]
mod earlier_metrics;
mod histogram;
mod history;
mod http;
mod metrics;
mod prometheus;
mod recorder;
mod routes;
mod status;

pub use self::metrics::{InstallError, Metrics};
pub use admin::{Admin, AdminBuilder, StartError};
