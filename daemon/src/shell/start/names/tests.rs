use super::*;

fn cluster(names: &[&str]) -> Cluster {
    let nodes: String = names
        .iter()
        .enumerate()
        .map(|(index, name)| format!(r#"<clusternode name="{name}" nodeid="{}"/>"#, index + 1))
        .collect();
    let text = format!(
        r#"<cluster name="c" config_version="1"><clusternodes>{nodes}</clusternodes></cluster>"#
    );
    confdb::load::configuration("test", text.as_bytes()).expect("valid").cluster
}

#[test]
fn a_node_name_can_be_an_address() {
    let cluster = cluster(&["127.0.0.1", "127.0.0.2"]);
    let resolved = resolve(&cluster, None);
    assert_eq!(resolved["127.0.0.2"], ["127.0.0.2".parse::<IpAddr>().expect("valid")]);
    let me = local_node(&cluster, Some("127.0.0.2"), &resolved).expect("loopback only");
    assert_eq!(me.id.get(), 2);
}

#[test]
fn loopback_is_refused_unless_all_nodes_use_it() {
    let cluster = cluster(&["127.0.0.1", "192.0.2.7"]);
    let resolved = resolve(&cluster, None);
    let error = local_node(&cluster, Some("127.0.0.1"), &resolved).expect_err("not reachable");
    assert!(error.to_string().contains("Node name resolves to localhost"), "{error}");
}

#[test]
fn a_running_node_looks_up_new_names_only() {
    let address = |text: &str| text.parse::<IpAddr>().expect("an address");
    let [own, other] = ["192.0.2.1", "192.0.2.2"].map(address);
    let known = [("a..a", own), ("localhost", other)];
    let known = known.map(|(name, address)| (name.to_owned(), vec![address]));
    let known = Known { me: "a..a".to_owned(), names: known.into() };
    let resolved = resolve(&cluster(&["a..a", "localhost", "192.0.2.3", "b..b"]), Some(&known));
    let expected = [("192.0.2.3", address("192.0.2.3")), ("a..a", own), ("localhost", other)];
    let expected = expected.map(|(name, address)| (name.to_owned(), vec![address]));
    assert_eq!(resolved, expected.into());
}

#[test]
fn an_outdated_name_does_not_take_an_address_back() {
    let [own, reused] = [9, 1].map(|last| IpAddr::from([127, 0, 0, last]));
    let names = [("a..a".to_owned(), vec![own]), ("b..b".to_owned(), vec![reused])];
    let known = Known { me: "a..a".to_owned(), names: names.into() };
    let has_reused = |cluster: &Cluster, name: &str| {
        resolve(cluster, Some(&known)).get(name).is_some_and(|all| all.contains(&reused))
    };
    let plain = cluster(&["a..a", "localhost", "b..b"]);
    assert!(has_reused(&plain, "b..b") && !has_reused(&plain, "localhost"));
    // A duplicate in the configuration itself stays, so that it is refused.
    assert!(has_reused(&cluster(&["a..a", "127.0.0.1", "b..b"]), "127.0.0.1"));
    for (name, is_shared) in [("localhost:7001", false), ("localhost:7003", true)] {
        let mut pinned = plain.clone();
        for (node, name) in pinned.nodes.iter_mut().skip(1).zip([name, "b..b:7001"]) {
            node.address = Some(std::mem::replace(&mut node.name, name.to_owned()));
        }
        assert_eq!(has_reused(&pinned, "localhost"), is_shared, "{name}");
    }
}

#[test]
fn a_name_with_ipv4_and_ipv6_addresses_is_reported() {
    let addresses = ["fd00::11", "192.0.2.11"].map(|text| text.parse().expect("an address"));
    let resolved = BTreeMap::from([("a".to_owned(), addresses.to_vec())]);
    let warning = mixed_families("a", addresses[1], &resolved).expect("two addresses");
    assert!(warning.starts_with("a is 192.0.2.11 and fd00::11, and this node uses 192.0.2.11"));
    let resolved = BTreeMap::from([("a".to_owned(), vec![addresses[1]])]);
    assert_eq!(mixed_families("a", addresses[1], &resolved), None);
}
