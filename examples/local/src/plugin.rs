//! Both ends of a plugin. Here it is the same program as its host, with another argument.

use std::{env, error::Error, process::Command};

use rpcnet::{Client, ClientConfig, Server, ServerConfig, Target};

#[rpcnet::service]
pub trait Shouting {
    #[rpc(timeout = "24h")]
    async fn shout(&self, text: String) -> String;
}

struct Capitals;

impl Shouting for Capitals {
    async fn shout(&self, text: String) -> String {
        // This goes to the standard error.
        println!("plugin: shouting {} bytes", text.len());
        format!("{}!", text.to_uppercase())
    }
}

/// Runs in the host.
pub async fn start() -> Result<Client, Box<dyn Error>> {
    let mut command = Command::new(env::current_exe()?);
    command.arg("plugin");
    Ok(Client::connect(Target::plugin(command), ClientConfig::without_tls().build()?).await?)
}

/// Runs in the plugin, until the host goes away.
pub async fn serve() -> Result<(), Box<dyn Error>> {
    let server = Server::builder(ServerConfig::without_tls().build()?).service(ShoutingServer::new(Capitals));
    Ok(server.start().await?.serve_stdio().await?)
}
