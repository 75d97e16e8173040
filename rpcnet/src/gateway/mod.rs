//! The state and the settings of a server, for `rpcnet-gateway`.

mod browsers;
mod local_server;
#[cfg(feature = "gateway")]
mod tls;

pub use crate::channel::LocalServer;
pub use browsers::BrowserPolicy;
pub use local_server::Attached;
#[cfg(feature = "gateway")]
pub use tls::{TlsClient, TlsServer};
