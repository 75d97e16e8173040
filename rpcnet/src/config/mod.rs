//! The configuration of servers and clients: addresses, limits and timeouts.
//!
//! The setters of the builders accept any value, and `build()` validates all of them. The rest of the crate can rely on
//! valid settings.

mod bind;
mod client;
mod connection;
mod fixed_port;
mod limits;
mod listeners;
#[cfg(feature = "config")]
pub mod loader;
mod macros;
#[cfg(any(feature = "reflection", feature = "websocket"))]
pub(crate) mod origin;
mod places;
#[cfg(feature = "websocket")]
mod proxy;
mod server;
#[cfg(all(test, feature = "development"))]
pub(crate) mod testing;
#[cfg(feature = "websocket")]
mod web;
#[cfg(feature = "websocket")]
mod web_client;

use std::time::Duration;

pub use bind::IpAndPort;
pub use client::{ClientConfig, ClientConfigBuilder};
pub use connection::{CipherSuite, CongestionController};
pub use limits::in_range;
pub use places::Places;
pub use server::{ServerConfig, ServerConfigBuilder};

pub(crate) use client::{ClientSettings, KEEP_ALIVE_INTERVAL, Probing, QueueLimits};
pub(crate) use connection::{ConnectionSettings, Timeout};
pub(crate) use limits::CALL_TIMEOUT;
pub(crate) use listeners::ListenAddr;
#[cfg(feature = "websocket")]
pub(crate) use proxy::Proxy;
pub(crate) use server::InlineHandlers;

/// The timeout of calls whose channel and method set none.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
