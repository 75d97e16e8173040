//! Reads the settings of this program from environment variables. rpcnet reads its own variables itself.

use std::{
    env,
    net::{SocketAddr, ToSocketAddrs, UdpSocket},
    str::FromStr,
};

use anyhow::Context;

/// Returns the value of an environment variable, or `default` if it is not set.
pub(crate) fn variable<T>(name: &str, default: &str) -> anyhow::Result<T>
where
    T: FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let text = env::var(name).unwrap_or_else(|_| default.to_owned());
    text.parse().with_context(|| format!("{name}: invalid value `{text}`"))
}

/// Returns the builder of the admin endpoint. It listens on `RPCNET_ADMIN_ADDR`, unless the older `ADMIN_ADDR` is set.
pub(crate) fn admin() -> anyhow::Result<rpcnet_admin::AdminBuilder> {
    let builder = rpcnet_admin::Admin::builder();
    if env::var_os("ADMIN_ADDR").is_none() {
        return Ok(builder);
    }
    Ok(builder.with_bind_addr(variable::<SocketAddr>("ADMIN_ADDR", "")?))
}

/// Returns the address for the variable `PORT`, unless rpcnet's own variable sets one.
pub(crate) fn address_of_platform() -> anyhow::Result<Option<SocketAddr>> {
    if env::var_os("PORT").is_none() || env::var_os("RPCNET_SERVER_BIND_ADDR").is_some() {
        return Ok(None);
    }
    Ok(Some(SocketAddr::from(([0, 0, 0, 0], variable("PORT", "")?))))
}

/// Returns the address at which other nodes can reach this one, or `None` if the configuration already specifies it.
///
/// If the server listens on all addresses, as in a container, this is the address from which packets to the seeds are
/// sent.
pub(crate) fn advertised_address() -> anyhow::Result<Option<SocketAddr>> {
    if env::var_os("RPCNET_CLUSTER_ADVERTISE_SERVER_ADDR").is_some() {
        return Ok(None);
    }
    let bind = address_of_platform()?.map_or_else(|| variable("RPCNET_SERVER_BIND_ADDR", "127.0.0.1:0"), Ok)?;
    if !bind.ip().is_unspecified() {
        return Ok(None);
    }
    let seeds = env::var("RPCNET_CLUSTER_SEEDS")
        .context("no server address: set RPCNET_CLUSTER_ADVERTISE_SERVER_ADDR, or RPCNET_CLUSTER_SEEDS to detect it")?;
    let seed = seeds.split(',').flat_map(str::split_whitespace).find_map(|seed| seed.to_socket_addrs().ok()?.next());
    let seed = seed.with_context(|| format!("cannot resolve any seed of `{seeds}`"))?;
    let socket = UdpSocket::bind(SocketAddr::new(bind.ip(), 0))?;
    // Connecting a UDP socket only selects the route, and does not send any packet.
    socket.connect(seed)?;
    Ok(Some(SocketAddr::new(socket.local_addr()?.ip().to_canonical(), bind.port())))
}
