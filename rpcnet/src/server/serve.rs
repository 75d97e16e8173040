//! Runs a server for one service.

use std::time::Duration;

use super::Server;
use crate::{Method, RpcError, ServerConfig, Service};

/// Serves one service until the server stops, or until another process has taken over its port and the calls in flight
/// have ended.
pub async fn serve<S: Service>(service: S, config: ServerConfig) -> Result<(), RpcError> {
    let longest = S::DESCRIPTOR.methods().iter().filter_map(Method::default_timeout).max();
    let timeout_max = config.settings().limits.timeout_max(longest.unwrap_or_default());
    let server = Server::builder(config).service(service).start().await?;
    tracing::info!(addr = %server.local_addr(), service = S::DESCRIPTOR.name(), "serving");
    tokio::select! {
        () = server.stopped() => {}
        () = server.port_handed_over() => {
            // A call can last for `timeout_max`. The additional seconds are needed because some calls begin only after
            // this moment, and because the shutdown cancels calls shortly before its timeout.
            server.shutdown(timeout_max + Duration::from_secs(5)).await;
        }
    }
    Ok(())
}
