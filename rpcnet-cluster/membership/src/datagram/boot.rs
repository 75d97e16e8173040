//! The identifier and the encryption key of one run of a node.

use std::fmt;

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};

/// Identifies one run of a node. Drawn at random at each start.
///
/// Counters start at zero in each run, so no two runs may have the same id. After a million starts with one cluster
/// key, the probability of a collision is 3 in 100 million.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct BootId([u8; BOOT_BYTES]);

impl BootId {
    /// Creates an id from random bytes.
    pub fn from_bytes(bytes: [u8; BOOT_BYTES]) -> Self {
        Self(bytes)
    }

    pub(crate) fn as_bytes(&self) -> &[u8; BOOT_BYTES] {
        &self.0
    }
}

impl fmt::Debug for BootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_be_bytes(self.0))
    }
}

/// An encryption key that is derived from a cluster key: for one run of a node, which a [`BootId`] identifies, or for
/// one bulk message.
#[derive(Clone)]
pub struct DerivedKey([u8; KEY_BYTES]);

impl DerivedKey {
    pub(crate) fn new(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    /// Encrypts `buffer[start..]` in place and appends the authentication tag. Each counter may be used only once per
    /// key.
    pub fn seal(&self, counter: u64, aad: &[u8], start: usize, buffer: &mut Vec<u8>) {
        let sealed = self.cipher().seal_in_place_separate_tag(nonce(counter), Aad::from(aad), &mut buffer[start..]);
        // Fails only for messages of many gigabytes.
        debug_assert!(sealed.is_ok(), "the message is short enough");
        if let Ok(tag) = sealed {
            buffer.extend_from_slice(tag.as_ref());
        }
    }

    /// Decrypts in place. Returns `None` if the authentication fails.
    pub fn open<'a>(&self, counter: u64, aad: &[u8], sealed: &'a mut [u8]) -> Option<&'a mut [u8]> {
        self.cipher().open_in_place(nonce(counter), Aad::from(aad), sealed).ok()
    }

    /// Creates the cipher. It is not stored, because it takes 20 times as much memory as the key. Creating it is cheap,
    /// because ChaCha20 has no key schedule.
    fn cipher(&self) -> LessSafeKey {
        match UnboundKey::new(&CHACHA20_POLY1305, &self.0) {
            Ok(key) => LessSafeKey::new(key),
            Err(_) => unreachable!("the key has the right length"),
        }
    }
}

impl fmt::Debug for DerivedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DerivedKey")
    }
}

fn nonce(counter: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[4..].copy_from_slice(&counter.to_be_bytes());
    Nonce::assume_unique_for_key(bytes)
}

pub(crate) const BOOT_BYTES: usize = 8;
pub(crate) const KEY_BYTES: usize = 32;
