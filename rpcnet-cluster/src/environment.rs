//! Host names, the date and random numbers. They come from the simulation if the caller runs on one of turmoil's hosts.

use std::{
    cell::RefCell,
    hash::{BuildHasher, Hasher, RandomState},
    io,
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use crate::membership::random::Random;

thread_local! {
    /// The generator of the `TestCluster` that runs on this thread.
    pub(crate) static SEEDED: RefCell<Option<Random>> = const { RefCell::new(None) };
}

pub(crate) fn is_simulated() -> bool {
    #[cfg(feature = "simulation")]
    return turmoil::in_simulation();
    #[cfg(not(feature = "simulation"))]
    return false;
}

pub(crate) async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    #[cfg(feature = "simulation")]
    if is_simulated() {
        return Ok(vec![SocketAddr::new(turmoil::lookup(host), port)]);
    }
    Ok(tokio::net::lookup_host((host, port)).await?.collect())
}

pub(crate) fn since_1970() -> Duration {
    #[cfg(feature = "simulation")]
    if is_simulated() {
        return turmoil::since_epoch().unwrap_or_default();
    }
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the next number from the seed of a `TestCluster`, if one is running.
pub(crate) fn seeded_random() -> Option<u64> {
    SEEDED.with_borrow_mut(|random| random.as_mut().map(Random::next_u64))
}

/// Returns a random number for jitter and seeds. Not suitable for cryptography.
pub(crate) fn random() -> u64 {
    seeded_random().unwrap_or_else(|| RandomState::new().build_hasher().finish())
}
