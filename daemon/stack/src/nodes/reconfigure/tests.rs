use std::net::IpAddr;

use super::super::super::effect::NodeState;
use super::super::tests::{Table, node, set};
use super::*;

fn entry(id: u32, name: &str, address: Option<&str>) -> NodeEntry {
    let addresses: Vec<IpAddr> = address.map(|text| text.parse().unwrap()).into_iter().collect();
    NodeEntry { id: node(id), name: name.to_owned(), votes: 1, addresses }
}

fn iscsi(ids: &[u32]) -> Vec<NodeEntry> {
    ids.iter().map(|&id| entry(id, &format!("iscsi{id}"), None)).collect()
}

fn change(added: &[u32], removed: &[u32], staying: &[u32]) -> Reconfigured {
    Reconfigured { added: set(added), removed: set(removed), staying: set(staying) }
}

impl Table {
    fn names(&self) -> Vec<String> {
        self.nodes.rows(&self.quorum).into_iter().map(|row| row.name).collect()
    }
}

#[test]
fn added_nodes_are_listed_as_dead_and_hellos_get_the_new_version() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    let before = table.shown();
    assert_eq!(table.nodes.reconfigure(&iscsi(&[1, 2, 3, 4]), 6), change(&[4], &[], &[]));
    let mut after = table.shown();
    assert_eq!(after.pop(), Some((4, NodeState::Dead, 0)));
    assert_eq!(after, before);
    assert_eq!(table.nodes.cluster().config_version, 6);
}

#[test]
fn removed_nodes_are_listed_until_they_leave() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    assert_eq!(table.nodes.reconfigure(&iscsi(&[1]), 5), change(&[], &[3], &[2]));
    assert_eq!(table.shown(), [(1, NodeState::Member, 8), (2, NodeState::Member, 8)]);
    assert_eq!(table.nodes.reconfigure(&iscsi(&[1]), 5), change(&[], &[], &[2]));
    let departed = table.ring(12, &[1], &[1]);
    assert_eq!(departed.gone, set(&[2]));
    assert_eq!(table.shown(), [(1, NodeState::Member, 8)]);
}

#[test]
fn a_node_that_is_added_again_stays_listed_after_it_leaves() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    table.nodes.reconfigure(&iscsi(&[1]), 5);
    assert_eq!(table.nodes.reconfigure(&iscsi(&[1, 2]), 5), change(&[], &[], &[]));
    table.ring(12, &[1], &[1]);
    assert_eq!(table.shown(), [(1, NodeState::Member, 8), (2, NodeState::Dead, 8)]);
}

#[test]
fn this_node_stays_a_member_after_its_removal_from_the_configuration() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    assert_eq!(table.nodes.reconfigure(&iscsi(&[2]), 5), change(&[], &[3], &[1]));
    table.ring(12, &[1], &[1, 2]);
    assert_eq!(table.nodes.own_row(&table.quorum).state, NodeState::Member);
}

#[test]
fn dead_nodes_have_the_configured_names_and_addresses() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    let new =
        [entry(1, "iscsi1", None), entry(2, "iscsi2", None), entry(3, "other", Some("10.0.0.3"))];
    table.nodes.reconfigure(&new, 6);
    assert_eq!(table.names(), ["iscsi1", "iscsi2", "other"]);
    let rows = table.nodes.rows(&table.quorum);
    assert_eq!(rows[2].addresses, ["10.0.0.3".parse::<IpAddr>().unwrap()]);
}

#[test]
fn a_new_link_adds_an_address_to_the_members() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 2]);
    let mut member = entry(2, "iscsi2", Some("10.0.0.2"));
    let mut addresses = |member: &NodeEntry| {
        table.nodes.reconfigure(&[entry(1, "iscsi1", None), member.clone()], 6);
        table.nodes.rows(&table.quorum)[1].addresses.clone()
    };
    assert_eq!(addresses(&member), member.addresses);
    member.addresses.push("10.1.0.2".parse().unwrap());
    assert_eq!(addresses(&member), member.addresses);
    member.addresses.pop();
    assert_eq!(addresses(&member), member.addresses, "the link was removed");
}

#[test]
fn an_unconfigured_node_gets_its_name_from_a_new_configuration() {
    let mut table = Table::new();
    table.ring(8, &[], &[1, 9]);
    assert_eq!(table.names()[3], "Node9");
    assert_eq!(table.nodes.reconfigure(&iscsi(&[1, 2, 3, 9]), 5), change(&[], &[], &[]));
    assert_eq!(table.names()[3], "iscsi9");
    table.ring(12, &[1], &[1]);
    assert_eq!(table.shown()[3], (9, NodeState::Dead, 8));
}
