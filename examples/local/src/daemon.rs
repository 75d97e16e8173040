//! A daemon on a Unix socket, and the command that calls it.

use std::error::Error;

use listenfd::ListenFd;
use rpcnet::{ClientConfig, Context, HandlerError, Server, ServerConfig, Target};

use crate::plugin::{self, ShoutingClient};

#[rpcnet::service]
pub trait Announcements {
    #[rpc(timeout = "24h")]
    async fn announce(&self, text: String) -> Result<String, HandlerError>;
}

struct Daemon {
    plugin: ShoutingClient,
}

impl Announcements for Daemon {
    async fn announce(&self, text: String) -> Result<String, HandlerError> {
        let caller = Context::current().and_then(|call| call.peer_identity()?.pid());
        let caller = caller.map_or("a hidden process".to_owned(), |pid| format!("process {pid}"));
        Ok(format!("{caller} says {}", self.plugin.shout(text).await?))
    }
}

pub async fn serve(socket: &str) -> Result<(), Box<dyn Error>> {
    // This comes before the plugin starts, which would otherwise inherit the socket.
    let config = match ListenFd::from_env().take_unix_listener(0)? {
        Some(listener) => ServerConfig::without_tls().with_unix_listener(listener),
        None => ServerConfig::without_tls().with_unix_socket(socket).with_unix_socket_mode(0o660),
    };
    let daemon = Daemon { plugin: plugin::start().await? };
    let server = Server::builder(config.build()?).service(AnnouncementsServer::new(daemon)).start().await?;
    server.stopped().await;
    Ok(())
}

pub async fn ask(socket: &str, text: &str) -> Result<String, Box<dyn Error>> {
    let daemon = AnnouncementsClient::connect(Target::unix(socket), ClientConfig::without_tls().build()?).await?;
    Ok(daemon.announce(text.to_owned()).await?)
}
