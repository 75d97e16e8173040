//! Measures the CPU time that a node takes to sign its record, and to check the record of another node.
//!
//! ```text
//! cargo run --release -p cluster-simulation -F programs --example signature_cost
//! ```
#![expect(clippy::print_stdout, reason = "its results go to the terminal")]

use std::{
    error::Error,
    time::{Duration, Instant},
};

use rpcnet_membership::{
    __wire::{Claim, Message, PacketWriter, Section, Status},
    Identity, MemberState, Membership, NodeId, NodeSecrets, Record, Settings, Tags, Time,
};

fn main() -> Result<(), Box<dyn Error>> {
    let (mut sender, mut receiver) = (node(1)?, node(2)?);
    let mut samples = [const { Vec::new() }; 3];
    for round in 0..ROUNDS {
        let (signed, signing) = timed(|| sender.set_tag(Time::ZERO, "round", &round.to_string()));
        signed?;
        let packet = introduction(sender.local());
        let mut receive = || timed(|| receiver.handle_packet(Time::ZERO, sender.local().gossip_address, &packet)).1;
        for (samples, time) in samples.iter_mut().zip([signing, receive(), receive()]) {
            samples.push(time);
        }
    }
    assert_eq!(receiver.other_node(&sender.local().id).map(|node| node.record), Some(sender.local()));
    for (name, mut samples) in ["sign a record", "check a new record", "receive a known record"].iter().zip(samples) {
        samples.sort();
        println!("{name}: {:.1?} (median)", samples[ROUNDS / 2]);
    }
    Ok(())
}

fn node(number: u8) -> Result<Membership, Box<dyn Error>> {
    let address = ([127, 0, 0, number], 7947).into();
    let identity = Identity {
        id: NodeId::new(&format!("node-{number}"))?,
        gossip_address: address,
        rpc_address: address,
        generation: 1,
        tags: Tags::default(),
        secrets: NodeSecrets::new([number; 32]),
    };
    Ok(Membership::new(Settings::default(), identity, 0, Time::ZERO)?)
}

/// Returns a packet in which a node sends its own record.
fn introduction(record: &Record) -> Vec<u8> {
    let status = Status { generation: record.generation, incarnation: 0, state: MemberState::Alive };
    let mut claim = Claim::bare(record.id.to_hash(), status, record.version);
    claim.record = Some(record.clone());
    let mut writer = PacketWriter::new(record.id.to_hash(), record.generation, Message::Gossip, 1100);
    writer.add(&Section::Claim(claim));
    writer.finish()
}

fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = Instant::now();
    (work(), start.elapsed())
}

const ROUNDS: usize = 10_000;
