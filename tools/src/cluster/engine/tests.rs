//! Tests of the decisions that need no running system. `live::engine` runs the command.

use super::*;

/// The addresses of Debian's default configuration and of a real one.
#[test]
fn a_default_configuration_connects_no_hosts() {
    let debian = "totem {\n\tcluster_name: debian\n}\nnodelist {\n\tnode {\n\t\tname: node1\n\
                  \t\tnodeid: 1\n\t\tring0_addr: 127.0.0.1\n\t}\n}\n";
    assert!(!connects_hosts(debian));
    assert!(!connects_hosts(""));
    assert!(connects_hosts(&debian.replace("127.0.0.1", "node1")));
    assert!(connects_hosts("totem {\n interface {\n  bindnetaddr: 192.168.1.0\n }\n}\n"));
}

#[test]
fn pacemaker_is_unused_only_if_it_is_known_to_have_no_resources() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cib.xml");
    assert!(is_empty_cib(&path) && !is_empty_cib(dir.path()));
    for (resources, is_empty) in [("<resources/>", true), ("<resources><primitive/>", false)] {
        fs::write(&path, format!("<cib><configuration>{resources}")).unwrap();
        assert_eq!(is_empty_cib(&path), is_empty);
    }
}
