//! `cluster apply` and its Ansible role create and extend a cluster, and `cluster destroy` ends it.

use super::Hosts;

const COLLECTION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/ansible");

#[test]
#[ignore = "root"]
fn ansible_creates_a_cluster_and_its_second_run_changes_nothing() {
    let _alone = lab::alone();
    let hosts = Hosts::new();
    let script = crate::live::script("hosts/description.sh");
    let (functions, parts) = script.split_once("\n\n").expect("it has parts");
    for part in parts.split("\n\n") {
        let _ = hosts.fine(0, &format!("COLLECTION='{COLLECTION}'\n{functions}\n{part}"));
    }
}
