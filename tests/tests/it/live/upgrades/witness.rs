//! Nodes of two releases share the record of a witness.

use std::fs;

use lab::old_release::former;
use lab::{Witnessed, programs};

#[test]
#[ignore = "root"]
fn hosts_of_two_releases_take_over_from_each_other_with_a_witness() {
    let former = former();
    let mut site = Witnessed::new(&Witnessed::conf(2, "", "<totem token=\"2000\"/>"), 2);
    for host in 0..2 {
        site.lab.install(host, &former.programs);
        site.start(host);
    }
    site.until_current(&[0, 1]);
    // The first host is upgraded, and each fails once. Then the second one is upgraded.
    for (lost, is_upgraded) in [(0, true), (1, false), (0, true), (1, true), (0, true)] {
        site.kill(lost);
        site.until_current(&[1 - lost]);
        if is_upgraded {
            site.lab.install(lost, &programs());
        }
        site.start(lost);
        site.until_current(&[0, 1]);
        assert!(!site.log(lost).contains("is new"), "{}", site.logs());
    }
    site.lab.install(1, &former.programs);
    site.kill(1);
    site.until_current(&[0]);
    site.start(1);
    site.until_current(&[0, 1]);
    site.kill(0);
    site.until_current(&[1]);
    let record = fs::read_to_string(site.file("records/pair.record")).expect("the test owns it");
    assert!(record.contains("#server/"), "the earlier release has dropped a topic: {record}");
}
