use confdb::cluster::local::LocalNode;
use totem::NodeId;

use super::*;
use crate::settings::{Overrides, settings};

fn node(id: u32, name: &str, addresses: &[&str]) -> NodeEntry {
    let addresses = addresses.iter().map(|text| text.parse().expect("an address")).collect();
    let id = NodeId::new(id).expect("positive");
    NodeEntry { id, name: name.to_owned(), votes: 1, addresses }
}

/// A name lookup for node 1.
fn lookup(nodes: Vec<NodeEntry>, further: Vec<String>) -> Lookup {
    let me = NodeId::new(1).expect("positive");
    let mut lookup = Lookup::of(me, "127.0.0.9".parse().expect("an address"));
    lookup.set_nodes(nodes, further);
    lookup
}

#[tokio::test]
async fn unresolved_names_are_looked_up_until_they_resolve() {
    let own: IpAddr = "127.0.0.1".parse().expect("an address");
    let nodes = vec![
        node(1, "own", &["127.0.0.9"]),
        node(2, "localhost", &[]),
        node(3, "no-such-host.invalid", &[]),
    ];
    let mut lookup = lookup(nodes, Vec::new());
    let trouble = lookup.trouble().expect("two unresolved names");
    assert!(trouble.starts_with("the addresses of localhost no-such-host.invalid:"), "{trouble}");
    let found = lookup.found().await.nodes.expect("a new address");
    assert_eq!(found[1].addresses, [own]);
    assert!(found[2].addresses.is_empty());
    let trouble = lookup.trouble().expect("one unresolved name");
    assert!(trouble.starts_with("the addresses of no-such-host.invalid:"), "{trouble}");
}

#[tokio::test]
async fn no_lookup_is_started_if_all_names_are_resolved() {
    let mut lookup = lookup(vec![node(1, "own", &["127.0.0.1"])], Vec::new());
    assert_eq!(lookup.trouble(), None);
    let soon = tokio::time::timeout(Duration::from_millis(20), lookup.found()).await;
    assert!(soon.is_err() && !lookup.busy);
}

#[tokio::test]
async fn a_resolved_name_of_a_secondary_link_is_reported_once() {
    let nodes = || vec![node(1, "own", &["127.0.0.1"])];
    let names = || vec!["localhost".to_owned(), "no-such-host.invalid".to_owned()];
    let mut lookup = lookup(nodes(), names());
    assert!(
        lookup.trouble().expect("two unresolved names").contains("localhost no-such-host.invalid")
    );
    assert_eq!(lookup.found().await, Found { further: true, ..Found::default() });
    // The address cannot be used, and the list stays the same as before.
    lookup.set_nodes(nodes(), names());
    let known = lookup.further.clone();
    assert!(!lookup.take_further(&known));
}

#[tokio::test]
async fn only_names_of_silent_nodes_are_looked_up_again() {
    let nodes = vec![node(1, "own", &["127.0.0.1"]), node(2, "localhost", &["127.0.0.2"])];
    let mut lookup = lookup(nodes, Vec::new());
    let spot = (0, NodeId::new(2).expect("positive"));
    lookup.doubt(&BTreeSet::from([spot]));
    let found = lookup.found().await;
    let [(seen, addresses)] = &found.seen[..] else { panic!("{found:?}") };
    assert!(*seen == spot && addresses.contains(&"127.0.0.1".parse().expect("an address")));
    assert_eq!((found.nodes, found.further), (None, false));
    // The node answers again.
    lookup.doubt(&BTreeSet::new());
    lookup.set_pace();
    assert!(lookup.pace.is_none());
}

#[tokio::test]
async fn the_previous_owner_of_an_own_address_is_looked_up_again() {
    let nodes = vec![node(1, "own", &["127.0.0.1"]), node(2, "other", &["127.0.0.2"])];
    let mut lookup = lookup(nodes, Vec::new());
    let nodes = lookup.moved(0, "127.0.0.2".parse().expect("an address")).expect("link 0");
    assert_eq!(nodes, [node(1, "own", &["127.0.0.2"]), node(2, "other", &[])]);
    assert!(lookup.trouble().expect("one unresolved name").starts_with("the addresses of other:"));
}

#[tokio::test]
async fn a_relocated_node_is_stored_with_its_new_address() {
    let nodes = vec![node(1, "own", &["127.0.0.1"]), node(2, "other", &["127.0.0.2"])];
    let mut lookup = lookup(nodes, Vec::new());
    let [old, new] = ["127.0.0.2", "127.0.0.9"].map(|text| text.parse().expect("an address"));
    lookup.known.names.insert("other".to_owned(), vec![old]);
    let nodes = lookup.relocated(NodeId::new(2).expect("positive"), old, new);
    assert_eq!(nodes[1].addresses, [new]);
    assert_eq!(lookup.known.names["other"], [new]);
}

const REUSED: &str = "127.0.0.3";

fn id(id: u32) -> NodeId {
    NodeId::new(id).expect("positive")
}

/// Node 3 has the address to which the name of node 2 is about to resolve. All have this port.
fn reusing(port: Option<u16>, second: &[&str], silent: &[u32]) -> Lookup {
    let nodes = vec![node(1, "a", &["127.0.0.9"]), node(2, "b", second), node(3, "c", &[REUSED])];
    let mut lookup = lookup(nodes, Vec::new());
    lookup.set_ports(&(1..=3).map(|it| (id(it), port)).collect());
    lookup.doubt(&silent.iter().map(|it| (0, id(*it))).collect());
    lookup
}

/// Passes the answers for nodes 2 and 3. Returns the addresses of these nodes afterwards.
fn resolve(lookup: &mut Lookup, third: Option<&str>) -> [String; 2] {
    let answer = |name: &str, text: &str| (name.to_owned(), vec![text.parse().expect("valid")]);
    let answers = third.map(|it| answer("c", it)).into_iter().chain([answer("b", REUSED)]);
    lookup.take_in(&answers.collect());
    [1, 2].map(|at| lookup.nodes[at].addresses.iter().map(ToString::to_string).collect())
}

#[tokio::test]
async fn only_a_pinned_node_takes_the_address_of_a_silent_one() {
    for (port, is_bound, silent, third, expected) in [
        (Some(7001), false, &[3][..], None, [REUSED, ""]),
        (None, true, &[3], None, [REUSED, ""]),
        (Some(7001), false, &[3], Some("127.0.0.4"), [REUSED, "127.0.0.4"]),
        (Some(7001), false, &[3], Some(REUSED), ["", REUSED]),
        (Some(7001), false, &[], None, ["", REUSED]),
        (None, false, &[3], None, ["", REUSED]),
    ] {
        let mut lookup = reusing(port, &[], silent);
        lookup.set_defaults(5405, is_bound);
        assert_eq!(resolve(&mut lookup, third), expected, "{port:?} {silent:?} {third:?}");
    }
}

#[tokio::test]
async fn a_node_that_moves_or_sends_packets_prevails_over_an_outdated_name() {
    let (moved, mut heard) =
        (reusing(Some(7001), &["127.0.0.2"], &[2, 3]), reusing(Some(7001), &[], &[2, 3]));
    assert!(
        moved.contested_names().next().is_none() && heard.contested_names().any(|it| it == "c")
    );
    heard.hurry(&[id(2)].into_iter().collect());
    for mut lookup in [moved, heard] {
        for _ in 0..2 {
            assert_eq!(resolve(&mut lookup, Some(REUSED)), [REUSED, ""]);
        }
    }
}

#[tokio::test]
async fn two_pinned_nodes_swap_their_addresses() {
    let mut lookup = reusing(Some(7001), &["127.0.0.2"], &[2, 3]);
    assert_eq!(resolve(&mut lookup, Some("127.0.0.2")), [REUSED, "127.0.0.2"]);
}

#[tokio::test]
async fn only_the_holder_of_an_address_is_known_by_it() {
    let text = r#"<cluster name="c" config_version="1"><clusternodes>
        <clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/>
        <clusternode name="c" nodeid="3"/></clusternodes></cluster>"#;
    let cluster = confdb::load::configuration("test", text.as_bytes()).expect("valid").cluster;
    let [own, reused, other] = [1, 2, 3].map(|last| IpAddr::from([192, 0, 2, last]));
    let names = [("a", own), ("b", reused), ("c", reused)];
    let names: Answers = names.map(|(name, address)| (name.to_owned(), vec![address])).into();
    let me = LocalNode { id: cluster.nodes[0].id, name: "a".to_owned(), address: own };
    let settings = settings(&cluster, &me, &names, &Overrides::default()).expect("valid");
    let mut lookup = Lookup::new(&settings, names);
    assert!(lookup.known.names.keys().eq(["a", "b"]), "{:?}", lookup.known);
    lookup.take_in(&[("c".to_owned(), vec![reused, other])].into());
    assert_eq!(lookup.known.names["c"], [other, reused]);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_lookup_for_an_unusable_address_is_repeated_after_the_interval() {
    let nodes = vec![node(1, "own", &["127.0.0.9"]), node(2, "localhost", &[])];
    let mut lookup = lookup(nodes, Vec::new());
    assert!(lookup.found().await.nodes.is_some());
    let start = std::time::Instant::now();
    lookup.forget(id(2));
    assert!(lookup.found().await.nodes.is_some());
    assert!(start.elapsed() >= LOOKUP_INTERVAL);
}
