//! The generated module exports the names that the definition exports.

pub use std::collections::{BTreeMap, BTreeSet as Set};
/// The address of a server.
pub use std::net::SocketAddr as Address;
pub use std::num::*;
#[cfg(false)]
pub use std::missing::Missing;
pub(crate) use std::time::Duration;

pub use Status as State;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Status;

#[rpcnet::service]
pub trait Health {
    async fn address(&self, ports: Set<NonZeroU16>, timeout: Duration) -> BTreeMap<Address, State>;
}
