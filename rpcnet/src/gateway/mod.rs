//! The parts that the gateways for HTTP and gRPC share. They need no HTTP library.

mod browsers;
mod descriptions;
mod drain;
pub mod headers;
mod local_server;
mod stalled;
#[cfg(feature = "tcp")]
mod tls;

pub use crate::channel::LocalServer;
pub use browsers::BrowserPolicy;
pub use descriptions::Source;
pub use drain::{Drain, InFlight, LAST_WRITES, Phase};
pub use stalled::{StalledStreams, UNREAD_MIN};
#[cfg(feature = "tcp")]
pub use tls::{TlsClient, TlsServer};
