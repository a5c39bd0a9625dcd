//! `cluster witness`: two nodes get a witness while they run, and lose it again.

use super::Hosts;

#[test]
#[ignore = "root"]
fn a_witness_is_added_and_removed() {
    let _alone = lab::alone();
    let hosts = Hosts::new();
    let _ = hosts.fine(0, "cluster setup san node1 node2");
    let votes = |host: usize| hosts.fine(host, "cman_tool status | grep -e votes: -e ^Flags");
    assert!(votes(0).contains("2node"), "{}", votes(0));
    let refused = hosts.run(0, "cluster witness add node3");
    let why = "corosync-qnetd does not run on the witness";
    assert!(refused.code == Some(3) && refused.contains(why), "{}", refused.output);

    let output = hosts.fine(0, "cluster witness add witness");
    assert!(output.ends_with("\nwitness is the witness of cluster san\n"), "{output}");
    assert!(!output.contains("objctl"), "steps are printed on request: {output}");
    assert!(output.contains("2 nodes checked, 0 problems"), "{output}");
    let seen = votes(1);
    assert!(seen.contains("Total votes: 3") && !seen.contains("2node"), "{seen}");
    let again = hosts.fine(0, "cluster witness add witness --dry-run");
    assert!(!again.contains("write") && !again.contains("objctl"), "all is done: {again}");

    let output = hosts.fine(1, "cluster witness remove");
    assert!(output.contains("2 nodes checked, 0 problems"), "{output}");
    let seen = votes(0);
    assert!(seen.contains("Total votes: 2") && seen.contains("2node"), "{seen}");
}
