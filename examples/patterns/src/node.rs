//! The node configuration that all patterns share.

use std::{
    error::Error,
    io::{Write, stdout},
};

use rpcnet::{ClientConfig, Server, ServerConfig};
use rpcnet_cluster::{
    ClusterClient, ClusterConfig, ClusterMembership, ClusterServerBuilder, Profile, ServerBuilderExt,
};

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// Configures a node and its server. The node joins the cluster through `seed`.
pub(crate) fn node(
    name: &str,
    tags: &[(&str, &str)],
    seed: Option<&ClusterMembership>,
) -> Outcome<ClusterServerBuilder> {
    let mut config = ClusterConfig::builder()
        .with_node_id(name)
        .with_profile(Profile::Local)
        .with_seeds(seed.map(|member| member.to_seed().to_string()));
    for (tag, value) in tags {
        config = config.with_tag(*tag, *value);
    }
    Ok(Server::builder(ServerConfig::development().build()?).enable_cluster(config.build()?))
}

/// Returns a client for the members of a cluster.
pub(crate) fn client(cluster: &ClusterMembership) -> Outcome<ClusterClient> {
    Ok(ClusterClient::new(cluster.clone(), ClientConfig::development().build()?))
}

pub(crate) fn say(text: impl AsRef<str>) -> Outcome {
    Ok(writeln!(stdout(), "{}", text.as_ref())?)
}
