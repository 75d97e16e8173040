//! Uses every alias, so that none can be removed unnoticed.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::*;

fn node(name: &str, port: u16) -> Membership {
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let identity = Identity {
        id: NodeId::new(name).expect("a short name"),
        gossip_address: address,
        rpc_address: address,
        generation: 1,
        tags: Tags::default(),
        secrets: NodeSecrets::new([port as u8; 32]),
    };
    Membership::new(Settings::default(), identity, 7, Time::ZERO).expect("valid settings")
}

#[test]
fn constants_keep_their_values() {
    assert_eq!((BULK_BYTES_MAX, HEADER_BYTES, SEEDS_MAX), (16 * 1024 * 1024, 28, 64));
    assert_eq!((NodeId::BYTES_MAX, Tags::BYTES_MAX, Tags::INLINE_BYTES_MAX), (64, 8 * 1024, 512));
    assert_eq!(Time::since_start(Duration::from_millis(3)), Time::from_micros(3000));
}

#[test]
fn variants_can_be_matched() {
    use Detection::Adaptive;
    let is_plain = |settings: Settings| match settings.detection {
        Adaptive => false,
        Detection::Plain => true,
    };
    assert!(is_plain(Settings::plain()) && !is_plain(Settings::tolerant()));
    assert_eq!(Settings::tolerant().max_suspicion, Settings::pause_tolerant().max_suspicion);
    assert!(matches!(Event::Lagged, Event::Resync));
    assert!(MemberState::Suspect.is_live() && !MemberState::Failed.is_live());
}

#[test]
fn members_are_the_other_nodes() {
    let mut local = node("local", 1);
    let other = node("other", 2);
    let id = &other.local().id;
    local.restore(Time::ZERO, [Arc::clone(other.local())]);
    let members: Vec<MemberView<'_>> = local.members().collect();
    assert_eq!(members, [local.member(id).expect("a member")]);
    assert_eq!((local.node_count(), local.local_health(), local.is_partitioned()), (2, 0, false));
    assert!(local.watched().eq(local.monitored()));
    assert_eq!(id.key(), NodeKey(id.to_hash().0));
}
