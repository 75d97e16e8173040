//! Exchange of cluster state that is too large for datagrams, over an rpcnet connection.
//!
//! [`MembershipSyncService`] is the server side: a handler that a program registers at its rpcnet server.
//! [`BulkClient`] is the client side and needs no server. An exchange is two calls on one connection. The first, a
//! hello, returns the server's gossip address and a ticket. The second is the request itself, which is encrypted and
//! only valid with that ticket; see `seal`. Connections are not reused, since exchanges are rare and each one goes to a
//! different node.

mod client;
mod seal;
mod service;

pub(crate) use client::{BulkClient, BulkError};
pub use service::{MembershipSyncService, ServerBuilderExt};

/// The name of the method on the wire.
const BULK_METHOD: &str = "rpcnet.cluster.bulk";
/// The size limit for requests. Responses are limited by the server's `message_bytes_max`.
const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;

// Clients recognize these two refusals by their text, which all releases send.
const NOT_STARTED: &str = "the server's cluster node has not started yet";
const BUSY: &str = "too many concurrent requests";
