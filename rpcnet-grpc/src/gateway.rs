//! The handle of a gateway with its own listener.

use std::{fmt, net::SocketAddr, time::Duration};

use rpcnet::Channel;
use rpcnet_gateway::{Drain, DrainPhase};

use crate::{GrpcGatewayBuilder, Proto};

/// A running endpoint for gRPC, gRPC-Web and Connect clients.
///
/// Dropping it stops it, like dropping a [`Server`](rpcnet::Server): calls in flight end with `UNAVAILABLE`. So keep it
/// in a variable. [`GrpcGateway::shutdown`] lets calls finish first.
#[must_use = "dropping the gateway stops it"]
pub struct GrpcGateway {
    pub(crate) local_addr: SocketAddr,
    pub(crate) drain: Drain,
}

impl GrpcGateway {
    /// Returns a builder for a gateway that serves the services of `proto` by calls on `channel`.
    ///
    /// With [`Server::channel`](rpcnet::Server::channel), authentication, interceptors, `allow` and limits see the
    /// address and certificate of each client. The server's metrics count these clients under the transport `stream`,
    /// and the gateway shuts down with the server.
    ///
    /// With other channels, servers see only the gateway, so its certificate and the tokens of its interceptors
    /// authenticate every client.
    pub fn builder<C: Channel>(channel: C, proto: Proto) -> GrpcGatewayBuilder<C> {
        GrpcGatewayBuilder::new(channel, proto)
    }

    /// Returns the address that the gateway listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Makes health checks fail, so that load balancers choose other gateways. This gateway continues to serve calls.
    pub fn start_draining(&self) {
        self.drain.start();
    }

    /// Closes the listener, sends every client a go-away, and waits up to `timeout` for the calls in flight. Returns
    /// whether all calls and connections have ended in time.
    ///
    /// The remaining calls then end with `UNAVAILABLE`. Sending these errors can take one more second.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the gateway continues to drain, but does not cancel the calls in flight.
    pub async fn shutdown(&self, timeout: Duration) -> bool {
        self.drain.shutdown(timeout).await
    }
}

impl Drop for GrpcGateway {
    fn drop(&mut self) {
        if self.drain.phase() == DrainPhase::Serving {
            tracing::info!(addr = %self.local_addr, "the gRPC gateway stops: its `GrpcGateway` was dropped");
        }
        self.drain.advance(DrainPhase::Cancelling);
    }
}

impl fmt::Debug for GrpcGateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrpcGateway").field("local_addr", &self.local_addr).finish_non_exhaustive()
    }
}
