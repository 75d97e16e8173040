//! The hello frame, the first frame that each side sends on the control stream.

use bytes::{Buf, BufMut, BytesMut};

use super::{Compression, FrameKind, ProtocolError, frame};

/// The protocol version that this crate implements.
pub(crate) const VERSION: u16 = 1;

/// The protocol versions and limits of the peer that sends the hello frame.
///
/// ```text
/// "rpcn" | version min u16 | version max u16 | calls max u32 | message bytes max u64
/// | [features u32 | [node u64 | [schemas u16 | schemas × (service u64 | fingerprint u64) | later fields, skipped]]]
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    pub(crate) version_min: u16,
    pub(crate) version_max: u16,
    /// The maximum number of concurrent calls that the sender accepts on this connection. All call ids are lower than
    /// this number.
    pub(crate) max_calls: u32,
    /// The size of the largest message that the sender accepts.
    pub(crate) message_bytes_max: u64,
    /// A bit for each optional feature. Only clients request load reports and schemas, and both sides announce the
    /// other features that they support. Unknown bits are ignored.
    features: u32,
    /// The hash of the server's node id, or 0 if it is not part of a cluster.
    node: u64,
}

/// The version of a service's schema, as a server announces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SchemaVersion {
    /// The hash of the service's name.
    pub(crate) service: u64,
    /// A hash of the schema. Different schemas have different fingerprints, apart from unlikely collisions.
    pub(crate) fingerprint: u64,
}

impl Hello {
    /// Creates a hello frame with the current protocol version.
    pub(crate) const fn new(max_calls: u32, message_bytes_max: u64) -> Self {
        Self { version_min: VERSION, version_max: VERSION, max_calls, message_bytes_max, features: 0, node: 0 }
    }

    /// Requests load frames from the server.
    pub(crate) const fn with_load_reports(self) -> Self {
        Self { features: self.features | LOAD_REPORTS, ..self }
    }

    /// Returns whether the client requests load frames.
    pub(crate) const fn wants_load_reports(&self) -> bool {
        self.features & LOAD_REPORTS != 0
    }

    /// Requests the versions of the server's schemas.
    pub(crate) const fn with_schemas(self) -> Self {
        Self { features: self.features | SCHEMAS, ..self }
    }

    /// Returns whether the client requests the versions of the server's schemas.
    pub(crate) const fn wants_schemas(&self) -> bool {
        self.features & SCHEMAS != 0
    }

    /// Announces whether the sender supports [rows](super::Encoding::Rows).
    pub(crate) const fn with_rows(self, is_supported: bool) -> Self {
        Self { features: self.features | if is_supported { ROWS } else { 0 }, ..self }
    }

    /// Returns whether the sender supports rows.
    pub(crate) const fn supports_rows(&self) -> bool {
        self.features & ROWS != 0
    }

    /// Announces whether the sender takes part in calls in both directions.
    pub(crate) const fn with_duplex(self, is_duplex: bool) -> Self {
        Self { features: self.features | if is_duplex { DUPLEX } else { 0 }, ..self }
    }

    /// Returns whether the sender takes part in calls in both directions.
    pub(crate) const fn is_duplex(&self) -> bool {
        self.features & DUPLEX != 0
    }

    /// Announces that a client borrows slots, or that a server lends some.
    pub(crate) const fn with_slots(self, has_slots: bool) -> Self {
        Self { features: self.features | if has_slots { SLOTS } else { 0 }, ..self }
    }

    /// Returns whether the sender borrows or lends slots.
    pub(crate) const fn has_slots(&self) -> bool {
        self.features & SLOTS != 0
    }

    /// Announces that the server answers lookups of slots.
    pub(crate) const fn with_lookups(self, answers: bool) -> Self {
        Self { features: self.features | if answers { LOOKUPS } else { 0 }, ..self }
    }

    /// Returns whether the server answers lookups of slots.
    pub(crate) const fn answers_lookups(&self) -> bool {
        self.features & LOOKUPS != 0
    }

    /// Announces that the server sends a login frame.
    pub(crate) const fn with_login(self, has_login: bool) -> Self {
        Self { features: self.features | if has_login { LOGIN } else { 0 }, ..self }
    }

    /// Returns whether the server sends a login frame.
    pub(crate) const fn has_login(&self) -> bool {
        self.features & LOGIN != 0
    }

    /// Announces that a client reads outlook frames, or that a server sends them.
    pub(crate) const fn with_outlooks(self, has_outlooks: bool) -> Self {
        Self { features: self.features | if has_outlooks { OUTLOOKS } else { 0 }, ..self }
    }

    /// Returns whether the sender reads or sends outlook frames.
    pub(crate) const fn has_outlooks(&self) -> bool {
        self.features & OUTLOOKS != 0
    }

    /// Announces that the sender obeys credit, which every peer must. A server with `limits_requests` also grants it.
    pub(crate) const fn with_credit(self, limits_requests: bool) -> Self {
        Self { features: self.features | CREDIT | if limits_requests { LIMITED_REQUESTS } else { 0 }, ..self }
    }

    /// Returns whether the sender obeys credit.
    pub(crate) const fn obeys_credit(&self) -> bool {
        self.features & CREDIT != 0
    }

    /// Returns whether requests to this server need credit.
    pub(crate) const fn limits_requests(&self) -> bool {
        self.features & LIMITED_REQUESTS != 0
    }

    /// Announces that a client with calls in flight probes a silent server after their quiet time, and has not asked
    /// for a silence timeout.
    pub(crate) const fn with_probes(self, probes: bool) -> Self {
        Self { features: self.features | if probes { PROBES } else { 0 }, ..self }
    }

    /// Returns whether the client probes a silent server, which shows the server its current address.
    pub(crate) const fn probes(&self) -> bool {
        self.features & PROBES != 0
    }

    /// Announces that a client marks each call that it makes for another caller.
    pub(crate) const fn with_forwarding_marks(self) -> Self {
        Self { features: self.features | FORWARDING_MARKS, ..self }
    }

    /// Returns whether the client's unmarked calls are its own.
    pub(crate) const fn has_forwarding_marks(&self) -> bool {
        self.features & FORWARDING_MARKS != 0
    }

    /// Announces the compression that the sender supports.
    pub(crate) fn with_compression(self, compression: Compression) -> Self {
        Self { features: self.features | feature_of(compression), ..self }
    }

    /// Returns `own`, the receiver's compression, if the sender of this hello frame supports it, too. Otherwise,
    /// returns [`Compression::None`].
    pub(crate) fn common_compression(&self, own: Compression) -> Compression {
        if self.features & feature_of(own) == 0 { Compression::None } else { own }
    }

    /// Sets the hash of the server's node id.
    pub(crate) const fn with_node(self, node: u64) -> Self {
        Self { node, ..self }
    }

    /// Returns the hash of the server's node id, if the server belongs to a cluster.
    pub(crate) const fn node(&self) -> Option<u64> {
        if self.node == 0 { None } else { Some(self.node) }
    }

    /// Returns whether the sender supports a protocol version.
    pub(crate) const fn supports(&self, version: u16) -> bool {
        self.version_min <= version && version <= self.version_max
    }

    pub(crate) fn put(&self, out: &mut BytesMut) {
        self.put_with_schemas(&[], out);
    }

    /// Appends the hello frame of a server with these schemas. Only the first 512 are included.
    pub(crate) fn put_with_schemas(&self, schemas: &[SchemaVersion], out: &mut BytesMut) {
        let schemas = &schemas[..schemas.len().min(SCHEMAS_MAX)];
        let start = frame::begin_frame(out);
        out.put_slice(MAGIC);
        out.put_u16_le(self.version_min);
        out.put_u16_le(self.version_max);
        out.put_u32_le(self.max_calls);
        out.put_u64_le(self.message_bytes_max);
        out.put_u32_le(self.features);
        if self.node != 0 || !schemas.is_empty() {
            out.put_u64_le(self.node);
        }
        if !schemas.is_empty() {
            out.put_u16_le(schemas.len() as u16);
        }
        for SchemaVersion { service, fingerprint } in schemas {
            out.put_u64_le(*service);
            out.put_u64_le(*fingerprint);
        }
        frame::end_frame(out, start, FrameKind::Hello);
    }

    /// Reads the payload of a hello frame. Ignores fields that later versions append.
    pub(crate) fn read(mut payload: &[u8]) -> Result<Self, ProtocolError> {
        if payload.len() < BYTES {
            return Err(ProtocolError::FrameTooShort { kind: FrameKind::Hello.byte() });
        }
        let Some(rest) = payload.strip_prefix(MAGIC) else {
            return Err(ProtocolError::BadMagic);
        };
        payload = rest;
        Ok(Self {
            version_min: payload.get_u16_le(),
            version_max: payload.get_u16_le(),
            max_calls: payload.get_u32_le(),
            message_bytes_max: payload.get_u64_le(),
            features: payload.try_get_u32_le().unwrap_or(0),
            node: payload.try_get_u64_le().unwrap_or(0),
        })
    }
}

/// Reads the versions of the server's schemas from the payload of its hello frame. Empty if it has sent none.
pub(crate) fn read_schemas(payload: &[u8]) -> Vec<SchemaVersion> {
    // The list follows the fields `features` and `node`.
    let mut rest = payload.get(BYTES + 12..).unwrap_or_default();
    let count = rest.try_get_u16_le().unwrap_or(0);
    let mut next =
        || Some(SchemaVersion { service: rest.try_get_u64_le().ok()?, fingerprint: rest.try_get_u64_le().ok()? });
    (0..count).map_while(|_| next()).collect()
}

fn feature_of(compression: Compression) -> u32 {
    match compression {
        Compression::None => 0,
        #[cfg(feature = "compression")]
        Compression::Lz4 => LZ4,
    }
}

const MAGIC: &[u8] = b"rpcn";
/// The size of the required fields.
const BYTES: usize = 20;
const LOAD_REPORTS: u32 = 0x01;
const SCHEMAS: u32 = 0x02;
#[cfg(feature = "compression")]
const LZ4: u32 = 0x04;
const ROWS: u32 = 0x08;
const DUPLEX: u32 = 0x10;
const SLOTS: u32 = 0x20;
const LOGIN: u32 = 0x40;
const OUTLOOKS: u32 = 0x80;
const LOOKUPS: u32 = 0x100;
const CREDIT: u32 = 0x200;
const LIMITED_REQUESTS: u32 = 0x400;
const PROBES: u32 = 0x800;
const FORWARDING_MARKS: u32 = 0x1000;
/// The maximum number of schemas in a hello frame. They take 8 KiB.
const SCHEMAS_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_has_the_documented_encoding() {
        let mut out = BytesMut::new();
        let hello = Hello::new(4096, 4 << 20).with_load_reports();
        hello.put(&mut out);
        let golden = [
            0x81, 24, 0, 0, // a hello of 24 bytes
            b'r', b'p', b'c', b'n', 1, 0, 1, 0, // versions 1 to 1
            0, 16, 0, 0, // 4,096 calls
            0, 0, 64, 0, 0, 0, 0, 0, // messages of 4 MiB
            1, 0, 0, 0, // load frames are requested
        ];
        assert_eq!(&out[..], golden);
        assert_eq!(Hello::read(&out[4..]), Ok(hello));
    }

    #[cfg(feature = "compression")]
    #[test]
    fn compression_needs_the_support_of_both_peers() {
        let mut out = BytesMut::new();
        Hello::new(1, 2).with_compression(Compression::Lz4).put(&mut out);
        assert_eq!(out[4 + BYTES..], [4, 0, 0, 0]);
        let with = Hello::read(&out[4..]).expect("valid");
        let without = Hello::new(1, 2).with_compression(Compression::None);
        assert_eq!(with.common_compression(Compression::Lz4), Compression::Lz4);
        assert_eq!(with.common_compression(Compression::None), Compression::None);
        assert_eq!(without.common_compression(Compression::Lz4), Compression::None);
    }

    #[test]
    fn a_missing_features_field_means_no_features() {
        let mut out = BytesMut::new();
        Hello::new(1, 2).with_load_reports().put(&mut out);
        let hello = Hello::read(&out[4..4 + BYTES]).expect("the rest may be missing");
        assert_eq!(hello, Hello::new(1, 2));
        assert!(!hello.wants_load_reports());
    }

    #[test]
    fn the_node_field_follows_the_features_field() {
        let mut out = BytesMut::new();
        let hello = Hello::new(1, 2).with_node(0x0807_0605_0403_0201);
        hello.put(&mut out);
        assert_eq!(&out[4 + BYTES..], [0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(Hello::read(&out[4..]).map(|hello| hello.node()), Ok(hello.node()));
        // Earlier versions do not send the field `node`.
        assert_eq!(Hello::read(&out[4..4 + BYTES + 4]), Ok(Hello::new(1, 2)));
    }

    #[test]
    fn the_list_of_schemas_follows_the_node_field() {
        let schemas = [SchemaVersion { service: 1, fingerprint: 2 }, SchemaVersion { service: 3, fingerprint: 4 }];
        let mut out = BytesMut::new();
        let hello = Hello::new(1, 2).with_schemas();
        hello.put_with_schemas(&schemas, &mut out);
        let golden = [
            2, 0, 0, 0, // schemas are requested
            0, 0, 0, 0, 0, 0, 0, 0, // no cluster node
            2, 0, // two schemas
            1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, //
            3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0,
        ];
        assert_eq!(&out[4 + BYTES..], golden);
        assert_eq!(Hello::read(&out[4..]), Ok(hello));
        assert_eq!(read_schemas(&out[4..]), schemas);
        assert_eq!(read_schemas(&out[4..out.len() - 1]), schemas[..1], "a truncated list");
        assert_eq!(read_schemas(&out[4..4 + BYTES]), [], "an earlier version");
    }

    #[test]
    fn later_fields_are_ignored() {
        let mut out = BytesMut::new();
        let hello = Hello::new(1, 2).with_node(3);
        hello.put(&mut out);
        out.put_slice(b"later");
        assert_eq!(Hello::read(&out[4..]), Ok(hello));
    }

    #[test]
    fn a_truncated_hello_and_a_wrong_magic_are_refused() {
        assert!(matches!(Hello::read(b"rpcn"), Err(ProtocolError::FrameTooShort { .. })));
        assert_eq!(Hello::read(&[b'x'; 20]), Err(ProtocolError::BadMagic));
    }

    #[test]
    fn a_hello_supports_only_versions_from_min_to_max() {
        let hello = Hello { version_min: 2, version_max: 4, ..Hello::new(1, 1) };
        assert!(!hello.supports(1) && hello.supports(2) && hello.supports(4) && !hello.supports(5));
    }
}
