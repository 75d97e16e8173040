//! Interceptors of servers and clients.

mod client;
mod ready_made;
mod server;
mod service;
#[cfg(feature = "tower")]
mod tower;
mod traces;
