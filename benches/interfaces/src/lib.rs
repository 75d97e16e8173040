//! The services of the benchmark, for its server and its clients.

pub mod echo;
pub mod extra;

/// tonic's messages, clients and servers.
pub mod pb {
    tonic::include_proto!("echo");
    tonic::include_proto!("extra");
}

/// Implements both services. Each unary method returns its first argument.
pub struct Handler;
