//! Daemons of the last release beside today's.

use lab::old_release::{LAST, built};

use super::Hosts;

#[test]
#[ignore = "root"]
fn a_node_of_the_last_release_takes_part_and_keeps_its_state_after_the_upgrade() {
    let mut hosts = Hosts::start();
    let old = built(LAST);
    hosts.wipe(2);
    hosts.launch(2, &old.programs);
    hosts.until(0, "cluster-files status", |ran| !ran.stdout.contains("iscsi3"));
    for (host, content) in [(0, "1\n"), (2, "2\n"), (1, "3\n")] {
        hosts.write(host, "a", content);
        hosts.ok(host, "cluster-files push");
        assert_eq!(hosts.contents("a"), [content; 3]);
    }
    hosts.ok(0, "cluster-files revert 2");
    hosts.restart(2);
    hosts.until(2, "cluster-files status", |ran| ran.code == Some(0));
    hosts.ok(2, &format!("cluster-files restore {} 1", hosts.path(2, "a")));
    assert_eq!(hosts.contents("a"), ["2\n", "2\n", "3\n"]);
}

/// A node that was away still has the older release, and starts first after the upgrade.
#[test]
#[ignore = "root"]
fn a_node_of_the_last_release_rolls_no_upgraded_node_back() {
    let mut hosts = Hosts::start();
    let old = built(LAST);
    (0..3).for_each(|host| hosts.wipe(host));
    (0..3).for_each(|host| hosts.launch(host, &old.programs));
    hosts.push_first();
    drop(hosts.daemons[2].take());
    hosts.change(0, "echo 2 | tee a new && rm old");
    hosts.start_alone(2, &old.programs);
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("a", "2\n"), ("new", "2\n"), ("old", "")]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn the_state_of_the_last_release_gives_ancestry_and_removals_and_its_daemons_follow_a_merge() {
        let mut hosts = Hosts::start();
        let old = built(LAST);
        (0..3).for_each(|host| hosts.wipe(host));
        (0..3).for_each(|host| hosts.launch(host, &old.programs));
        hosts.push_first();
        hosts.change(1, "rm old");
        hosts.start_alone(0, &old.programs);
        hosts.change(0, "echo one >a");
        hosts.start_alone(1, &old.programs);
        (1..3).for_each(|content| hosts.change(1, &format!("echo {content}{content} >b")));
        hosts.restart(0);
        hosts.launch(2, &old.programs);
        hosts.until(0, "true", |_| hosts.contents("a") == ["one\n"; 3]);
        hosts.has_everywhere(&[("b", "22\n")]);
        for host in [1, 0] {
            hosts.change(host, &format!("echo {host} >new"));
            hosts.has_everywhere(&[("new", &format!("{host}\n"))]);
        }
        hosts.wipe(2);
        hosts.write(2, "old", "package\n");
        hosts.restart(2);
        hosts.converge();
        hosts.expect(2, "cluster-files push", 3, "old was changed on other nodes");
        hosts.restart(1);
        hosts.ok(1, &format!("cluster-files revert 1 {}", hosts.path(1, "b")));
        hosts.has_everywhere(&[("b", "1\n")]);
    }
}
