//! Stateless resets, by which a client learns that the server has lost its connection (RFC 9000, section 10.3).
//!
//! After a crash and restart, a server does not know its earlier connections. It responds to their packets with a token
//! that only the holder of the key can create. The client then closes the connection at once instead of waiting for a
//! timeout.

use std::convert::Infallible;

use s2n_quic::provider::stateless_reset_token::{Generator, Provider};
use s2n_quic_core::stateless_reset::token::{LEN, Token};

use crate::certificates::ResetSecret;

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
        token.copy_from_slice(&self.sign(connection_id).as_ref()[..LEN]);
        token.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(private_key: &[u8], connection_id: &[u8]) -> [u8; LEN] {
        ResetSecret::of_private_key(private_key).generate(connection_id).into_inner()
    }

    #[test]
    fn tokens_survive_a_restart() {
        assert_eq!(token(b"key", b"id"), token(b"key", b"id"));
    }

    #[cfg(target_pointer_width = "64")]
    #[test]
    fn tokens_equal_those_of_earlier_releases() {
        assert_eq!(u128::from_be_bytes(token(b"key", b"id")), 0x1f14_20f3_113c_0d32_7704_fe0c_7038_cd1d);
    }

    #[test]
    fn tokens_differ_by_key_and_connection() {
        let tokens = [token(b"key", b"id"), token(b"other", b"id"), token(b"key", b"di")];
        for (index, token) in tokens.iter().enumerate() {
            assert!(!tokens[..index].contains(token));
        }
    }
}
