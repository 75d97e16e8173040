//! A command calls its daemon over a Unix socket, and the daemon calls a plugin.
//!
//! ```text
//! local                    starts the plugin, and calls it
//! local daemon SOCKET      serves at SOCKET, or at the socket that systemd has passed
//! local ask SOCKET TEXT    calls the daemon
//! ```
//!
//! To start the daemon at its first call: `systemd-socket-activate --listen SOCKET local daemon SOCKET`.

#[cfg(unix)]
mod daemon;
mod plugin;

use std::{env, error::Error};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => println!("{}", plugin::ShoutingClient::new(plugin::start().await?).shout("Hello".into()).await?),
        ["plugin"] => plugin::serve().await?,
        #[cfg(unix)]
        ["daemon", socket] => daemon::serve(socket).await?,
        #[cfg(unix)]
        ["ask", socket, text] => println!("{}", daemon::ask(socket, text).await?),
        _ => return Err("usage: local [daemon SOCKET | ask SOCKET TEXT]; Windows has no daemon".into()),
    }
    Ok(())
}
