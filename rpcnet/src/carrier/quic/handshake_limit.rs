//! Limits the handshakes in progress.
//!
//! Anyone can start a handshake from a forged address, and each one takes a slot until it completes or times out. So
//! once half of the slots are in use, clients must first prove their address with a Retry token (RFC 9000, section
//! 8.1.2). This costs them a round trip, and keeps forged addresses out of the other half.
//!
//! A client that has proved its address can use at most as many slots as remain free. So a single address cannot take
//! all of them.

use std::{
    collections::VecDeque,
    convert::Infallible,
    net::SocketAddr,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use s2n_quic::provider::{
    address_token::{self, Context, Format},
    endpoint_limits::{ConnectionAttempt, Limiter, Outcome},
};
use s2n_quic_core::connection::{InitialId, LocalId};

use super::{events::Record, workarounds::reserved_addresses};
use crate::{call::PeerKey, limits::Accounts};

/// The admission control of an endpoint. Clones share their state.
#[derive(Clone)]
pub(crate) struct HandshakeAdmission {
    /// The slots of all endpoints of the server.
    slots: Arc<Mutex<Slots>>,
    /// The peer that has just sent a valid token to this endpoint, until its handshake starts.
    validated: Arc<Mutex<Option<PeerKey>>>,
    pub(super) accounts: Arc<Accounts>,
}

/// The handshakes in progress, each of which holds a slot.
///
/// A slot is dropped when the handshake has completed, or when QUIC has forgotten the connection. A client can delay
/// the latter for minutes after a failure.
#[derive(Debug, Default)]
struct Slots {
    handshakes_max: usize,
    /// The slot of each handshake without a token is a clone of this.
    unvalidated: Arc<()>,
    /// The slot and the peer of each handshake with a token.
    validated: Vec<(Weak<()>, PeerKey)>,
    /// The receivers of the latest Retry packets.
    retried: VecDeque<SocketAddr>,
}

/// The number of Retry packets whose receivers are remembered.
const RETRIED_MAX: usize = 1024;

impl HandshakeAdmission {
    pub(crate) fn new(handshakes_max: usize, accounts: Arc<Accounts>) -> Self {
        let slots = Slots { handshakes_max, ..Slots::default() };
        Self { slots: Arc::new(Mutex::new(slots)), validated: Arc::default(), accounts }
    }

    /// Returns the admission control of an endpoint that shares these slots.
    pub(super) fn for_another_endpoint(&self) -> Self {
        Self { validated: Arc::default(), ..self.clone() }
    }

    /// Returns the slot of the handshake that starts now.
    ///
    /// The slot is not reserved when the packet is admitted, because an invalid packet starts no handshake.
    pub(super) fn start_handshake(&self) -> Arc<()> {
        let validated = self.validated.lock().take();
        self.slots.lock().take(validated)
    }

    /// Frees the slot of a connection whose handshake has completed.
    pub(super) fn handshake_done(connection: &mut s2n_quic::Connection) {
        // If the connection is closed, QUIC drops the slot with it.
        let _ = connection.query_event_context_mut(|record: &mut Record| record.slot = None);
    }
}

impl Slots {
    /// Returns the number of handshakes in progress.
    fn count(&mut self) -> usize {
        self.validated.retain(|(slot, _)| slot.strong_count() > 0);
        self.validated.len() + Arc::strong_count(&self.unvalidated) - 1
    }

    /// Decides how to respond to a client without a token, given the current number of handshakes.
    ///
    /// A client that was sent a Retry gets another one, even if slots have become free. Otherwise, an Initial packet
    /// that was on its way would start a handshake beside the one with the token.
    fn decide(&mut self, client: SocketAddr, handshakes: usize) -> Outcome {
        if handshakes >= self.handshakes_max {
            Outcome::close()
        } else if handshakes > self.handshakes_max / 2 {
            // Each packet of a hello is an attempt.
            if self.retried.front() != Some(&client) {
                self.retried.truncate(RETRIED_MAX - 1);
                self.retried.push_front(client);
            }
            Outcome::retry()
        } else if self.retried.contains(&client) {
            Outcome::retry()
        } else {
            Outcome::allow()
        }
    }

    /// Takes a slot. `validated` is the peer, if it has sent a token.
    fn take(&mut self, validated: Option<PeerKey>) -> Arc<()> {
        let Some(peer) = validated else { return Arc::clone(&self.unvalidated) };
        let slot = Arc::new(());
        self.validated.push((Arc::downgrade(&slot), peer));
        slot
    }

    /// Returns whether a peer may use another slot. It may if it uses fewer slots than are free.
    fn has_share(&mut self, peer: PeerKey) -> bool {
        let handshakes = self.count();
        let own = self.validated.iter().filter(|(_, validated)| *validated == peer).count();
        own < self.handshakes_max.saturating_sub(handshakes)
    }
}

impl Limiter for HandshakeAdmission {
    fn on_connection_attempt(&mut self, attempt: &ConnectionAttempt<'_>) -> Outcome {
        let client = reserved_addresses::reveal(attempt.remote_address.clone().into());
        // s2n-quic cannot stop accepting connections, but it lets the application refuse each of them.
        if !self.accounts.admits_connection(client.into(), client) {
            return Outcome::close();
        }
        *self.validated.lock() = None;
        let mut slots = self.slots.lock();
        let handshakes = slots.count();
        slots.decide(client, handshakes)
    }
}

impl address_token::Provider for HandshakeAdmission {
    type Format = Tokens;
    type Error = Infallible;

    fn start(self) -> Result<Tokens, Infallible> {
        Ok(Tokens { format: address_token::Default::default().start()?, admission: self })
    }
}

/// Creates and validates Retry tokens in s2n-quic's format. Each one is valid for two seconds, and can be used once by
/// one client. Tokens are accepted only while slots are free.
pub(crate) struct Tokens {
    format: <address_token::Default as address_token::Provider>::Format,
    admission: HandshakeAdmission,
}

impl Format for Tokens {
    const TOKEN_LEN: usize = <address_token::Default as address_token::Provider>::Format::TOKEN_LEN;

    fn generate_new_token(&mut self, context: &mut Context<'_>, id: &LocalId, token: &mut [u8]) -> Option<()> {
        self.format.generate_new_token(context, id, token)
    }

    fn generate_retry_token(&mut self, context: &mut Context<'_>, id: &InitialId, token: &mut [u8]) -> Option<()> {
        self.format.generate_retry_token(context, id, token)
    }

    fn validate_token(&mut self, context: &mut Context<'_>, token: &[u8]) -> Option<InitialId> {
        // This is checked before the token is validated, because validation uses it up. The client will send the token
        // again, and a slot may be free by then.
        let client = reserved_addresses::reveal(context.remote_address.clone().into());
        let peer = client.into();
        let has_share = self.admission.slots.lock().has_share(peer);
        if !has_share || !self.admission.accounts.admits_connection(peer, client) {
            return None;
        }
        let id = self.format.validate_token(context, token)?;
        *self.admission.validated.lock() = Some(peer);
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots() -> Slots {
        Slots { handshakes_max: 4, ..Slots::default() }
    }

    fn host(number: u8) -> PeerKey {
        PeerKey::Local(number.into())
    }

    fn client(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn client_that_got_a_retry_starts_no_handshake_without_its_token() {
        let mut slots = slots();
        assert_eq!(slots.decide(client(1), 3), Outcome::retry());
        assert_eq!(slots.decide(client(1), 0), Outcome::retry());
        assert_eq!(slots.decide(client(2), 0), Outcome::allow());
        for port in 0..=u16::MAX {
            assert_eq!(slots.decide(client(port), 3), Outcome::retry());
        }
        assert_eq!(slots.retried.len(), RETRIED_MAX);
    }

    #[test]
    fn hello_of_two_packets_is_remembered_once() {
        let mut slots = slots();
        for _ in 0..2 {
            assert_eq!(slots.decide(client(1), 3), Outcome::retry());
        }
        assert_eq!(slots.retried, [client(1)]);
    }

    #[test]
    fn one_address_gets_only_half_of_the_free_slots() {
        let mut slots = Slots { handshakes_max: 100, ..slots() };
        let mut connections: Vec<_> = (0..50).map(|_| slots.take(None)).collect();
        while slots.has_share(host(1)) {
            connections.push(slots.take(Some(host(1))));
        }
        assert_eq!(slots.count(), 75);
        assert!(slots.has_share(host(2)));
        connections.pop();
        assert!(slots.has_share(host(1)), "one of its handshakes has ended");
    }

    #[test]
    fn requires_retry_when_half_of_the_slots_are_in_use() {
        let decisions = (0..6).map(|handshakes| slots().decide(client(1), handshakes)).collect::<Vec<_>>();
        assert_eq!(
            decisions,
            [
                Outcome::allow(),
                Outcome::allow(),
                Outcome::allow(),
                Outcome::retry(),
                Outcome::close(),
                Outcome::close()
            ]
        );
    }

    #[test]
    fn server_with_one_handshake_slot_sends_no_retry() {
        let mut slots = Slots { handshakes_max: 1, ..slots() };
        assert_eq!(slots.decide(client(1), 0), Outcome::allow());
        assert_eq!(slots.decide(client(1), 1), Outcome::close());
    }

    #[test]
    fn validated_clients_get_the_remaining_slots() {
        let mut slots = slots();
        assert_eq!(slots.decide(client(1), 3), Outcome::retry());
        let unvalidated = [(); 3].map(|()| slots.take(None));
        assert!(slots.has_share(host(1)));
        let _validated = slots.take(Some(host(1)));
        assert!(!slots.has_share(host(2)));
        drop(unvalidated);
        assert_eq!(slots.count(), 1);
    }
}
