//! Tests of loads that are sent apart from records.

use super::*;
use crate::wire::Load;

fn reader(name: &str, port: u16, generation: u64) -> Membership {
    let mut node = node(name, port, generation);
    node.settings.direct_load = true;
    node
}

fn readers(count: u16) -> (Time, Vec<Membership>) {
    let mut nodes: Vec<_> = (1..=count).map(|port| reader(&format!("node-{port}"), port, GENERATION)).collect();
    let mut now = Time::ZERO;
    nodes[1..].iter_mut().for_each(|node| node.join(now, vec![address(1)]));
    run(&mut now, 3, &mut nodes);
    (now, nodes)
}

#[test]
fn load_reaches_all_members_without_a_new_record() {
    let (mut now, mut nodes) = readers(12);
    let record = Arc::clone(nodes[0].local());
    nodes[0].set_load(now, "17 0");
    run(&mut now, 3, &mut nodes);
    assert!(nodes.iter().all(|node| node.load_of(&record) == Some("17 0")));
    assert_eq!(nodes[0].local(), &record);
}

#[test]
fn member_that_reads_only_tags_gets_the_current_load() {
    let (mut now, mut nodes) = readers(2);
    nodes[0].set_load(now, "17 0");
    run(&mut now, 2, &mut nodes);
    nodes.push(node("old", 9, GENERATION));
    nodes[2].join(now, vec![address(1)]);
    run(&mut now, 3, &mut nodes);
    let seen = nodes[2].other_node(&nodes[0].local().id).expect("a member");
    assert_eq!(seen.record.tags.get("load"), Some("17 0"));
}

#[test]
fn restarted_node_starts_without_a_load() {
    let (mut now, mut nodes) = readers(2);
    for load in ["1 0", "2 0"] {
        nodes[1].set_load(now, load);
        run(&mut now, 1, &mut nodes);
    }
    nodes[1] = reader("node-2", 2, GENERATION + 1);
    nodes[1].join(now, vec![address(1)]);
    run(&mut now, 2, &mut nodes);
    assert_eq!(nodes[0].load_of(nodes[1].local()), None);
    nodes[1].set_load(now, "3 0");
    run(&mut now, 1, &mut nodes);
    assert_eq!(nodes[0].load_of(nodes[1].local()), Some("3 0"));
}

#[test]
fn loads_from_other_addresses_and_floods_of_loads_are_ignored() {
    let (now, mut nodes) = readers(2);
    let sender = Arc::clone(nodes[1].local());
    let packet = |number| {
        let mut writer = PacketWriter::new(sender.id.to_hash(), GENERATION, Message::Gossip, 1132);
        assert!(writer.add(&Section::Load(Load { number, text: "1 0".into() })));
        writer.finish()
    };
    events(&mut nodes[0]);
    nodes[0].handle_packet(now, address(9), &packet(1));
    assert_eq!(nodes[0].load_of(&sender), None);
    (1..100).for_each(|number| nodes[0].handle_packet(now, address(2), &packet(number)));
    assert_eq!(events(&mut nodes[0]).len(), 1);
}
