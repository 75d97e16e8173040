//! The record that a node publishes about itself.

use std::net::SocketAddr;

use super::{
    node::{GENERATION_MAX, NodeId},
    signing::{Certificate, DIGEST_BYTES, NodeSecrets, PublicKey, SIGNATURE_BYTES, Signature, Signer, sha256},
    tags::Tags,
    wire::{Malformed, Reader, Writer},
};

/// The record that a node publishes about itself, signed by the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The node's name.
    pub id: NodeId,
    /// The address for gossip (UDP).
    pub gossip_address: SocketAddr,
    /// The address for calls (QUIC).
    pub rpc_address: SocketAddr,
    /// Increases with each start of the node: the milliseconds since 1970 at the start, or one more than a generation
    /// that the cluster already knows. Fits into 48 bits.
    pub generation: u64,
    /// Counts the changes of the record within a generation.
    pub version: u32,
    /// Whether the node is shutting down and wants no new work.
    pub draining: bool,
    /// Whether the node is degraded: it works, but its health checks fail.
    pub degraded: bool,
    /// The tags that the program has set.
    pub tags: Tags,
    /// Fields that later protocol versions have added. They are forwarded unchanged.
    pub(crate) unknown: Box<[u8]>,
    /// The public key of the node's process. It is new after each start.
    pub(crate) public_key: PublicKey,
    /// Proves that the process has the node's identity key. `None` if the node has no identity key.
    pub(crate) certificate: Option<Box<Certificate>>,
    pub(crate) signature: Signature,
    /// Set if the details (tags and fields of later versions) did not fit into a datagram. In this case, `version` is
    /// 0.
    pub(crate) omitted: Option<Box<Omitted>>,
}

/// The data that replaces the omitted details of a record. With it, the record's signature can still be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Omitted {
    /// The version of the record that the node has signed.
    pub(crate) version: u32,
    /// The SHA-256 hash of the details.
    pub(crate) digest: [u8; DIGEST_BYTES],
}

/// The identity with which a node starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's name. Use the same one after a restart.
    pub id: NodeId,
    /// The address to which other nodes send gossip.
    pub gossip_address: SocketAddr,
    /// The address to which other nodes send calls.
    pub rpc_address: SocketAddr,
    /// Must increase with each start of the node. Use the milliseconds since 1970. If you store the generation, and the
    /// stored generation is greater, for example because the clock was set back, use the stored generation plus one. If
    /// the cluster already knows a greater generation, the node changes to that generation plus one
    /// ([`super::Event::GenerationChanged`]).
    pub generation: u64,
    /// The initial tags.
    pub tags: Tags,
    /// A secret that is drawn at random at each start, and optionally the node's identity key.
    pub secrets: NodeSecrets,
}

impl Record {
    pub(crate) fn new(identity: Identity, signer: &Signer) -> Self {
        let certificate = identity.secrets.certify(identity.id.to_hash(), signer.public_key());
        let mut record = Self {
            id: identity.id,
            gossip_address: identity.gossip_address,
            rpc_address: identity.rpc_address,
            generation: identity.generation.min(GENERATION_MAX),
            // Version 0 means that details are omitted.
            version: 1,
            draining: false,
            degraded: false,
            tags: identity.tags,
            unknown: Box::default(),
            public_key: signer.public_key(),
            certificate: certificate.map(Box::new),
            signature: Signature([0; SIGNATURE_BYTES]),
            omitted: None,
        };
        record.sign(signer);
        record
    }

    /// Returns a number that identifies the node's process.
    ///
    /// Unlike the [generation](Self::generation), it never changes while the process runs.
    pub fn run_id(&self) -> u64 {
        self.public_key.0.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
    }

    /// Returns whether this record's process may take over the name of the earlier process `former`. If `former` has an
    /// identity key, this record needs the same key. The certificate must be checked separately.
    pub(crate) fn has_identity_of(&self, former: &Self) -> bool {
        former.identity_key().is_none_or(|key| self.identity_key() == Some(key))
    }

    pub(crate) fn identity_key(&self) -> Option<PublicKey> {
        self.certificate.as_ref().map(|certificate| certificate.identity_key)
    }

    /// Signs the record. Necessary after each change.
    pub(crate) fn sign(&mut self, signer: &Signer) {
        self.signature = signer.sign(&self.signed_message());
    }

    /// Returns whether the signature matches [`Self::public_key`].
    pub(crate) fn is_signed(&self) -> bool {
        self.public_key.has_signed(&self.signed_message(), &self.signature)
    }

    /// Returns whether the certificate is valid for [`Self::public_key`], or there is no certificate.
    pub(crate) fn is_certified(&self) -> bool {
        let is_valid = |certificate: &Certificate| certificate.is_valid(self.id.to_hash(), self.public_key);
        self.certificate.as_deref().is_none_or(is_valid)
    }

    fn signed_message(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(256);
        writer.raw(LABEL);
        self.encode_head(&mut writer, 0);
        writer.raw(&self.details_digest());
        writer.finish()
    }

    /// Returns the version that the node has signed, even if the details are omitted.
    pub(crate) fn signed_version(&self) -> u32 {
        self.omitted.as_ref().map_or(self.version, |omitted| omitted.version)
    }

    fn details_digest(&self) -> [u8; DIGEST_BYTES] {
        if let Some(omitted) = &self.omitted {
            return omitted.digest;
        }
        let mut writer = Writer::default();
        self.encode_details(&mut writer);
        sha256(&writer.finish())
    }

    /// Returns the record in a form that fits into a datagram. Large tags are omitted, and the version is 0. The
    /// receiver learns the actual version soon, and fetches the whole record over a reliable connection.
    pub(crate) fn abridged(&self) -> Self {
        if self.omitted.is_some() || self.tags.encoded_len() + self.unknown.len() <= Tags::MAX_GOSSIPED_BYTES {
            return self.clone();
        }
        let omitted = Omitted { version: self.version, digest: self.details_digest() };
        Self {
            version: 0,
            tags: Tags::OMITTED,
            unknown: Box::default(),
            omitted: Some(Box::new(omitted)),
            ..self.clone()
        }
    }

    pub(crate) fn encode(&self, writer: &mut Writer) {
        match &self.omitted {
            Some(omitted) => {
                self.encode_head(writer, OMITTED);
                writer.raw(&self.signature.0);
                writer.raw(&omitted.digest);
            }
            None => {
                self.encode_head(writer, 0);
                writer.raw(&self.signature.0);
                self.encode_details(writer);
            }
        }
    }

    fn encode_head(&self, writer: &mut Writer, flags: u8) {
        writer.u8(self.id.as_str().len() as u8);
        writer.raw(self.id.as_str().as_bytes());
        writer.address(self.gossip_address);
        writer.address(self.rpc_address);
        writer.u48(self.generation);
        writer.varint(self.signed_version().into());
        let own = [(self.draining, DRAINING), (self.degraded, DEGRADED), (self.certificate.is_some(), CERTIFIED)];
        writer.u8(own.iter().fold(flags, |flags, (is_set, flag)| flags | (u8::from(*is_set) * flag)));
        writer.raw(&self.public_key.0);
        if let Some(certificate) = &self.certificate {
            writer.raw(&certificate.identity_key.0);
            writer.raw(&certificate.signature.0);
        }
    }

    fn encode_details(&self, writer: &mut Writer) {
        writer.bytes(self.tags.as_bytes());
        writer.raw(&self.unknown);
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let length = usize::from(reader.u8()?);
        let name = str::from_utf8(reader.take(length)?).map_err(|_| Malformed)?;
        let id = NodeId::new(name).map_err(|_| Malformed)?;
        let gossip_address = reader.address()?;
        let rpc_address = reader.address()?;
        let generation = reader.u48()?;
        let version = reader.varint_u32()?;
        let flags = reader.u8()?;
        let public_key = PublicKey(reader.array()?);
        let certificate = if flags & CERTIFIED == 0 {
            None
        } else {
            let identity_key = PublicKey(reader.array()?);
            Some(Box::new(Certificate { identity_key, signature: Signature(reader.array()?) }))
        };
        let signature = Signature(reader.array()?);
        let mut record = Self {
            id,
            gossip_address,
            rpc_address,
            generation,
            version,
            draining: flags & DRAINING != 0,
            degraded: flags & DEGRADED != 0,
            tags: Tags::default(),
            unknown: Box::default(),
            public_key,
            certificate,
            signature,
            omitted: None,
        };
        if flags & OMITTED != 0 {
            record.version = 0;
            record.tags = Tags::OMITTED;
            record.omitted = Some(Box::new(Omitted { version, digest: reader.array()? }));
        } else {
            record.tags = Tags::decode(reader.bytes()?)?;
            record.unknown = reader.rest().into();
        }
        let is_whole = reader.is_empty() && record.unknown.len() <= UNKNOWN_BYTES_MAX;
        if is_whole { Ok(record) } else { Err(Malformed) }
    }
}

const LABEL: &[u8] = b"rpcnet record";

const DRAINING: u8 = 1;
const DEGRADED: u8 = 2;
const CERTIFIED: u8 = 4;
/// Marks a record whose details are replaced by their hash. This bit is not signed, because any node may omit the
/// details.
const OMITTED: u8 = 0x80;

/// The maximum size of a claim with a record: name, two IPv6 addresses, numbers, key, certificate, signature, tags,
/// fields of later versions, and status.
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) const RECORD_BYTES_MAX: usize =
    1 + 64 + 2 * 19 + 6 + 5 + 1 + 2 * (32 + SIGNATURE_BYTES) + 3 + Tags::MAX_BYTES + UNKNOWN_BYTES_MAX + 96;

/// Maximum total size of the fields that later versions may add. Larger fields require a new protocol version, because
/// this version rejects them.
const UNKNOWN_BYTES_MAX: usize = 256;
