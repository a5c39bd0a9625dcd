use std::fs;
use std::path::PathBuf;

use clap::Parser;

use super::*;

/// Error of a startup with this configuration, and its temporary directory.
fn start(name: &str, nodes: [&str; 2], more: &[&str]) -> (StartError, PathBuf) {
    let dir = std::env::temp_dir().join(format!("clusterd-missing-{name}-{}", std::process::id()));
    fs::create_dir_all(&dir).expect("a temporary directory");
    let path = dir.join("cluster.conf");
    let [a, b] = nodes;
    let conf = format!(
        "<cluster name=\"c\" config_version=\"1\"><clusternodes><clusternode name=\"{a}\" \
         nodeid=\"1\"/><clusternode name=\"{b}\" nodeid=\"2\"/></clusternodes></cluster>"
    );
    fs::write(&path, conf).expect("writable");
    let lib = format!("--lib-dir={}", dir.display());
    let config = format!("--config={}", path.display());
    let words = ["clusterd", &config, &lib].into_iter().chain(more.iter().copied());
    let options = Options::try_parse_from(words).expect("valid options");
    (read(&options).expect_err("a missing address"), dir)
}

fn missing(error: &StartError) -> &Missing {
    let StartError::Missing(missing) = error else { panic!("unexpected error: {error}") };
    missing
}

#[test]
fn startup_waits_for_an_address_that_no_interface_has() {
    let (error, dir) = start("address", ["198.51.100.1", "198.51.100.2"], &["-n", "198.51.100.2"]);
    fs::remove_dir_all(dir).expect("the file exists");
    let missing = missing(&error);
    assert!(missing.what.starts_with("198.51.100.2, the address of this node"), "{}", missing.what);
}

#[test]
fn startup_waits_for_a_name_to_resolve_if_other_settings_are_valid() {
    // Resolvers reject a name with an empty label without sending a query.
    let names = ["a..a", "b..b"];
    let (error, dir) = start("name", names, &["-n", "b..b"]);
    let missing = missing(&error);
    assert!(missing.what.starts_with("an address of b..b, which is this node"), "{}", missing.what);
    assert_eq!(missing.settings.me.get(), 2);
    assert!(missing.settings.nodes.iter().all(|node| node.addresses.is_empty()));
    for word in ["--port=1", "--keyfile=/nowhere/key"] {
        let (error, _) = start("name", names, &["-n", "b..b", word]);
        assert!(!matches!(error, StartError::Missing(_)), "{word}: {error}");
    }
    fs::remove_dir_all(dir).expect("the file exists");
}

#[test]
#[ignore = "a network address"]
fn a_former_node_waits_for_its_name_or_address_at_startup() {
    let nodes = ["198.51.100.1", "198.51.100.2"];
    kit::need(!host_addresses::addresses().is_empty(), "give this host a network address");
    let (error, dir) = start("stranger", nodes, &[]);
    assert!(matches!(error, StartError::Local(LocalError::Unknown { .. })), "{error}");
    let two = NodeId::new(2).expect("not zero");
    Store::new(&dir, two).store_ring_seq(totem::RingSeq::new(1)).expect("writable");
    let (error, _) = start("stranger", nodes, &[]);
    fs::remove_dir_all(dir).expect("the file exists");
    assert!(missing(&error).what.starts_with("a name or an address that shows which node"));
}

#[test]
fn a_former_node_waits_while_its_name_leads_to_loopback() {
    let start = || start("loopback", ["198.51.100.1", "localhost"], &["-n", "localhost"]);
    let (error, dir) = start();
    assert!(matches!(error, StartError::Local(LocalError::Loopback { .. })), "{error}");
    let two = NodeId::new(2).expect("not zero");
    Store::new(&dir, two).store_ring_seq(totem::RingSeq::new(1)).expect("writable");
    let (error, _) = start();
    fs::remove_dir_all(dir).expect("the file exists");
    let what = &missing(&error).what;
    assert!(what.starts_with("an address at which others reach this node: localhost is"), "{what}");
}
