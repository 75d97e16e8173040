//! Signatures, so that no member can impersonate another one.

use std::fmt;

use aws_lc_rs::{
    digest::{SHA256, digest},
    hmac,
    signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey},
};

use super::{node::NodeIdHash, wire::Writer};

/// The secrets of a node: 32 random bytes, drawn at each start, and optionally the node's identity key.
///
/// The process derives its key pair from the random bytes. The secrets never leave the process.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeSecrets {
    run: [u8; 32],
    identity: Option<[u8; 32]>,
}

impl NodeSecrets {
    /// Creates the secrets of a node without an identity key. `run_secret` consists of 32 cryptographically random
    /// bytes, which must be new at each start.
    pub const fn new(run_secret: [u8; 32]) -> Self {
        Self { run: run_secret, identity: None }
    }

    /// Adds the node's identity key: 32 cryptographically random bytes that stay the same after a restart.
    ///
    /// While other members remember the node with this key, they reject nodes of the same name that do not have the
    /// key.
    #[must_use]
    pub const fn with_identity_key(mut self, identity_key: [u8; 32]) -> Self {
        self.identity = Some(identity_key);
        self
    }

    /// Certifies `run`, the public key of this process, with the identity key, if there is one.
    pub(crate) fn certify(&self, node: NodeIdHash, run: PublicKey) -> Option<Certificate> {
        let pair = key_pair(self.identity.as_ref()?);
        let signature = sign(&pair, &certificate_message(node, run));
        Some(Certificate { identity_key: public_key(&pair), signature })
    }
}

/// Proves that a process has the node's identity key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Certificate {
    /// The public part of the identity key.
    pub(crate) identity_key: PublicKey,
    /// The signature of the process's public key, made with the identity key.
    pub(crate) signature: Signature,
}

impl Certificate {
    /// Returns whether the certificate is valid for the process of `node` with the public key `run`.
    pub(crate) fn is_valid(&self, node: NodeIdHash, run: PublicKey) -> bool {
        self.identity_key.has_signed(&certificate_message(node, run), &self.signature)
    }
}

impl fmt::Debug for NodeSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeSecrets")
    }
}

/// An Ed25519 public key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PublicKey(pub(crate) [u8; 32]);

/// An Ed25519 signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub(crate) [u8; SIGNATURE_BYTES]);

impl PublicKey {
    /// Returns whether `message` was signed with the private key that belongs to this public key.
    pub(crate) fn has_signed(&self, message: &[u8], signature: &Signature) -> bool {
        let check = || UnparsedPublicKey::new(&ED25519, self.0).verify(message, &signature.0).is_ok();
        #[cfg(feature = "simulation")]
        return checked::once((self.0, message, signature.0), check);
        #[cfg(not(feature = "simulation"))]
        check()
    }
}

/// A cache of verified signatures. Without it, a simulation of a thousand nodes would spend most of its time checking
/// the same signatures again for each node.
#[cfg(feature = "simulation")]
mod checked {
    use std::{cell::RefCell, collections::HashMap, hash::BuildHasher};

    thread_local! {
        static RESULTS: RefCell<HashMap<u64, bool>> = RefCell::default();
    }

    pub(super) fn once(signed: ([u8; 32], &[u8], [u8; 64]), check: impl FnOnce() -> bool) -> bool {
        RESULTS.with_borrow_mut(|results| {
            if results.len() >= RESULTS_MAX {
                results.clear();
            }
            let key = results.hasher().hash_one(signed);
            *results.entry(key).or_insert_with(check)
        })
    }

    const RESULTS_MAX: usize = 1 << 18;
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "PublicKey({a:02x}{b:02x}{c:02x}{d:02x}..)")
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signature")
    }
}

/// Signs messages with the key pair of this process, and generates unpredictable numbers.
#[derive(Debug)]
pub(crate) struct Signer {
    pair: Ed25519KeyPair,
    numbers: hmac::Key,
    drawn: u64,
}

impl Signer {
    pub(crate) fn new(secrets: &NodeSecrets) -> Self {
        let numbers = hmac::Key::new(hmac::HMAC_SHA256, &secrets.run);
        Self { pair: key_pair(&secrets.run), numbers, drawn: 0 }
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        public_key(&self.pair)
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Signature {
        sign(&self.pair, message)
    }

    /// Returns a number that other nodes cannot predict. [`super::random::Random`] is predictable.
    pub(crate) fn number(&mut self) -> u64 {
        self.drawn += 1;
        let tag = hmac::sign(&self.numbers, &self.drawn.to_be_bytes());
        tag.as_ref().iter().take(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
    }

    /// Returns the nonce for a ping, which is never zero.
    pub(crate) fn nonce(&mut self) -> u32 {
        self.number() as u32 | 1
    }
}

fn key_pair(seed: &[u8; 32]) -> Ed25519KeyPair {
    match Ed25519KeyPair::from_seed_unchecked(seed) {
        Ok(pair) => pair,
        Err(_) => unreachable!("any 32 bytes are a valid seed"),
    }
}

fn public_key(pair: &Ed25519KeyPair) -> PublicKey {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(pair.public_key().as_ref());
    PublicKey(bytes)
}

fn sign(pair: &Ed25519KeyPair, message: &[u8]) -> Signature {
    let mut bytes = [0; SIGNATURE_BYTES];
    bytes.copy_from_slice(pair.sign(message).as_ref());
    Signature(bytes)
}

/// Returns the message that a node signs with its identity key to certify `run`, the public key of its process.
fn certificate_message(node: NodeIdHash, run: PublicKey) -> Vec<u8> {
    let mut writer = Writer::with_capacity(LABEL_CERTIFICATE.len() + 40);
    writer.raw(LABEL_CERTIFICATE);
    writer.u64(node.0);
    writer.raw(&run.0);
    writer.finish()
}

/// Returns the message that a node signs to refute a suspicion or to leave.
pub(crate) fn status_message(node: NodeIdHash, generation: u64, incarnation: u32, has_left: bool) -> Vec<u8> {
    let mut writer = Writer::with_capacity(LABEL_STATUS.len() + 19);
    writer.raw(LABEL_STATUS);
    writer.u64(node.0);
    writer.u48(generation);
    writer.u32(incarnation);
    writer.u8(u8::from(has_left));
    writer.finish()
}

/// Returns the message that a node signs when it answers an indirect probe. With the signature, the helper proves to
/// the probing node that the probed node has answered.
pub(crate) fn answer_message(number: u64) -> [u8; LABEL_ANSWER.len() + 8] {
    let mut message = [0; LABEL_ANSWER.len() + 8];
    let (label, rest) = message.split_at_mut(LABEL_ANSWER.len());
    label.copy_from_slice(LABEL_ANSWER);
    rest.copy_from_slice(&number.to_be_bytes());
    message
}

pub(crate) fn sha256(bytes: &[u8]) -> [u8; DIGEST_BYTES] {
    let mut hash = [0; DIGEST_BYTES];
    hash.copy_from_slice(digest(&SHA256, bytes).as_ref());
    hash
}

pub(crate) const SIGNATURE_BYTES: usize = 64;
pub(crate) const DIGEST_BYTES: usize = 32;
const LABEL_CERTIFICATE: &[u8] = b"rpcnet identity";
const LABEL_STATUS: &[u8] = b"rpcnet standing";
const LABEL_ANSWER: &[u8] = b"rpcnet answer";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_are_valid_only_for_their_message_and_key() {
        let signer = Signer::new(&NodeSecrets::new([1; 32]));
        let other = Signer::new(&NodeSecrets::new([2; 32]));
        let signature = signer.sign(b"alive");
        assert!(signer.public_key().has_signed(b"alive", &signature));
        assert!(!signer.public_key().has_signed(b"left", &signature));
        assert!(!other.public_key().has_signed(b"alive", &signature));
    }

    #[test]
    fn secrets_are_hidden_in_debug_output() {
        let secrets = NodeSecrets::new([0xab; 32]).with_identity_key([0xab; 32]);
        let shown = format!("{secrets:?} {:?}", Signer::new(&secrets));
        assert!(!shown.contains("ab, ab") && !shown.contains("171, 171") && !shown.contains("abab"), "{shown}");
    }
}
