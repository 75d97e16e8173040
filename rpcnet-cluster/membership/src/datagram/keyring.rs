//! Cluster keys and their rotation.

use std::{fmt, str::FromStr};

use aws_lc_rs::{
    hkdf::{HKDF_SHA256, KeyType, Prk, Salt},
    rand::{SecureRandom, SystemRandom},
};

use super::boot::{BootId, DerivedKey, KEY_BYTES};

/// The secret of a cluster: 32 random bytes, shared by all nodes.
///
/// Written as 64 hexadecimal digits, which `openssl rand -hex 32` prints. Do not use a password: it could be guessed
/// from one captured datagram.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterKey([u8; KEY_BYTES]);

/// Identifies a key on the wire and in logs: two bytes derived from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(u16);

/// The cluster keys that a node accepts, one of which encrypts outgoing messages.
///
/// To rotate keys, execute each step on every node before the next one: [`install`](Self::install) the new key,
/// [`use_key`](Self::use_key) it, and [`remove`](Self::remove) the old one. All nodes can always decrypt each other's
/// datagrams.
#[derive(Clone)]
pub struct Keyring {
    /// Never empty. The first key encrypts outgoing messages.
    keys: Vec<Ring>,
}

/// The reason why a keyring was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The keyring is full.
    #[error("the keyring already has {KEYS_MAX} keys: remove unused ones")]
    Full,
    /// Another key has the same id.
    #[error("another key has the same id {0:?}: generate a new key")]
    SameId(KeyId),
    /// The key is not installed.
    #[error("no key with the id {0:?} is installed")]
    Unknown(KeyId),
    /// The key is in use.
    #[error("key {0:?} is in use: switch to another key first")]
    InUse(KeyId),
    /// The node was started without a key.
    #[error("the node has no cluster key: configure one and restart the node")]
    NoKeyring,
}

/// A key with the values derived from it.
#[derive(Clone)]
struct Ring {
    id: KeyId,
    key: ClusterKey,
    prk: Prk,
}

impl ClusterKey {
    /// Creates a key from 32 cryptographically random bytes.
    pub fn from_bytes(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    /// Generates a key.
    ///
    /// # Errors
    ///
    /// Fails if the system provides no random bytes.
    pub fn generate() -> Result<Self, std::io::Error> {
        let mut bytes = [0; KEY_BYTES];
        SystemRandom::new()
            .fill(&mut bytes)
            .map_err(|_| std::io::Error::other("cannot read random bytes from the system"))?;
        Ok(Self(bytes))
    }

    /// Returns the id of the key.
    pub fn id(&self) -> KeyId {
        let mut id = [0; 2];
        expand(&self.prk(), &[LABEL_ID], &mut id);
        KeyId(u16::from_be_bytes(id))
    }

    /// Returns the key as 64 hexadecimal digits, which [`FromStr`] parses.
    pub fn to_hex(&self) -> String {
        self.0.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn prk(&self) -> Prk {
        Salt::new(HKDF_SHA256, LABEL_SALT).extract(&self.0)
    }
}

impl FromStr for ClusterKey {
    type Err = ParseKeyError;

    fn from_str(text: &str) -> Result<Self, ParseKeyError> {
        let text = text.trim_start_matches('\u{feff}').trim();
        let digits: Option<Vec<u8>> = text.chars().map(|c| c.to_digit(16).map(|digit| digit as u8)).collect();
        match digits {
            Some(digits) if digits.len() == 2 * KEY_BYTES => {
                let mut bytes = [0; KEY_BYTES];
                for (byte, [high, low]) in bytes.iter_mut().zip(digits.as_chunks().0) {
                    *byte = high << 4 | low;
                }
                Ok(Self(bytes))
            }
            _ => Err(ParseKeyError { characters: text.chars().count() }),
        }
    }
}

/// The reason why text could not be parsed as a [`ClusterKey`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid cluster key: expected 64 hexadecimal digits, found {characters} characters; `openssl rand -hex 32` generates one"
)]
#[non_exhaustive]
pub struct ParseKeyError {
    /// The number of characters in the text. The text itself is not included, because it may be secret.
    pub characters: usize,
}

impl Keyring {
    /// Creates a keyring with one key, which encrypts outgoing messages.
    pub fn new(key: ClusterKey) -> Self {
        Self { keys: vec![Ring::new(key)] }
    }

    /// Installs `key`, so that datagrams encrypted with it are accepted. Does nothing if the key is already installed.
    ///
    /// # Errors
    ///
    /// Returns [`KeyringError::Full`] if the keyring is full, or [`KeyringError::SameId`] if another key has the same
    /// id.
    pub fn install(&mut self, key: ClusterKey) -> Result<KeyId, KeyringError> {
        let new = Ring::new(key);
        let id = new.id;
        match self.keys.iter().find(|ring| ring.id == id) {
            Some(ring) if ring.key == new.key => return Ok(id),
            Some(_) => return Err(KeyringError::SameId(id)),
            None if self.keys.len() >= KEYS_MAX => return Err(KeyringError::Full),
            None => self.keys.push(new),
        }
        Ok(id)
    }

    /// Selects the key that encrypts outgoing messages. Install it on all nodes first.
    ///
    /// # Errors
    ///
    /// Returns [`KeyringError::Unknown`] if the key is not installed.
    pub fn use_key(&mut self, id: KeyId) -> Result<(), KeyringError> {
        let index = self.position(id)?;
        self.keys.swap(0, index);
        Ok(())
    }

    /// Removes a key, so that datagrams encrypted with it are rejected. Switch all nodes to another key first.
    ///
    /// # Errors
    ///
    /// Returns [`KeyringError::Unknown`] if the key is not installed, or [`KeyringError::InUse`] if it encrypts
    /// outgoing messages.
    pub fn remove(&mut self, id: KeyId) -> Result<(), KeyringError> {
        match self.position(id)? {
            0 => Err(KeyringError::InUse(id)),
            index => {
                self.keys.remove(index);
                Ok(())
            }
        }
    }

    /// Returns the id of the key that encrypts outgoing messages.
    pub fn in_use(&self) -> KeyId {
        self.keys[0].id
    }

    /// Returns the ids of all installed keys. The key in use comes first.
    pub fn ids(&self) -> Vec<KeyId> {
        self.keys.iter().map(|ring| ring.id).collect()
    }

    pub(crate) fn holds(&self, id: KeyId) -> bool {
        self.position(id).is_ok()
    }

    /// Returns the key for the datagrams of the process with the id `boot`, or `None` if the cluster key `id` is not
    /// installed.
    pub(crate) fn boot_key(&self, id: KeyId, boot: BootId) -> Option<DerivedKey> {
        self.derive(id, &[LABEL_BOOT, boot.as_bytes()])
    }

    /// Returns the key for one bulk message, which `salt` identifies, or `None` if the cluster key is not installed.
    pub fn bulk_message_key(&self, id: KeyId, salt: &[u8]) -> Option<DerivedKey> {
        self.derive(id, &[LABEL_BULK, salt])
    }

    fn derive(&self, id: KeyId, info: &[&[u8]]) -> Option<DerivedKey> {
        let ring = self.keys.iter().find(|ring| ring.id == id)?;
        let mut key = [0; KEY_BYTES];
        expand(&ring.prk, info, &mut key);
        Some(DerivedKey::new(key))
    }

    fn position(&self, id: KeyId) -> Result<usize, KeyringError> {
        self.keys.iter().position(|ring| ring.id == id).ok_or(KeyringError::Unknown(id))
    }
}

impl KeyId {
    /// Creates an id from its encoded form.
    pub fn from_bits(bits: u16) -> Self {
        Self(bits)
    }

    /// Returns the encoded form.
    pub fn to_bits(self) -> u16 {
        self.0
    }
}

impl Ring {
    fn new(key: ClusterKey) -> Self {
        Self { id: key.id(), prk: key.prk(), key }
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterKey").field(&self.id()).finish()
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04x}", self.0)
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Keyring").field(&self.ids()).finish()
    }
}

/// Fills `out` with HKDF output.
fn expand(prk: &Prk, info: &[&[u8]], out: &mut [u8]) {
    struct Length(usize);
    impl KeyType for Length {
        fn len(&self) -> usize {
            self.0
        }
    }
    let filled = prk.expand(info, Length(out.len())).and_then(|okm| okm.fill(out));
    debug_assert!(filled.is_ok(), "HKDF provides up to 255 blocks");
}

/// The maximum number of keys. A rotation needs two, and the others allow for cancelled rotations.
const KEYS_MAX: usize = 8;
const LABEL_SALT: &[u8] = b"rpcnet cluster v1";
const LABEL_ID: &[u8] = b"key id";
const LABEL_BOOT: &[u8] = b"gossip boot";
const LABEL_BULK: &[u8] = b"bulk message";

#[cfg(test)]
mod tests {
    use super::*;

    fn key(seed: u8) -> ClusterKey {
        ClusterKey::from_bytes([seed; KEY_BYTES])
    }

    #[test]
    fn keys_round_trip_through_text_and_are_hidden_in_debug_output() {
        let key = key(0xab);
        assert_eq!(key.to_hex().parse(), Ok(key.clone()));
        assert!(!format!("{key:?}").contains("abab"), "{key:?}");
        let error = "password".parse::<ClusterKey>().expect_err("no key");
        assert!(error.to_string().contains("64 hexadecimal digits, found 8 characters"), "{error}");
    }

    #[test]
    fn rotation_installs_the_new_key_uses_it_and_removes_the_old_one() {
        let mut ring = Keyring::new(key(1));
        let old = key(1).id();
        let new = ring.install(key(2)).expect("there is room");
        assert_eq!(ring.in_use(), old);
        ring.use_key(new).expect("it is installed");
        assert_eq!(ring.in_use(), new);
        assert_eq!(ring.remove(new), Err(KeyringError::InUse(new)));
        ring.remove(old).expect("it is not in use");
        assert_eq!(ring.ids(), [new]);
        assert_eq!(ring.use_key(old), Err(KeyringError::Unknown(old)));
    }

    #[test]
    fn the_number_of_keys_is_limited() {
        let mut ring = Keyring::new(key(0));
        for seed in 1..KEYS_MAX as u8 {
            ring.install(key(seed)).expect("there is room");
        }
        assert_eq!(ring.install(key(99)), Err(KeyringError::Full));
        ring.install(key(3)).expect("it is in the ring already");
    }
}
