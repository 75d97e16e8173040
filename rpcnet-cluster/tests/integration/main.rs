//! Tests of membership and of cluster clients. Most run on either network: see [`common::network`].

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
