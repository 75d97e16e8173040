//! Requests the cluster state from other members.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{__internal::connection::development_config, Client, ClientConfig, RpcError};
use tokio::time::{sleep, timeout};

use super::{
    BULK_METHOD, BUSY, NOT_STARTED,
    seal::{self, Kind, TICKET_BYTES},
};
use crate::{Keyring, config::ClusterSettings, datagram::is_loopback, node_state::NodeState};

/// Fetches the cluster state from other nodes.
pub(crate) struct BulkClient {
    config: ClientConfig,
    shared: Arc<NodeState>,
}

/// The reason why an exchange failed. The local state is unchanged, but the other node may have processed the request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BulkError {
    #[error(transparent)]
    Rpc(#[from] RpcError),
    #[error("invalid response: {0}")]
    Seal(#[from] seal::SealError),
    #[error("malformed response")]
    Malformed,
    #[error("connection timed out after {} s", CONNECT_TIMEOUT.as_secs())]
    Unreachable,
    #[error("the node has no RPC server")]
    NoServer,
    #[error("{0} is on another machine: to exchange state with it, set a cluster key")]
    NotLoopback(SocketAddr),
}

impl BulkError {
    /// Returns whether the server has refused the request only because it is starting or busy.
    fn is_temporary_refusal(&self) -> bool {
        matches!(self, Self::Rpc(error) if [NOT_STARTED, BUSY].iter().any(|text| error.body() == text))
    }
}

impl BulkClient {
    /// Creates a client. Returns `None` if the node has no client configuration, and can't use the development one.
    pub(crate) fn new(settings: &ClusterSettings, shared: Arc<NodeState>) -> Option<Self> {
        let config = match (&settings.client, &settings.keyring) {
            (Some(config), _) => Some(config.clone()),
            // Without a cluster key, all nodes run on this machine, so the development configuration is sufficient.
            #[cfg(feature = "simulation")]
            (None, None) if crate::environment::is_simulated() => {
                development_config()?.with_simulated_network().build().ok()
            }
            (None, None) => development_config()?.build().ok(),
            (None, Some(_)) => None,
        };
        config.map(|config| Self { config, shared })
    }

    /// Returns the gossip address of the node whose server listens on `addr`. Waits while that server is starting or
    /// busy, so the caller needs a timeout.
    pub(crate) async fn gossip_addr(&self, addr: SocketAddr) -> Result<SocketAddr, BulkError> {
        let client = self.connect(addr).await?;
        loop {
            match self.greet(&client).await {
                Err(error) if error.is_temporary_refusal() => sleep(ASK_AGAIN_AFTER).await,
                greeted => return greeted.map(|welcome| welcome.gossip_addr),
            }
        }
    }

    /// Sends a request of the membership protocol to the node whose server listens on `addr`, and returns the response.
    pub(crate) async fn exchange(&self, addr: SocketAddr, request: &[u8]) -> Result<Vec<u8>, BulkError> {
        let client = self.connect(addr).await?;
        let welcome = self.greet(&client).await?;
        let keyring = self.keyring();
        let (message, salt) = seal::seal(keyring.as_ref(), Kind::Request, &welcome.ticket, request)?;
        let answer = client.call_with_timeout(BULK_METHOD, message, CALL_TIMEOUT).await?;
        Ok(seal::open(keyring.as_ref(), Kind::Answer, salt.as_bytes(), &answer)?.body)
    }

    async fn connect(&self, addr: SocketAddr) -> Result<Client, BulkError> {
        if addr.port() == 0 {
            return Err(BulkError::NoServer);
        }
        if self.keyring().is_none() && !is_loopback(addr) {
            return Err(BulkError::NotLoopback(addr));
        }
        let connected = timeout(CONNECT_TIMEOUT, Client::connect(addr, self.config.clone())).await;
        Ok(connected.map_err(|_| BulkError::Unreachable)??)
    }

    async fn greet(&self, client: &Client) -> Result<Welcome, BulkError> {
        let keyring = self.keyring();
        let (message, salt) = seal::seal(keyring.as_ref(), Kind::Hello, &[], &[])?;
        let answer = client.call_with_timeout(BULK_METHOD, Bytes::from(message), CALL_TIMEOUT).await?;
        let welcome = seal::open(keyring.as_ref(), Kind::Welcome, salt.as_bytes(), &answer)?;
        Welcome::decode(&welcome.body).ok_or(BulkError::Malformed)
    }

    fn keyring(&self) -> Option<Keyring> {
        self.shared.desired().keyring
    }
}

/// The response to a hello message: a ticket for the next request, and the node's gossip address as text.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Welcome {
    pub(super) ticket: Vec<u8>,
    pub(super) gossip_addr: SocketAddr,
}

impl Welcome {
    pub(super) fn encode(&self) -> Vec<u8> {
        [&self.ticket[..], self.gossip_addr.to_string().as_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (ticket, addr) = bytes.split_at_checked(TICKET_BYTES)?;
        let gossip_addr = std::str::from_utf8(addr).ok()?.parse().ok()?;
        Some(Self { ticket: ticket.to_vec(), gossip_addr })
    }
}

/// The timeout for connecting. Short, so that an unreachable server does not delay joining.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(250);
/// The timeout for each of the two calls in an exchange.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn welcome_message_round_trips_and_malformed_ones_are_rejected() {
        for addr in ["10.0.0.1:7947", "[2001:db8::1]:7947"] {
            let welcome = Welcome { ticket: vec![7; TICKET_BYTES], gossip_addr: addr.parse().expect("an address") };
            assert_eq!(Welcome::decode(&welcome.encode()), Some(welcome));
        }
        assert_eq!(Welcome::decode(&[0; TICKET_BYTES - 1]), None);
        assert_eq!(Welcome::decode(&[0xff; TICKET_BYTES + 4]), None);
    }
}
