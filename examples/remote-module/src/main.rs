//! One caller uses a module in its own process, and behind a connection.
//!
//! ```text
//! remote-module                 both ways, with a server in this process
//! remote-module serve ADDRESS   only the module, for example on 127.0.0.1:7443
//! remote-module call [ADDRESS]  only the caller; without an address, it uses the module directly
//! ```

mod users;

use std::sync::Arc;

use anyhow::{Result, bail};
use rpcnet::{ClientConfig, Server, ServerConfig};

use crate::users::{Table, Users, UsersClient, UsersServer};

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => {
            invite(open(None).await?).await?;
            let server = serve("127.0.0.1:0").await?;
            invite(open(Some(&server.local_addr().to_string())).await?).await
        }
        ["serve", address] => {
            let _server = serve(address).await?;
            std::future::pending().await
        }
        ["call"] => invite(open(None).await?).await,
        ["call", address] => invite(open(Some(address)).await?).await,
        _ => bail!("usage: remote-module [serve ADDRESS | call [ADDRESS]]"),
    }
}

async fn serve(address: &str) -> Result<Server> {
    let config = ServerConfig::development().with_bind_addr(address).build()?;
    let server = Server::builder(config).service(UsersServer::new(Table::open())).start().await?;
    println!("the module listens on {}", server.local_addr());
    Ok(server)
}

/// Only this function knows where the module runs.
async fn open(address: Option<&str>) -> Result<Arc<dyn Users>> {
    Ok(match address {
        None => Arc::new(Table::open()),
        Some(address) => Arc::new(UsersClient::connect(address, ClientConfig::development().build()?).await?),
    })
}

async fn invite(users: Arc<dyn Users>) -> Result<()> {
    for name in ["Ada", "Bo"] {
        match users.find(name).await? {
            Some(user) => println!("inviting {name} at {}", user.email),
            None => println!("{name} has no account"),
        }
    }
    Ok(())
}
