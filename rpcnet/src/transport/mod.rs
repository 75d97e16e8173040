//! The network: QUIC, TLS, and frames on streams.

pub(crate) mod endpoint;
pub(crate) mod frames;
pub(crate) mod path;
pub(crate) mod port_unreachable;
pub(crate) mod quic;
pub(crate) mod sockets;
pub(crate) mod tls;
mod uptime;
