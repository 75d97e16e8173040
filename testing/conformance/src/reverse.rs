//! Runs the cases over connections that the called side opens, if the variable `DIRECTION` is `reverse`.
//!
//! For each connection, the role `client` starts a server, and passes its port to the raw method `dial` of the role
//! `server`, which then connects to it.

use std::{
    mem,
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
};

use rpcnet::{Client, RpcError, Server, ServerBuilder};

use crate::{Outcome, carrier, cases::client_config, host, server};

/// A server's reference to itself, which is set when it has started.
pub(crate) type Own = Arc<OnceLock<Weak<Server>>>;

pub(crate) fn is_selected() -> bool {
    host::dialer().is_some() || std::env::var("DIRECTION").is_ok_and(|direction| direction == "reverse")
}

/// Adds the method `dial`.
pub(crate) fn register(builder: ServerBuilder, own: Own) -> ServerBuilder {
    builder.register("dial", move |port| {
        let server = own.get().and_then(Weak::upgrade);
        async move {
            let dialed = dial(server, &String::from_utf8_lossy(&port)).await;
            dialed.map(|()| port).map_err(|error| RpcError::application(error.to_string()))
        }
    })
}

async fn dial(server: Option<Arc<Server>>, port: &str) -> Outcome {
    let target = carrier::target(([127, 0, 0, 1], port.parse()?).into())?;
    let config = client_config().with_mutual_compression(true).build()?;
    // The client serves until its server stops.
    mem::forget(server.ok_or("the server has stopped")?.connect(target, config).await?);
    Ok(())
}

/// Starts a server that calls its clients.
pub(crate) async fn calling_server(is_compressed: bool) -> Outcome<Arc<Server>> {
    let config = server::config().with_mutual_compression(is_compressed).with_calls_to_clients(true);
    carrier::start(config, async |config| Ok(Server::builder(config.build()?).start().await?)).await
}

/// Returns a client for a connection that the server at `called` has opened.
pub(crate) async fn connection(called: SocketAddr, is_compressed: bool) -> Outcome<Client> {
    let calling = calling_server(is_compressed).await?;
    let port = calling.local_addr().port();
    if let Some(dialer) = host::dialer() {
        dialer.dial(port, called.port()).await?;
    } else {
        let control = Client::connect(carrier::target(called)?, client_config().build()?).await?;
        control.call("dial", port.to_string()).await?;
    }
    let peer = calling.wait_for_peer(|_| true).await.ok_or("the server has stopped")?;
    // The server runs until the process ends.
    mem::forget(calling);
    Ok(peer.client)
}
