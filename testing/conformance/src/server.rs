//! Starts servers of the service.

use std::{
    future::pending,
    io::{Write, stdout},
    sync::Arc,
};

use rpcnet::{Client, ClientConfig, Server, ServerConfig, ServerConfigBuilder};

use crate::{
    Outcome, carrier,
    changes::received::{ChangesServer, Describer},
    handler::Handler,
    service::ConformanceServer,
};

/// Runs the role `server` until the process is ended.
pub(crate) async fn run(address: &str) -> Outcome {
    let server = start(config().with_bind_addr(address), Handler::default()).await?;
    announce(&server)?;
    pending().await
}

/// Runs the role `director` until the process is ended.
pub(crate) async fn run_director(worker: &str) -> Outcome {
    let worker = Client::connect(worker, ClientConfig::development().build()?).await?;
    let director = Server::builder(config().build()?).service(ConformanceServer::forward(worker.clone()));
    let director = director.service(ChangesServer::forward(worker)).start().await?;
    announce(&director)?;
    pending().await
}

/// Returns the settings of all servers: a self-signed certificate, and by default a free port on 127.0.0.1.
pub(crate) fn config() -> ServerConfigBuilder {
    ServerConfig::development().with_io_threads(1).with_mutual_compression(true).with_memory_budget(128 << 20)
}

pub(crate) async fn start(config: ServerConfigBuilder, handler: Handler) -> Outcome<Arc<Server>> {
    let own = crate::reverse::Own::default();
    let start = async |config: ServerConfigBuilder| {
        let server = Server::builder(config.build()?).service(ConformanceServer::new(handler));
        let server = server.service(ChangesServer::new(Describer)).reflection();
        let server = crate::reverse::register(server, Arc::clone(&own));
        Ok(server.start().await?)
    };
    let server = carrier::start(config, start).await?;
    own.get_or_init(|| Arc::downgrade(&server));
    Ok(server)
}

/// Prints the address, which tells the parent process that the server is ready.
pub(crate) fn announce(server: &Server) -> Outcome {
    Ok(writeln!(stdout(), "{}", server.local_addr())?)
}
