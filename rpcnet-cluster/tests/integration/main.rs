//! Tests of membership and of cluster clients, with real sockets on loopback.

mod bulk;
mod calls;
mod clock;
mod common;
mod health;
mod joining;
mod membership;
mod readiness;
mod registry;
mod unauthenticated_peers;
