use proptest::{collection::vec, option, prelude::*};

use super::{
    super::{
        super::{
            node::{GENERATION_MAX, INCARNATION_MAX, MemberState, NodeId},
            record::{Identity, Record},
            signing::{Certificate, NodeSecrets, PublicKey, Signature, Signer},
            tags::Tags,
        },
        Accusers,
    },
    *,
};

fn record() -> impl Strategy<Value = Record> {
    let addresses = (any::<(std::net::IpAddr, u16)>(), any::<(std::net::IpAddr, u16)>());
    let numbers = (0..=GENERATION_MAX, any::<u32>(), any::<(bool, bool)>());
    let details = (vec(("[a-z]{1,8}", ".{0,16}"), 0..5), vec(any::<u8>(), 0..50));
    ("[a-z0-9-]{1,64}", addresses, numbers, details, any::<([u8; 32], u8, bool)>()).prop_map(
        |(
            name,
            (gossip, rpc),
            (generation, version, (draining, degraded)),
            (tags, unknown),
            (key, byte, has_identity),
        )| Record {
            id: NodeId::new(&name).expect("short enough"),
            gossip_address: gossip.into(),
            rpc_address: rpc.into(),
            generation,
            version,
            draining,
            degraded,
            tags: tags.iter().fold(Tags::default(), |tags, (name, value)| tags.with(name, value).expect("few")),
            unknown: unknown.into(),
            public_key: PublicKey(key),
            certificate: has_identity.then(|| {
                let identity_key = PublicKey([byte; 32]);
                let signature = Signature([byte; 64]);
                Box::new(Certificate { identity_key, signature })
            }),
            signature: Signature([byte; 64]),
            omitted: None,
        },
    )
}

fn claim() -> impl Strategy<Value = Claim> {
    let status = (0..=GENERATION_MAX, 0..=INCARNATION_MAX, 0..4u8);
    let signed = (option::of(any::<u8>()), option::of(record()));
    (any::<u64>(), status, any::<u32>(), 0..u16::MAX, vec(any::<u32>(), 0..4), signed).prop_map(
        |(key, (generation, incarnation, state), version, phi, accused_by, (proof, record))| {
            let state = MemberState::from_byte(state).expect("one of four");
            let mut accusers = Accusers::default();
            let mut tenths = 0.0;
            if state == MemberState::Suspect {
                accused_by.iter().for_each(|accuser| _ = accusers.add(*accuser));
                tenths = f32::from(phi) / 10.0;
            }
            let mut claim = Claim::bare(NodeIdHash(key), Status { generation, incarnation, state }, version);
            if let Some(record) = &record {
                claim.key = record.id.to_hash();
                claim.status.generation = record.generation;
                claim.version = record.version;
            }
            let proof = proof.map(|byte| Signature([byte; 64]));
            Claim { phi: tenths, accusers, proof, record, ..claim }
        },
    )
}

fn message() -> impl Strategy<Value = Message> {
    prop_oneof![
        any::<(u32, u64)>().prop_map(|(nonce, digest)| Message::Ping { nonce, digest }),
        any::<(u32, u64)>().prop_map(|(nonce, digest)| Message::Ack { nonce, digest }),
        any::<(u64, u64, std::net::IpAddr, u16)>().prop_map(|(number, target, ip, port)| Message::Request {
            number,
            target: NodeIdHash(target),
            address: (ip, port).into(),
        }),
        any::<u64>().prop_map(|number| Message::Nack { number }),
        any::<(u64, u8)>().prop_map(|(number, byte)| Message::Relayed { number, signature: Signature([byte; 64]) }),
        Just(Message::Gossip),
        Just(Message::Join),
        Just(Message::Welcome),
    ]
}

fn section() -> impl Strategy<Value = Section> {
    prop_oneof![
        4 => claim().prop_map(Section::Claim),
        1 => any::<u64>().prop_map(Section::Introduce),
        1 => any::<u64>().prop_map(Section::Repeat),
        1 => any::<u64>().prop_map(Section::Prove),
        1 => any::<u8>().prop_map(|byte| Section::Proof(Signature([byte; 64]))),
        1 => any::<(std::net::IpAddr, u16)>().prop_map(|(ip, port)| Section::Observed((ip, port).into())),
    ]
}

fn encode(packet: &Packet) -> Vec<u8> {
    let mut writer = PacketWriter::new(packet.sender, packet.generation, packet.message, usize::MAX);
    packet.sections.iter().for_each(|section| assert!(writer.add(section)));
    writer.finish()
}

proptest! {
    #[test]
    fn packets_round_trip(sender: u64, generation in 0..=GENERATION_MAX, message in message(),
                                sections in vec(section(), 0..6)) {
        let packet = Packet { sender: NodeIdHash(sender), generation, message, sections };
        prop_assert_eq!(Packet::decode(&encode(&packet)), Ok(packet));
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(bytes in vec(any::<u8>(), 0..1200)) {
        let _ = Packet::decode(&bytes);
    }

    #[test]
    fn decoding_damaged_packets_never_panics(sections in vec(section(), 1..4), at: prop::sample::Index, byte: u8) {
        let packet = Packet { sender: NodeIdHash(1), generation: 2, message: Message::Gossip, sections };
        let mut bytes = encode(&packet);
        let at = at.index(bytes.len());
        bytes[at] = byte;
        let _ = Packet::decode(&bytes);
        let _ = Packet::decode(&bytes[..at]);
    }
}

#[test]
fn unknown_sections_are_skipped_and_unknown_fields_are_kept() {
    let mut record = signed_record(Tags::default());
    record.unknown = [9, 9, 9].into();
    let status = Status { generation: 3, incarnation: 0, state: MemberState::Alive };
    let claim = Claim { record: Some(record.clone()), ..Claim::bare(record.id.to_hash(), status, 1) };
    let packet = Packet {
        sender: NodeIdHash(1),
        generation: 2,
        message: Message::Gossip,
        sections: vec![Section::Claim(claim)],
    };
    let mut bytes = encode(&packet);
    bytes[0] = 3 << 4 | 7; // Written by version 7, readable since version 3.
    bytes.extend([77, 2, 1, 1]); // A section that only version 7 knows.
    let read = Packet::decode(&bytes).expect("readable since version 3");
    assert_eq!(read.sections, [packet.sections[0].clone(), Section::Unknown]);
    bytes[0] = 4 << 4 | 7;
    assert_eq!(Packet::decode(&bytes), Err(Malformed), "readable since version 4 only");
    bytes[0] = 2 << 4 | 2;
    assert_eq!(Packet::decode(&bytes), Err(Malformed), "version 2 had no signed replies to helpers");
}

/// Returns a record that is signed with a secret of 32 bytes that are all 0x07.
fn signed_record(tags: Tags) -> Record {
    record_of(NodeSecrets::new([7; 32]), tags)
}

fn record_of(secrets: NodeSecrets, tags: Tags) -> Record {
    let signer = Signer::new(&secrets);
    let identity = Identity {
        id: NodeId::new("n").expect("short"),
        gossip_address: ([127, 0, 0, 1], 1).into(),
        rpc_address: ([127, 0, 0, 1], 2).into(),
        generation: 3,
        tags,
        secrets,
    };
    Record::new(identity, &signer)
}

#[test]
fn abridged_records_keep_a_valid_signature() {
    let tags = Tags::default().with("large", &"x".repeat(600)).expect("it fits");
    let record = signed_record(tags);
    let mut writer = Writer::default();
    record.abridged().encode(&mut writer);
    let bytes = writer.finish();
    let abridged = Record::decode(&mut Reader::new(&bytes)).expect("valid");
    assert!(bytes.len() < 200 && !abridged.tags.have_arrived());
    assert_eq!((abridged.version, abridged.signed_version()), (0, 1));
    assert!(record.is_signed() && abridged.is_signed());
    let forged = Record { rpc_address: ([127, 0, 0, 1], 3).into(), ..abridged };
    assert!(!forged.is_signed());
}

#[test]
fn unknown_fields_count_towards_the_size_of_a_gossiped_record() {
    let mut record = signed_record(Tags::default().with("large", &"x".repeat(400)).expect("it fits"));
    assert!(record.abridged().omitted.is_none());
    record.unknown = vec![0; 200].into();
    assert!(record.abridged().omitted.is_some());
}

#[test]
fn a_ping_without_sections_has_28_bytes() {
    let ping = Message::Ping { nonce: 1, digest: 2 };
    let packet = Packet { sender: NodeIdHash(1), generation: 2, message: ping, sections: Vec::new() };
    assert_eq!(encode(&packet).len(), 28);
}

#[test]
fn incarnations_above_the_limit_are_malformed() {
    let absurd = Status { generation: 1, incarnation: INCARNATION_MAX + 1, state: MemberState::Alive };
    let sections = vec![Section::Claim(Claim::bare(NodeIdHash(5), absurd, 0))];
    let packet = Packet { sender: NodeIdHash(1), generation: 2, message: Message::Gossip, sections };
    assert_eq!(Packet::decode(&encode(&packet)), Err(Malformed));
}

#[test]
fn a_section_that_does_not_fit_leaves_the_packet_unchanged() {
    let mut writer = PacketWriter::new(NodeIdHash(1), 2, Message::Gossip, 40);
    let status = Status { generation: 1, incarnation: 0, state: MemberState::Alive };
    let section = Section::Claim(Claim::bare(NodeIdHash(5), status, 0));
    assert!(writer.add(&section));
    assert!(!writer.add(&section) && writer.is_full());
    assert_eq!(Packet::decode(&writer.finish()).expect("whole").sections, [section]);
}

/// Checks the example in docs/GOSSIP.md.
#[test]
fn packets_are_encoded_as_documented() {
    let record = signed_record(Tags::default().with("role", "worker").expect("short"));
    let status = Status { generation: 3, incarnation: 0, state: MemberState::Alive };
    let key = record.id.to_hash();
    let version = record.version;
    let claim = Claim { record: Some(record), ..Claim::bare(key, status, version) };
    let sections = vec![Section::Claim(claim), Section::Introduce(5)];
    let packet = Packet { sender: key, generation: 3, message: Message::Join, sections };
    let hex: String = encode(&packet).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, EXAMPLE.split_whitespace().collect::<String>());
}

/// Checks the example of a certificate in docs/GOSSIP.md.
#[test]
fn certificates_are_encoded_as_documented() {
    let record = record_of(NodeSecrets::new([7; 32]).with_identity_key([8; 32]), Tags::default());
    assert!(record.is_signed() && record.is_certified());
    let certificate = record.certificate.expect("there is an identity key");
    let lines = [&certificate.identity_key.0[..], &certificate.signature.0[..32], &certificate.signature.0[32..]];
    let hex = lines.map(|line| line.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    assert_eq!(hex, CERTIFICATE);
    let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/GOSSIP.md"));
    let document = document.expect("it exists");
    assert!(CERTIFICATE.into_iter().chain(EXAMPLE.split_whitespace()).all(|line| document.contains(line)));
}

const CERTIFICATE: [&str; 3] = [
    "1398f62c6d1a457c51ba6a4b5f3dbd2f69fca93216218dc8997e416bd17d93ca",
    "80f4848ba8306437a33b41c6d7c6a57f47cfe925a3dd3fb7de4dcd545cc9cfdd",
    "cafda5190c10a088fe96c78fb245da001056b4e82d4ac81ae7f1866433aa2e03",
];

const EXAMPLE: &str = "
    3307
    0a86dec96e5f3ef6
    000000000003
    028701
    0000
    016e
    047f0000010001
    047f0000010002
    000000000003
    0100
    ea4a6c63e29c520abef5507b132ec5f9954776aebebe7b92421eea691446d22c
    bea75fa39b84ca88269dbfda881634e7d47992576ba10b3a0a83cd24ae1e477f
    20b2476364966412bd0c60a18e2c089bf772fc75c4b6b4a30f75b90742836b07
    0c04726f6c6506776f726b6572
    0308
    0000000000000005
";
