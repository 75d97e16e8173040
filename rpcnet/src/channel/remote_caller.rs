//! The client for which a gateway makes calls.

use std::net::{IpAddr, SocketAddr};

use crate::{PeerIdentity, call::PeerKey};

/// The client for which a gateway calls a [`ServerChannel`](crate::channels::ServerChannel).
///
/// A gateway inside another HTTP server reads it from the extensions of each request. The default is a client without
/// an address or an identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RemoteCaller {
    pub(crate) addr: Option<SocketAddr>,
    pub(crate) identity: Option<PeerIdentity>,
    /// See [`Self::with_transcoded_messages`].
    pub(crate) transcoded_bytes_max: Option<usize>,
}

impl RemoteCaller {
    /// Describes the client at `addr`, whose calls count towards the limits of that address.
    pub fn new(addr: SocketAddr) -> Self {
        Self { addr: Some(addr), ..Self::default() }
    }

    /// Sets the client's identity (default: none). The server trusts it like a certificate, so it must be verified.
    #[must_use]
    pub fn with_identity(self, identity: PeerIdentity) -> Self {
        Self { identity: Some(identity), ..self }
    }

    /// Says that the gateway limits the size and the memory of the client's messages in the client's own encoding. As
    /// MessagePack, they have up to `bytes_max`. The gateway's limits then replace the defaults of a server.
    #[doc(hidden)]
    #[must_use]
    pub fn with_transcoded_messages(self, bytes_max: usize) -> Self {
        Self { transcoded_bytes_max: Some(bytes_max), ..self }
    }

    /// Returns the network to which the client's resources are charged.
    #[doc(hidden)]
    pub fn network(&self) -> Option<IpAddr> {
        match PeerKey::from(self.addr?) {
            PeerKey::Network(network) => Some(network),
            #[cfg(any(test, feature = "tcp"))]
            PeerKey::Local(_) => None,
        }
    }
}
