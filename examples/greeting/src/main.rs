//! A minimal server and client.
//!
//! ```text
//! cargo run -p greeting             # server and client in one process
//! cargo run -p greeting -- serve    # only the server
//! cargo run -p greeting -- call     # only the client, in another terminal
//! ```

mod client;
mod server;
mod service;

use std::{
    error::Error,
    io::{self, Write},
    time::Duration,
};

use tokio::signal;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut out = std::io::stdout();
    match std::env::args().nth(1).as_deref() {
        None => {
            let server = server::start("127.0.0.1:0").await?;
            writeln!(out, "serving on {}", server.local_addr())?;
            client::call(server.local_addr(), out).await?;
            server.shutdown_now().await;
        }
        Some("serve") => {
            let server = server::start(ADDR).await?;
            writeln!(out, "serving on {}; press Ctrl-C to stop", server.local_addr())?;
            stop_signal().await?;
            // Waits for the calls in flight. A second signal ends the program immediately.
            tokio::select! {
                _ = server.shutdown(Duration::from_secs(30)) => {}
                result = stop_signal() => result?,
            }
        }
        Some("call") => client::call(ADDR, out).await?,
        Some(other) => {
            return Err(format!("unknown argument `{other}`: use `serve`, `call`, or no argument").into());
        }
    }
    Ok(())
}

/// Waits for Ctrl-C, or for SIGTERM, which orchestrators such as Kubernetes send.
async fn stop_signal() -> io::Result<()> {
    #[cfg(unix)]
    {
        let mut terminate = signal::unix::signal(signal::unix::SignalKind::terminate())?;
        tokio::select! {
            result = signal::ctrl_c() => result,
            _ = terminate.recv() => Ok(()),
        }
    }
    #[cfg(not(unix))]
    signal::ctrl_c().await
}

/// The server's address when the server and client run as separate processes.
const ADDR: &str = "127.0.0.1:7443";
