//! Stateless resets, by which a client learns that the server has lost its connection (RFC 9000, section 10.3).
//!
//! After a crash and restart, a server does not know its earlier connections. It responds to their packets with a token
//! that only the holder of the key can create. The client then closes the connection at once instead of waiting for a
//! timeout.

use std::convert::Infallible;

use aws_lc_rs::hmac;
use s2n_quic::provider::stateless_reset_token::{Generator, Provider};
use s2n_quic_core::stateless_reset::token::{LEN, Token};

/// The secret for reset tokens, which is the same after a restart of the server.
#[derive(Clone)]
pub(crate) struct ResetSecret(hmac::Key);

impl ResetSecret {
    /// Derives the secret from the server's private key, so that it needs no configuration.
    pub(crate) fn of_private_key(private_key: &[u8]) -> Self {
        Self(derived(&hmac::Key::new(hmac::HMAC_SHA256, private_key), b"rpcnet/1 stateless reset"))
    }

    /// Derives a separate secret for one of the endpoints that share the port.
    ///
    /// With a common secret, an attacker could get the token of an open connection by sending packets with the
    /// connection's id from an address whose packets reach another endpoint (RFC 9000, section 21.11).
    pub(crate) fn of_endpoint(&self, index: usize) -> Self {
        Self(derived(&self.0, &index.to_le_bytes()))
    }
}

fn derived(key: &hmac::Key, purpose: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(key, purpose).as_ref())
}

impl Provider for ResetSecret {
    type Generator = Self;
    type Error = Infallible;

    fn start(self) -> Result<Self, Infallible> {
        Ok(self)
    }
}

impl Generator for ResetSecret {
    fn generate(&mut self, connection_id: &[u8]) -> Token {
        let mut token = [0; LEN];
        token.copy_from_slice(&hmac::sign(&self.0, connection_id).as_ref()[..LEN]);
        token.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(private_key: &[u8], endpoint: usize, connection_id: &[u8]) -> [u8; LEN] {
        ResetSecret::of_private_key(private_key).of_endpoint(endpoint).generate(connection_id).into_inner()
    }

    #[test]
    fn tokens_survive_a_restart() {
        assert_eq!(token(b"key", 1, b"id"), token(b"key", 1, b"id"));
    }

    #[test]
    fn tokens_differ_by_key_endpoint_and_connection() {
        let tokens =
            [token(b"key", 0, b"id"), token(b"other", 0, b"id"), token(b"key", 1, b"id"), token(b"key", 0, b"di")];
        for (index, token) in tokens.iter().enumerate() {
            assert!(!tokens[..index].contains(token));
        }
    }
}
