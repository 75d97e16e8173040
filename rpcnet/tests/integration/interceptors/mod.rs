//! Interceptors of servers and clients.

mod causes;
mod client;
mod ready_made;
mod server;
mod service;
#[cfg(feature = "tower")]
mod tower;
mod traces;
