//! The layer below `rpcnet-http` and `rpcnet-grpc`: listening, TLS, headers, memory, origins and drain.
//!
//! Applications use those crates, which always have the same version as this one. It is not part of the public API.

pub mod browsers;
mod budget;
mod capacity;
mod connections;
mod descriptions;
mod drain;
pub mod headers;
mod listener;
pub mod response_headers;
mod security;

pub use budget::{Account, Budget, Charge, Exhausted};
pub use capacity::additional_capacity;
pub use connections::{Busy, BusyGuard, ConnectionLimit};
pub use descriptions::Source;
pub use drain::{Drain, DrainPhase, InFlight, LAST_WRITES};
pub use listener::{Accepted, IDLE_TIMEOUT, Listener, Protocol};
pub use rpcnet::__internal::gateway::{BrowserPolicy, LocalServer};
pub use security::{Encryption, Security};
