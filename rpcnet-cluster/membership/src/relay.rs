//! Pings on behalf of other nodes (the indirect probes of SWIM).

use std::{net::SocketAddr, time::Duration};

use super::{
    Membership, NodeIdHash, Time,
    timers::Timer,
    wire::{Message, Packet, Section},
};

/// A ping on behalf of another node.
#[derive(Debug)]
pub(crate) struct Relay {
    requester: SocketAddr,
    /// The random number that the requester has sent, and that the target signs.
    number: u64,
    target: NodeIdHash,
    /// Whether the requester has been told that there is no reply yet.
    nacked: bool,
}

impl Membership {
    pub(super) fn on_request(
        &mut self,
        now: Time,
        requester: SocketAddr,
        number: u64,
        target: NodeIdHash,
        address: SocketAddr,
    ) {
        // The address must be that of the target, because a member could otherwise direct this node's pings at a third
        // party.
        let known = self.roster.get(target).map(|member| member.record.gossip_address);
        if known != Some(address) || self.relays.len() >= RELAYS_MAX {
            return;
        }
        let own = self.local.signer.nonce();
        self.relays.insert(own, Relay { requester, number, target, nacked: false });
        let patience = if self.settings.is_plain() { self.settings.probe_timeout } else { NACK_AFTER };
        self.timers.set(now + patience, Timer::Relay(own));
        self.answer(address, Message::Ping { nonce: own, digest: self.digest() }, &[Section::Prove(number)]);
    }

    /// Forwards the target's reply to the requester. Returns false if this node is not waiting for it.
    pub(super) fn forward_ack(&mut self, nonce: u32, packet: &Packet) -> bool {
        let Some(relay) = self.relays.get(&nonce).filter(|relay| relay.target == packet.sender) else { return false };
        let Some(signature) = packet.signed_number() else { return true };
        let to = relay.requester;
        let number = relay.number;
        self.relays.remove(&nonce);
        self.timers.cancel(Timer::Relay(nonce));
        self.answer(to, Message::Relayed { number, signature }, &[]);
        true
    }

    pub(super) fn on_relay_unanswered(&mut self, now: Time, nonce: u32) {
        let Some(relay) = self.relays.get_mut(&nonce) else { return };
        if std::mem::replace(&mut relay.nacked, true) || self.settings.is_plain() {
            self.relays.remove(&nonce);
            return;
        }
        let to = relay.requester;
        let number = relay.number;
        // A late reply still helps the requester, so keep waiting for a while.
        self.timers.set(now + self.settings.probe_timeout, Timer::Relay(nonce));
        self.answer(to, Message::Nack { number }, &[]);
    }
}

/// The time after which the requester is told that there is no reply yet. This is longer than a round trip across a
/// continent, but short enough to inform the requester before its probe ends.
const NACK_AFTER: Duration = Duration::from_millis(100);

/// Maximum number of pending pings on behalf of others.
const RELAYS_MAX: usize = 256;
