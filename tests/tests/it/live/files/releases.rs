//! Daemons of older releases beside today's, and the state that they have stored.

use lab::old_release::{LAST, built};

use super::Hosts;

fn takes_part_and_keeps_its_state(release: &str) {
    let mut hosts = Hosts::start();
    let old = built(release);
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
fn rolls_no_upgraded_node_back(release: &str) {
    let mut hosts = Hosts::start();
    let old = built(release);
    (0..3).for_each(|host| hosts.wipe(host));
    (0..3).for_each(|host| hosts.launch(host, &old.programs));
    hosts.push_first();
    drop(hosts.daemons[2].take());
    hosts.change(0, "echo 2 | tee a new && rm old");
    hosts.start_alone(2, &old.programs);
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("a", "2\n"), ("new", "2\n"), ("old", "")]);
}

#[test]
#[ignore = "root"]
fn a_node_of_the_last_release_takes_part_and_keeps_its_state_after_the_upgrade() {
    takes_part_and_keeps_its_state(LAST);
}

#[test]
#[ignore = "root"]
fn a_node_of_the_last_release_rolls_no_upgraded_node_back() {
    rolls_no_upgraded_node_back(LAST);
}

/// The first node falls back from version 4 to the version 3 of the second one. The third one has
/// stopped after a push that neither version 3 has.
fn rolled_back() -> Hosts {
    let mut hosts = Hosts::start();
    let old = built(LAST);
    (0..3).for_each(|host| hosts.wipe(host));
    (0..3).for_each(|host| hosts.launch(host, &old.programs));
    hosts.push_first();
    drop(hosts.daemons[1].take());
    hosts.change(2, "echo one | tee a new");
    drop(hosts.daemons[2].take());
    (3..5).for_each(|content| hosts.change(0, &format!("echo {content} >old")));
    hosts.start_alone(1, &old.programs);
    (2..4).for_each(|content| hosts.change(1, &format!("echo {content} >b")));
    hosts.launch(0, &old.programs);
    hosts.until(0, "cluster-files status", |ran| ran.stdout.contains("version 3"));
    hosts.until(0, "true", |_| hosts.contents("b")[0] == "3\n");
    hosts
}

mod long {
    // Release 0.3 is the first one with `cluster-files`. It has no history and sends no notes.
    use lab::old_release::THIRD;

    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_node_of_release_0_3_takes_part_and_keeps_its_state_after_the_upgrade() {
        takes_part_and_keeps_its_state(THIRD);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_of_release_0_3_rolls_no_upgraded_node_back() {
        rolls_no_upgraded_node_back(THIRD);
    }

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

    #[test]
    #[ignore = "root"]
    fn the_logs_of_a_node_of_the_last_release_that_has_dropped_a_version_cause_no_conflict() {
        let mut hosts = Hosts::start();
        let old = built(LAST);
        (0..3).for_each(|host| hosts.wipe(host));
        (0..3).for_each(|host| hosts.launch(host, &old.programs));
        hosts.push_first();
        drop(hosts.daemons[1].take());
        hosts.change(2, "echo one | tee a new");
        hosts.start_alone(1, &old.programs);
        (2..4).for_each(|content| hosts.change(1, &format!("echo {content} >b")));
        hosts.launch(0, &old.programs);
        hosts.until(0, "cluster-files log", |ran| ran.stdout.contains("web version 3"));
        hosts.restart(2);
        hosts.has_everywhere(&[("a", "one\n"), ("new", "one\n"), ("b", "3\n")]);
    }

    #[test]
    #[ignore = "root"]
    fn an_upgraded_node_that_was_rolled_back_makes_no_other_node_lose_its_push() {
        let mut hosts = rolled_back();
        hosts.restart(0);
        hosts.restart(2);
        hosts.has_everywhere(&[("a", "one\n"), ("new", "one\n"), ("b", "3\n")]);
    }

    #[test]
    #[ignore = "root"]
    fn a_push_stays_if_only_a_node_that_was_rolled_back_has_the_agreed_version() {
        let mut hosts = rolled_back();
        drop(hosts.daemons[1].take());
        hosts.restart(2);
        hosts.until(2, "cluster-files status", |ran| ran.stdout.contains("keeps its own edit"));
        assert_eq!([&hosts.contents("a")[2], &hosts.contents("new")[2]], ["one\n"; 2]);
    }
}
