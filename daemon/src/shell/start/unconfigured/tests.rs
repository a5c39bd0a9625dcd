use clap::Parser;

use super::*;

fn options(words: &str) -> Options {
    let words = format!("clusterd --no-config {words}");
    Options::try_parse_from(words.split_whitespace()).expect("valid options")
}

#[test]
fn a_node_without_configuration_forms_a_cluster_of_its_own() {
    let text = text(&options("-n 10.1.2.3")).expect("an address as name");
    let cluster = confdb::load::configuration(SOURCE, text.as_bytes()).expect("valid").cluster;
    assert_eq!((cluster.name.as_str(), cluster.config_version), (CLUSTER, 1));
    assert_eq!(cluster.voting.expected_votes, 1);
    let [node] = &cluster.nodes[..] else { panic!("{:?}", cluster.nodes) };
    assert_eq!((node.name.as_str(), node.votes), ("10.1.2.3", 1));
    assert_eq!(node.id.get(), u32::from_ne_bytes([10, 1, 2, 3]), "the same id as in CMAN");
}

#[test]
fn name_and_id_can_be_set_without_a_configuration() {
    let words = "-n a.example.com --node-id 7 --cluster-name a&b\"<c";
    let text = text(&options(words)).expect("no name resolution");
    let cluster = confdb::load::configuration(SOURCE, text.as_bytes()).expect("valid").cluster;
    assert_eq!(cluster.name, "a&b\"<c");
    assert_eq!(cluster.nodes[0].id.get(), 7);
}

#[test]
fn two_node_mode_requires_a_configuration() {
    let refused = text(&options("-n a --node-id 7 --two-node")).expect_err("no second node");
    assert_eq!(refused.to_string(), "two-node mode needs a configuration that names both nodes");
}

#[test]
fn node_ids_are_derived_from_the_last_bytes_of_ipv6_addresses() {
    let address = IpAddr::from([0, 0, 0, 0, 0, 0, 0x0102, 0x0304]);
    assert_eq!(id(address).map(NonZeroU32::get), Some(u32::from_ne_bytes([1, 2, 3, 4])));
    assert_eq!(id(IpAddr::from([0, 0, 0, 0])), None);
}
