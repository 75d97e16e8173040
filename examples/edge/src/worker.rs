//! A worker at the edge. It has no port, so it can run behind a NAT.

use std::{error::Error, net::SocketAddr};

use rpcnet::prelude::*;
use rpcnet_cluster::DialIn;

use crate::model::{ModelServer, Parrot};

/// Starts a worker that claims `site`. `config` contains its certificate.
pub(crate) async fn start(
    name: &str,
    site: &str,
    director: SocketAddr,
    config: ClientConfig,
) -> Result<Server, Box<dyn Error>> {
    let model = ModelServer::new(Parrot { worker: name.into() });
    let server = Server::builder(ServerConfig::without_port().build()?).service(model).start().await?;
    DialIn::new(name, config).with_tag("site", site).with_director(director).start(&server)?;
    Ok(server)
}
