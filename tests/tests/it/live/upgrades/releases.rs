//! An upgrade that skips a release: the ring refuses the old nodes, and names the remedy.

use std::path::Path;

use lab::old_release::{UNSUPPORTED, built, former};
use lab::{Lab, Setup, programs};

use super::ALL;
use crate::live::THREE;
use crate::live::faults::until_shown;

const REFUSAL: &str = "node 1 (iscsi1) runs release 0.4.0 and is ignored: upgrade it to 0.5 \
                       first, or stop the cluster and upgrade all nodes (docs/upgrade.md)";

fn restart(lab: &mut Lab, host: usize, programs: &Path) {
    lab.terminate(host);
    assert!(lab.ended(host).success(), "{}", lab.log(host));
    lab.install(host, programs);
    lab.start(host, &[]);
}

/// Waits until a host names the first one in its log and its status, and has no quorum.
fn await_refusal(lab: &Lab, host: usize) {
    lab.logged(host, REFUSAL);
    lab.shows(&[host], "its own ring", |it| it.synchronized && it.ring_members.len() == 1);
    let status = lab.run(host, "cluster status").stdout;
    let named = "iscsi1 is ignored for running release 0.4.0\n        To do: upgrade it to 0.5";
    assert!(status.starts_with("PROBLEM") && status.contains(named), "{status}");
    let status = lab.connect(host).and_then(|mut it| it.status()).expect("the daemon runs");
    assert!(!status.quorum.quorate, "{status:?}");
}

fn await_all_without_refusal(lab: &Lab, hosts: &[usize]) {
    lab.agree(hosts);
    lab.shows(hosts, "no refusal", |it| it.quorum.quorate && it.waits.is_empty());
}

#[test]
#[ignore = "root"]
fn an_unsupported_node_is_refused_until_it_runs_the_last_release() {
    let (old, last) = (built(UNSUPPORTED), former());
    let mut lab = Lab::new(&Setup::new(THREE, 3).token(1000));
    lab.install(0, &old.programs);
    lab.install(1, &last.programs);
    lab.install(2, &last.programs);
    lab.start_all();
    restart(&mut lab, 2, &programs());
    await_refusal(&lab, 2);
    lab.agree(&[0, 1]);
    let is_quiet = lab.watch(1).is_quiet(std::time::Duration::from_secs(5));
    assert!(is_quiet, "the other two keep their ring: {}", lab.log(1));
    restart(&mut lab, 0, &last.programs);
    await_all_without_refusal(&lab, &ALL);
    until_shown(&lab, 2, "^WARNING iscsi1, iscsi2 are in an unknown state");
    (0..2).for_each(|host| restart(&mut lab, host, &programs()));
    await_all_without_refusal(&lab, &ALL);
    let known = "while cluster status --full | grep 'unknown state'; do sleep .1; done";
    assert_eq!(lab.run(2, known).code, Some(0));
}

#[test]
#[ignore = "root"]
fn a_pair_has_one_quorate_node_until_both_are_stopped_and_upgraded() {
    let node = |id| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>");
    let text = format!(
        "<cluster name=\"pair\" config_version=\"1\"><cman two_node=\"1\" expected_votes=\"1\"/>\
         <clusternodes>{}{}</clusternodes></cluster>",
        node(1),
        node(2)
    );
    let old = built(UNSUPPORTED);
    let mut lab = Lab::new(&Setup::new(&text, 2).token(1000));
    (0..2).for_each(|host| lab.install(host, &old.programs));
    lab.start_all();
    restart(&mut lab, 1, &programs());
    await_refusal(&lab, 1);
    assert!(!lab.run(1, "cluster status --full").stdout.contains("UDP ports"));
    for host in 0..2 {
        lab.terminate(host);
        assert!(lab.ended(host).success(), "{}", lab.log(host));
        lab.install(host, &programs());
    }
    lab.start_all();
    await_all_without_refusal(&lab, &[0, 1]);
}
