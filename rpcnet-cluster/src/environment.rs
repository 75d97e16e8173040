//! Host names and the date. They come from the simulation if the caller runs on one of turmoil's hosts.

use std::{
    io,
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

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
        return match rpcnet::__internal::random::is_seeded() {
            true => SEEDED_EPOCH + turmoil::sim_elapsed().unwrap_or_default(),
            false => turmoil::since_epoch().unwrap_or_default(),
        };
    }
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The time from 1970 to the start of a seeded simulation. turmoil's own date is the real one, and digests depend on it.
#[cfg(feature = "simulation")]
const SEEDED_EPOCH: Duration = Duration::from_secs(1_800_000_000);
