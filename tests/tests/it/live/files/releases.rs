//! The upgrade from the last release.

use lab::old_release::{LAST, built};
use lab::programs;

use super::Hosts;

impl Hosts {
    fn of_last_release() -> Self {
        let hosts = Self::start_release(|conf| conf, &built(LAST).programs);
        hosts.push_first();
        hosts
    }
}

/// The node that is upgraded first has missed a version.
#[test]
#[ignore = "root"]
fn pushes_pause_until_all_nodes_are_upgraded_and_the_history_continues() {
    let mut hosts = Hosts::of_last_release();
    drop(hosts.daemons[2].take());
    hosts.change(0, "echo 2 | tee a new && rm old");
    hosts.restart(2);
    let reason = "waits for the upgrade of cluster-files on iscsi1, iscsi2";
    hosts.expect(2, "cluster-files push", 3, reason);
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("a", "2\n"), ("new", "2\n"), ("old", "")]);
    hosts.ok(2, "cluster-files status && cluster-files revert 1");
    hosts.has_everywhere(&[("a", "1\n"), ("new", ""), ("old", "1\n")]);
}

mod long {
    use super::*;

    /// The third node misses the downgrade, so it still has the version that the register names.
    #[test]
    #[ignore = "root"]
    fn the_pushes_during_a_downgrade_stay() {
        let mut hosts = Hosts::with_version();
        for (text, removed) in [("2\n", "old"), ("3\n", "b")] {
            hosts.stop_all();
            (0..2).for_each(|host| hosts.launch(host, &built(LAST).programs));
            hosts.change(0, &format!("printf '{text}' >a && rm {removed}"));
            hosts.stop_all();
            [0, 2, 1].into_iter().for_each(|host| hosts.restart(host));
            hosts.has_everywhere(&[("a", text), (removed, "")]);
            hosts.change(2, &format!("printf '{text}' >new"));
            hosts.ok(0, "cluster-files status");
        }
    }

    #[test]
    #[ignore = "root"]
    fn diverged_versions_of_the_last_release_need_a_consent() {
        let mut hosts = Hosts::of_last_release();
        for (host, line) in [(0, "echo one >a"), (1, "echo two >b")] {
            hosts.start_alone(host, &built(LAST).programs);
            hosts.change(host, line);
        }
        hosts.stop_all();
        (0..3).for_each(|host| hosts.restart(host));
        hosts.consent(1, "has found no version");
        hosts.converge();
        assert_eq!(hosts.contents("a"), ["one\n", "1\n", "1\n"]);
        assert_eq!(hosts.contents("b"), ["1\n", "two\n", "two\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_that_misses_the_upgrade_needs_a_consent_and_brings_nothing_later() {
        let mut hosts = Hosts::of_last_release();
        hosts.start_alone(2, &built(LAST).programs);
        hosts.change(2, "echo 2 >new");
        hosts.start_alone(0, &programs());
        hosts.restart(1);
        hosts.consent(0, "Start cluster-files on iscsi3.");
        hosts.change(0, "rm old");
        hosts.launch(2, &built(LAST).programs);
        let reason = "waits for the upgrade of cluster-files on iscsi3";
        hosts.until(0, "cluster-files status", |ran| ran.stdout.contains(&format!("1: {reason}")));
        hosts.expect(0, "cluster-files push", 3, reason);
        hosts.restart(2);
        hosts.converge();
        assert_eq!(
            [hosts.contents("new"), hosts.contents("old")],
            [["", "", "2\n"], ["", "", "1\n"]]
        );
    }
}
