use confdb::load::configuration;

use super::*;

#[test]
fn nodes_whose_names_do_not_resolve_are_reached_by_address() {
    let node = |id: u32, address: &str| {
        format!("node {{\nname: node{id}\nnodeid: {id}\nring0_addr: {address}\n}}\n")
    };
    let text = format!("nodelist {{\n{}{}}}\n", node(1, "127.0.0.1"), node(2, "198.51.100.99"));
    let nodes = configuration("corosync.conf", text.as_bytes()).expect("it is valid").cluster.nodes;
    let resolve = |name: &str| name.parse().into_iter().collect();
    let remote = Remote::new("ssh", false, []).resolving(&nodes, resolve);
    assert_eq!(remote.own().map(String::as_str), Some("node1"));
    let words = |node: &str| -> Vec<String> {
        let command = remote.command(node, "true", 1);
        command.get_args().map(|word| word.to_string_lossy().into_owned()).collect()
    };
    assert!(words("node2").contains(&"198.51.100.99".to_owned()));
    assert!(words("node3").contains(&"node3".to_owned()));
}

/// Runs `work` with a script in place of `ssh`. The script may use the file `$log`.
pub(in crate::cluster) fn with_ssh<T>(script: &str, work: impl FnOnce(&Remote) -> T) -> T {
    let scratch = tempfile::tempdir().expect("temporary files have a place");
    let ssh = scratch.path().join("ssh").display().to_string();
    std::fs::write(&ssh, format!("log={ssh}.log\n{script}\n")).expect("the directory is ours");
    work(&Remote::new(&format!("sh {ssh}"), false, []))
}
