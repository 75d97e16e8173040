//! Remembers which datagrams were answered with a challenge, so that a repeated datagram causes no further challenge.

use std::{
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
};

use super::{boot::BootId, ticket::Ticket};

/// A hash table of fixed size without collision handling. A collision costs at most one additional challenge.
///
/// There is no rate limit per sender. Any member can send datagrams with the boot id and the address of another member,
/// and could exhaust that member's limit.
pub(crate) struct ChallengeLimiter {
    answered: Vec<u64>,
    hasher: RandomState,
}

impl ChallengeLimiter {
    pub(crate) fn new() -> Self {
        Self { answered: vec![0; SLOTS], hasher: RandomState::new() }
    }

    /// Returns whether to answer a datagram with a challenge, and records the datagram as answered. Other members
    /// cannot prevent the challenge by sending a forged datagram first, because they do not know the `ticket`.
    pub(crate) fn admit(&mut self, boot: BootId, addr: SocketAddr, counter: u64, ticket: Ticket) -> bool {
        let datagram = self.hasher.hash_one((boot, addr, counter, ticket)) | 1;
        let slot = &mut self.answered[(datagram >> 32) as usize % SLOTS];
        std::mem::replace(slot, datagram) != datagram
    }
}

const SLOTS: usize = 4096;
