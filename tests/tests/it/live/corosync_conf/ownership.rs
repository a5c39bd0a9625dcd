//! The administrator owns `corosync.conf`: no edit is lost, a reload that has succeeded stays, and
//! the tools report a file that is not in use.

mod history;
mod restart;
mod shared_file;

use super::{Cluster, PCS_THREE, RELOADED};

const RELOAD: &str = "corosync-cfgtool -R";

/// Three nodes with a token timeout of 1000 ms. A `version` of 0 is left out.
fn three(version: u32) -> Cluster {
    let number = if version > 0 { format!("\nconfig_version: {version}") } else { String::new() };
    Cluster::new(&PCS_THREE.replace("token: 5000", &format!("token: 1000{number}")), 3)
}

/// A file with another token timeout, and with version 6 in place of 5.
fn changed(text: &str, token: u32) -> String {
    text.replace("token: 1000", &format!("token: {token}")).replace("_version: 5", "_version: 6")
}

/// A file with only these nodes.
fn with_nodes(text: &str, ids: &[u32]) -> String {
    let (head, _) = text.split_once("nodelist {").expect("it has nodes");
    let (_, tail) = text.split_once("quorum {").expect("it has this section");
    let node = |id: &u32| {
        let links = format!("ring0_addr: 192.168.10.1{id}\nring1_addr: 192.168.11.1{id}");
        format!("node {{\n{links}\nname: node{id}\nnodeid: {id}\n}}\n")
    };
    let nodes: Vec<String> = ids.iter().map(node).collect();
    format!("{head}nodelist {{\n{}}}\nquorum {{{tail}", nodes.concat())
}

/// Hosts with a file that has these nodes, and no `wait_for_all`.
fn listing(ids: &[u32], hosts: usize) -> Cluster {
    let text = PCS_THREE.replace("token: 5000", "token: 1000").replace("wait_for_all: 1", "");
    Cluster::new(&with_nodes(&text, ids), hosts)
}

impl Cluster {
    /// Waits until all hosts have this file, and use its token timeout.
    fn all_use(&self, text: &str, token: u32) {
        (0..3).for_each(|host| drop(self.lab.written(host, self.file(host), |it| it == text)));
        self.lab.shows(&[0, 1, 2], "all votes", |status| status.quorum.present == 3);
        for host in 0..3 {
            assert_eq!(self.key(host, "totem.token"), format!("totem.token (u32) = {token}"));
        }
    }

    /// Whether `cluster status` and `cluster check` print this text.
    pub(super) fn reports(&self, host: usize, text: &str) -> [bool; 2] {
        ["cluster status --full", "cluster check --here"].map(|line| {
            let printed = self.lab.run(host, line).stdout;
            printed.split_whitespace().collect::<Vec<_>>().join(" ").contains(text)
        })
    }

    /// Whether both report that a file of a host is not in use.
    fn reports_unused(&self, host: usize) -> [bool; 2] {
        self.reports(host, "differs from the configuration in use")
    }
}

#[test]
#[ignore = "root"]
fn an_edit_survives_the_reload_of_another_one() {
    let mut cluster = three(0);
    cluster.start_all();
    let [one, other] = [900, 800].map(|token| changed(&cluster.text(0), token));
    assert_eq!(cluster.reports_unused(1), [false; 2]);
    cluster.edit(1, &other);
    assert_eq!(cluster.reports_unused(1), [true; 2]);
    cluster.edit(0, &one);
    for host in [0, 2] {
        assert_eq!(cluster.tool(host, RELOAD).code, Some(7));
    }
    cluster.lab.logged(0, "node 2 refuses: its corosync.conf has other changes");
    assert_eq!(cluster.text(1), other);
    cluster.edit(1, &one);
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    cluster.all_use(&one, 900);
    assert_eq!(cluster.reports_unused(1), [false; 2]);
}

/// Otherwise a partition with the new node could be quorate beside one with the replaced node.
#[test]
#[ignore = "root"]
fn the_replacement_of_a_running_node_is_refused() {
    let mut cluster = three(0);
    cluster.start_all();
    let new = cluster.text(0).replace("node3", "node4").replace("nodeid: 3", "nodeid: 4");
    let new = new.replace("168.10.13", "168.10.14").replace("168.11.13", "168.11.14");
    (0..3).for_each(|host| cluster.edit(host, &new));
    assert_eq!(cluster.tool(0, RELOAD).code, Some(7), "{}", cluster.lab.log(0));
    assert_eq!(cluster.key(0, "nodelist.node.2.nodeid"), "nodelist.node.2.nodeid (u32) = 3");
}

#[test]
#[ignore = "root"]
fn a_reload_is_refused_if_a_member_cannot_write_its_file() {
    let mut cluster = three(5);
    cluster.start_all();
    let obstacle = format!("{}.6.0.new", cluster.file(1).display());
    std::fs::create_dir(&obstacle).expect("the directory is ours");
    let new = changed(&cluster.text(0), 900);
    cluster.edit(0, &new);
    assert_eq!(cluster.tool(0, RELOAD).code, Some(7), "{}", cluster.lab.log(0));
    assert_eq!(cluster.key(0, "totem.token"), "totem.token (u32) = 1000");
    std::fs::remove_dir(&obstacle).expect("the directory is ours");
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    cluster.all_use(&new, 900);
}

/// The three absent nodes could be quorate.
#[test]
#[ignore = "root"]
fn members_without_quorum_do_not_wait_for_a_new_node() {
    let mut cluster = listing(&[1, 2, 3, 4, 5], 2);
    cluster.lab.start(0, &[]);
    cluster.lab.start(1, &[]);
    cluster.lab.agree(&[0, 1]);
    cluster.edit(0, &with_nodes(&cluster.text(0), &[1, 2, 6]));
    assert_eq!(cluster.tool(0, RELOAD).code, Some(7), "{}", cluster.lab.log(0));
    cluster.lab.logged(0, "could make two parts of the cluster quorate");
}

/// `wait_for_all` prevents the quorum.
#[test]
#[ignore = "root"]
fn an_edit_before_the_first_quorum_is_kept_until_a_reload_applies_it() {
    let mut cluster = three(0);
    (0..2).for_each(|host| cluster.lab.start(host, &[]));
    cluster.lab.agree(&[0, 1]);
    cluster.lab.shows(&[0, 1], "no quorum", |it| it.quorum.present == 2 && !it.quorum.quorate);
    // Node 2 restarts, since the text of node 1 wins a tie.
    cluster.lab.terminate(1);
    assert!(cluster.lab.ended(1).success());
    let new = changed(&cluster.text(1), 900);
    cluster.edit(1, &new);
    cluster.lab.start(1, &[]);
    cluster.lab.logged(1, "it has other changes; copy the right file to all nodes, and reload");
    cluster.lab.agree(&[0, 1]);
    assert_eq!(cluster.text(1), new);
    cluster.edit(0, &new);
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    for host in 0..2 {
        let is_used = || cluster.key(host, "totem.token") == "totem.token (u32) = 900";
        cluster.lab.shows(&[host], "the new token", |_| is_used());
    }
}

#[test]
#[ignore = "root"]
fn a_reload_that_gives_the_first_quorum_replaces_the_other_files() {
    let mut cluster = listing(&[1, 2, 3, 4], 2);
    cluster.lab.start(0, &[]);
    cluster.lab.start(1, &[]);
    cluster.lab.agree(&[0, 1]);
    let new = with_nodes(&cluster.text(0), &[1, 2, 3]);
    cluster.edit(0, &new);
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    cluster.lab.shows(&[0, 1], "quorum", |status| status.quorum.quorate);
    cluster.lab.written(1, cluster.file(1), |text| text == new);
}

#[test]
#[ignore = "root"]
fn a_reload_is_refused_if_only_other_members_have_a_new_key() {
    let mut cluster = three(0);
    let keys = [0, 1, 2].map(|host| format!("{}/key{host}", cluster.lab.scratch().display()));
    let write = |host: usize, byte: u8| {
        std::fs::write(&keys[host], [byte; 256]).expect("the directory is ours");
    };
    for (host, key) in keys.iter().enumerate() {
        write(host, 7);
        cluster.lab.start(host, &["--keyfile", key.as_str()]);
    }
    cluster.lab.shows(&[0, 1, 2], "all nodes", |it| it.quorum.quorate && it.releases.len() == 3);
    (1..3).for_each(|host| write(host, 8));
    assert_eq!(cluster.tool(0, RELOAD).code, Some(7), "{}", cluster.lab.log(0));
    write(0, 8);
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
}

#[test]
#[ignore = "root"]
fn a_refused_reload_changes_no_setting() {
    let mut cluster = three(0);
    cluster.start_all();
    let text = cluster.text(0);
    let token = || cluster.key(0, "totem.token");
    cluster.output(0, "corosync-cmapctl -s totem.token u32 2000");
    cluster.edit(1, &text.replace("nodeid: 3", "nodeid: x"));
    for host in 0..2 {
        assert_eq!(cluster.tool(host, RELOAD).code, Some(7));
    }
    cluster.edit(1, &text);
    // The daemon reads no file of this size.
    let users = cluster.file(1).with_file_name("uidgid.d");
    std::fs::create_dir(&users).expect("the directory is ours");
    let large = vec![b'#'; confdb::replica::MAX_TEXT_LEN + 2];
    std::fs::write(users.join("user"), large).expect("the directory is ours");
    for host in 0..2 {
        assert_eq!(cluster.tool(host, RELOAD).code, Some(7));
    }
    assert_eq!(token(), "totem.token (u32) = 2000");
    std::fs::remove_dir_all(&users).expect("the directory is ours");
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    assert_eq!(token(), "totem.token (u32) = 1000");
}

#[test]
#[ignore = "root"]
fn a_lower_version_applies_only_if_all_members_have_it() {
    let mut cluster = three(5);
    cluster.start_all();
    let (old, new) = (cluster.text(0), changed(&cluster.text(0), 900));
    cluster.edit(0, &new);
    cluster.output(0, RELOAD);
    cluster.all_use(&new, 900);
    cluster.edit(0, &old);
    assert_eq!(cluster.tool(0, RELOAD).code, Some(7));
    cluster.lab.logged(0, "its corosync.conf is older than the one in use");
    assert_eq!(cluster.tool(1, RELOAD).code, Some(7), "the file of node 1 would be ignored");
    cluster.edit(0, &new.replace("nodeid: 3", "nodeid: x"));
    assert_eq!(cluster.tool(1, RELOAD).code, Some(7), "the file of node 1 is invalid");
    (0..3).for_each(|host| cluster.edit(host, &old));
    assert_eq!(cluster.output(0, RELOAD), RELOADED);
    cluster.all_use(&old, 1000);
}

mod long {
    use lab::old_release::former;

    use super::super::{Cluster, PCS_TWO};
    use super::{RELOAD, RELOADED, changed, listing, three, with_nodes};

    #[test]
    #[ignore = "root"]
    fn a_reload_stays_when_a_quorum_starts_with_the_older_file() {
        for version in [0, 5] {
            let mut cluster = three(version);
            cluster.start_all();
            (1..3).for_each(|host| cluster.stop(host));
            cluster.lab.agree(&[0]);
            let new = changed(&cluster.text(0), 900);
            cluster.edit(0, &new);
            assert_eq!(cluster.output(0, RELOAD), RELOADED);
            cluster.stop(0);
            (1..3).for_each(|host| cluster.lab.start(host, &[]));
            cluster.lab.agree(&[1, 2]);
            cluster.lab.start(0, &[]);
            cluster.all_use(&new, 900);
        }
    }

    /// A site loses power while its second node is in repair, and that node returns first.
    #[test]
    #[ignore = "root"]
    fn a_reload_stays_when_the_witness_votes_for_the_node_with_the_older_file() {
        let device = "device {\nvotes: 1\nmodel: net\nnet {\nhost: 192.168.10.13\ntls: off\n}\n}";
        for number in ["", "\nconfig_version: 5"] {
            let text = PCS_TWO.replace("version: 2", &format!("version: 2\ntoken: 1000{number}"));
            let text = text.replace("two_node: 1", device);
            let mut cluster = Cluster::new(&text, 3);
            let vote_for = |cluster: &Cluster, host: usize| {
                cluster.lab.agree(&[host]);
                cluster.launch(host, "corosync-qdevice", "");
                cluster.lab.shows(&[host], "quorum", |status| status.quorum.quorate);
            };
            cluster.launch(2, "corosync-qnetd", "-s off");
            (0..2).for_each(|host| cluster.lab.start(host, &[]));
            cluster.lab.agree(&[0, 1]);
            cluster.stop(1);
            vote_for(&cluster, 0);
            let new = changed(&cluster.text(0), 900);
            cluster.edit(0, &new);
            assert_eq!(cluster.output(0, RELOAD), RELOADED);
            cluster.stop(0);
            cluster.lab.start(1, &[]);
            vote_for(&cluster, 1);
            cluster.lab.start(0, &[]);
            cluster.lab.written(1, cluster.file(1), |text| text == new);
            cluster.lab.agree(&[0, 1]);
            assert_eq!(cluster.key(1, "totem.token"), "totem.token (u32) = 900");
            assert_eq!(cluster.text(0), new);
        }
    }

    #[test]
    #[ignore = "root"]
    fn the_tools_report_each_input_until_the_reload() {
        let mut cluster = three(0);
        cluster.start_all();
        cluster.lab.shows(&[0, 1, 2], "all", |it| it.quorum.quorate && it.releases.len() == 3);
        let reload = |name: &str| {
            assert_eq!(cluster.reports(0, &format!("in use: {name}")), [true; 2], "{name}");
            assert_eq!(cluster.output(0, RELOAD), RELOADED);
            assert_eq!(cluster.reports_unused(0), [false; 2], "{name}");
        };
        let users = cluster.file(0).with_file_name("uidgid.d");
        std::fs::create_dir(&users).expect("the directory is ours");
        std::fs::write(users.join("user"), "uidgid {\nuid: 1001\n}\n").expect("it is ours");
        // A write to the map applies no other input, and needs none.
        cluster.output(0, "corosync-cmapctl -s totem.token u32 2000");
        assert!(!cluster.output(0, "corosync-cmapctl").contains("uidgid.config.uid.1001"));
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        std::fs::write(users.join("other"), "uidgid {\nuid: 1002\n}\n").expect("it is ours");
        reload("uidgid.config.uid.1002");
        let key = cluster.lab.scratch().join("authkey");
        std::fs::write(&key, [8; 256]).expect("it is ours");
        reload("the key");
        std::fs::remove_file(&key).expect("it is ours");
        cluster.output(0, "corosync-cmapctl -s totem.token u32 2000");
        assert_eq!(cluster.key(0, "uidgid.config.uid.1001"), "uidgid.config.uid.1001 (u8) = 1");
        std::fs::write(&key, [8; 256]).expect("it is ours");
        reload("totem.token");
    }

    #[test]
    #[ignore = "root"]
    fn a_revision_of_a_former_cluster_does_not_make_a_file_newer() {
        let mut cluster = listing(&[1, 2, 3], 3);
        let lib = cluster.lab.home(2).dir().join("lib");
        std::fs::create_dir_all(&lib).expect("the directory is ours");
        std::fs::write(lib.join("corosync.version"), format!("0.6 {}\n", "0".repeat(64)))
            .expect("the directory is ours");
        (0..2).for_each(|host| cluster.lab.start(host, &[]));
        cluster.lab.shows(&[0, 1], "quorum", |status| status.quorum.quorate);
        cluster.lab.start(2, &[]);
        cluster.stop(2);
        cluster.lab.agree(&[0, 1]);
        let new = changed(&cluster.text(0), 900);
        cluster.edit(0, &new);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.lab.start(2, &[]);
        cluster.all_use(&new, 900);
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_in_a_partition_without_quorum_stays_after_the_merge() {
        let mut cluster = three(5);
        cluster.start_all();
        cluster.lab.plug(0, 1, false);
        cluster.lab.cut(0);
        cluster.lab.agree(&[0]);
        let new = changed(&cluster.text(0), 900);
        cluster.edit(0, &new);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.lab.agree(&[1, 2]);
        cluster.lab.heal(0);
        cluster.all_use(&new, 900);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_that_was_down_keeps_its_edit_and_joins() {
        let mut cluster = three(0);
        cluster.start_all();
        cluster.stop(2);
        let [one, other] = [900, 800].map(|token| changed(&cluster.text(0), token));
        cluster.edit(0, &one);
        cluster.output(0, RELOAD);
        cluster.edit(2, &other);
        for _ in 0..2 {
            cluster.lab.start(2, &[]);
            cluster.lab.shows(&[2], "quorum", |status| status.quorum.quorate);
            cluster.lab.logged(2, "stays as it is: it has other changes");
            assert_eq!(cluster.reports_unused(2), [true; 2]);
            crate::live::faults::until_shown(&cluster.lab, 0, "node3 reported that a file differs");
            cluster.stop(2);
        }
        assert_eq!([0, 2].map(|host| cluster.text(host)), [one, other]);
    }

    #[test]
    #[ignore = "root"]
    fn the_members_remember_the_removal_of_the_node_that_was_asked() {
        let mut cluster = three(0);
        cluster.start_all();
        let old = cluster.text(0);
        let start = old.rfind("    node {").expect("it has nodes");
        let end = start + old[start..].find("}\n").expect("the node ends") + 2;
        let new = format!("{}{}", &old[..start], &old[end..]);
        (0..3).for_each(|host| cluster.edit(host, &new));
        assert_eq!(cluster.output(2, RELOAD), RELOADED);
        cluster.lab.logged(2, "will be used when node3 has stopped");
        assert_eq!(cluster.reports_unused(0), [true; 2]);
        cluster.stop(2);
        cluster.lab.shows(&[0, 1], "two votes", |status| status.quorum.expected == 2);
        assert_eq!(cluster.reports_unused(0), [false; 2]);
    }

    #[test]
    #[ignore = "root"]
    fn an_addition_waits_until_enough_new_nodes_have_started() {
        let mut cluster = listing(&[1], 3);
        cluster.lab.start(0, &[]);
        cluster.lab.shows(&[0], "quorum", |status| status.quorum.quorate);
        let new = with_nodes(&cluster.text(0), &[1, 2, 3, 4]);
        (0..3).for_each(|host| cluster.edit(host, &new));
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.lab.start(1, &[]);
        cluster.lab.shows(&[0], "two", |it| it.synchronized && it.ring_members.len() == 2);
        // This request waits for the attempt that the new ring has caused.
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.lab.shows(&[0], "one vote", |it| it.quorum.quorate && it.quorum.expected == 1);
        cluster.lab.start(2, &[]);
        cluster.lab.shows(&[0, 1, 2], "four", |it| it.quorum.quorate && it.quorum.expected == 4);
    }

    #[test]
    #[ignore = "root"]
    fn a_removal_keeps_waiting_in_a_partition_without_quorum() {
        let mut cluster = listing(&[1, 2, 3, 4, 5], 5);
        cluster.start_all();
        let new = with_nodes(&cluster.text(0), &[1, 2, 3]);
        (0..3).for_each(|host| cluster.edit(host, &new));
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.lab.plug(0, 1, false);
        cluster.lab.cut(0);
        cluster.lab.agree(&[0]);
        // This job waits for the check of a proposed text.
        cluster.output(0, "corosync-cmapctl -s totem.token u32 1100");
        assert_eq!(cluster.key(0, "nodelist.node.4.nodeid"), "nodelist.node.4.nodeid (u32) = 5");
        cluster.lab.heal(0);
        cluster.lab.agree(&[0, 1, 2, 3, 4]);
        (3..5).for_each(|host| cluster.stop(host));
        cluster.lab.shows(&[0, 1, 2], "three votes", |status| status.quorum.expected == 3);
    }

    #[test]
    #[ignore = "root"]
    fn a_restored_file_withdraws_a_waiting_removal() {
        for restored in [&[0, 1, 2][..], &[1]] {
            let mut cluster = listing(&[1, 2, 3], 3);
            cluster.start_all();
            cluster.lab.shows(&[0, 1, 2], "the releases of all", |it| it.releases.len() == 3);
            let old = cluster.text(0);
            (0..3).for_each(|host| cluster.edit(host, &with_nodes(&old, &[1, 2])));
            assert_eq!(cluster.output(1, RELOAD), RELOADED);
            // The second reload follows the message that makes the members remember the first.
            assert_eq!(cluster.output(0, RELOAD), RELOADED);
            for &host in restored {
                cluster.edit(host, &old);
            }
            cluster.stop(2);
            (0..2).for_each(|host| cluster.lab.logged(host, "the waiting reload is withdrawn"));
            cluster.lab.shows(&[0, 1], "three votes", |status| status.quorum.expected == 3);
            assert_eq!(cluster.text(1), old);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_member_that_was_cut_off_learns_of_a_withdrawal() {
        let mut cluster = listing(&[1, 2, 3, 4], 4);
        cluster.start_all();
        cluster.lab.shows(&[0, 1, 2, 3], "the releases of all", |it| it.releases.len() == 4);
        let old = cluster.text(0);
        (0..3).for_each(|host| cluster.edit(host, &with_nodes(&old, &[1, 2, 3])));
        // The second reload follows the message that makes the members remember the first.
        (0..2).for_each(|_| assert_eq!(cluster.output(0, RELOAD), RELOADED));
        cluster.lab.plug(0, 1, false);
        cluster.lab.cut(0);
        cluster.lab.agree(&[1, 2, 3]);
        (1..3).for_each(|host| cluster.edit(host, &old));
        assert_eq!(cluster.output(1, RELOAD), RELOADED);
        cluster.lab.heal(0);
        cluster.lab.agree(&[0, 1, 2, 3]);
        cluster.stop(3);
        cluster.lab.logged(0, "the waiting reload is withdrawn");
        cluster.lab.shows(&[0, 1, 2], "four votes", |status| status.quorum.expected == 4);
        assert_eq!(cluster.text(1), old);
    }

    #[test]
    #[ignore = "root"]
    fn a_failed_write_is_repeated() {
        let mut cluster = three(5);
        cluster.start_all();
        cluster.stop(1);
        cluster.lab.agree(&[0, 2]);
        let obstacle = format!("{}.6.0.new", cluster.file(1).display());
        std::fs::create_dir(&obstacle).expect("the directory is ours");
        let new = changed(&cluster.text(0), 900);
        cluster.edit(0, &new);
        cluster.output(0, RELOAD);
        cluster.lab.start(1, &[]);
        cluster.lab.logged(1, "could not be written to the file");
        std::fs::remove_dir(&obstacle).expect("the directory is ours");
        cluster.all_use(&new, 900);
    }

    #[test]
    #[ignore = "root"]
    fn the_refusal_of_an_lms_witness_names_its_votes() {
        // With `wait_for_all`, the stopped node could not be quorate, and the reload is accepted.
        let mut cluster = listing(&[1, 2, 3], 3);
        cluster.start_all();
        cluster.stop(2);
        cluster.lab.agree(&[0, 1]);
        let device = "device {\nmodel: net\nnet {\nhost: 192.168.10.13\nalgorithm: lms\n}\n}";
        cluster.edit(0, &cluster.text(0).replace("quorum {", &format!("quorum {{\n{device}")));
        assert_eq!(cluster.tool(0, RELOAD).code, Some(7));
        cluster.lab.logged(0, "have 3 and need 3, with the votes of the quorum device");
    }

    #[test]
    #[ignore = "root"]
    fn a_token_timeout_in_the_map_keeps_a_paused_node() {
        let mut cluster = three(0);
        cluster.start_all();
        cluster.lab.shows(&[0, 1, 2], "the releases of all", |status| status.releases.len() == 3);
        for host in 0..3 {
            cluster.output(host, "corosync-cmapctl -s totem.token u32 20000");
        }
        let mut watch = cluster.lab.watch(0);
        let paused = cluster.lab.pause(2);
        assert!(watch.is_quiet(std::time::Duration::from_secs(8)), "{}", cluster.lab.log(0));
        drop(paused);
        cluster.output(0, "corosync-cmapctl -s quorum.expected_votes u32 5");
        cluster.lab.shows(&[0, 1, 2], "five votes", |status| status.quorum.expected == 5);
    }

    /// Corosync can keep the programs of such a node in their groups, which stops Proxmox VE.
    #[test]
    #[ignore = "root"]
    fn a_node_with_an_old_file_that_joins_and_ends_leaves_no_member_in_a_group() {
        let mut cluster = three(5);
        cluster.start_all();
        let (old, new) = (cluster.text(0), changed(&cluster.text(0), 900));
        cluster.edit(0, &new);
        cluster.output(0, RELOAD);
        cluster.all_use(&new, 900);
        let join = |cluster: &Cluster, host: usize| {
            let mut program = cluster.lab.connect(host).expect("the daemon runs");
            program.join_group(b"pve", 1, false).expect("the group is open");
            program
        };
        let mut stay = [0, 1].map(|host| join(&cluster, host));
        cluster.lab.kill(2);
        cluster.lab.plug(2, 1, false);
        // The node ends at each stage: the new ring, the old text, the membership.
        for stage in 0..6 {
            cluster.lab.agree(&[0, 1]);
            cluster.edit(2, &old);
            cluster.lab.cut(2);
            cluster.lab.start(2, &[]);
            cluster.lab.agree(&[2]);
            let _program = join(&cluster, 2);
            let mut watch = cluster.lab.watch(0);
            cluster.lab.heal(2);
            match stage % 3 {
                0 => {
                    // No notice is sent before the end of the state exchange.
                    let deadline = std::time::Instant::now() + lab::TIMEOUT;
                    while stay[0].status().expect("the daemon runs").ring_members.len() < 3 {
                        assert!(std::time::Instant::now() < deadline, "the node does not join");
                    }
                }
                1 => cluster.lab.wait_for_version(&[2], 6),
                _ => drop(watch.members(&[0, 1, 2])),
            }
            cluster.lab.kill(2);
            cluster.lab.shows(&[0, 1], "two", |it| it.synchronized && it.ring_members.len() == 2);
            for program in &mut stay {
                let members = program.group_members(b"pve").expect("the daemon runs");
                assert_eq!(members.iter().map(|it| it.node).collect::<Vec<_>>(), [1, 2]);
            }
        }
    }

    #[test]
    #[ignore = "root"]
    fn nodes_of_the_last_release_follow_and_are_upgraded() {
        let (mut cluster, last) = (three(0), former());
        (1..3).for_each(|host| cluster.lab.install(host, &last.programs));
        cluster.start_all();
        let first = cluster.text(0);
        for (host, token) in [(0, 900), (1, 800), (2, 700)] {
            // Release 0.4 records the new file after it has written it, and a stop does not wait.
            if host > 0 {
                cluster.lab.logged(host, &format!("has version 0.{} now", 2 * host));
            }
            // One node after the other is upgraded, and misses a reload.
            cluster.stop(host);
            let (other, new) = ((host + 1) % 3, changed(&first, token));
            cluster.edit(other, &new);
            assert_eq!(cluster.output(other, RELOAD), RELOADED);
            cluster.lab.install(host, &lab::programs());
            cluster.lab.start(host, &[]);
            cluster.all_use(&new, token);
            let new = changed(&first, token + 50);
            cluster.edit(host, &new);
            assert_eq!(cluster.output(host, RELOAD), RELOADED);
            cluster.all_use(&new, token + 50);
        }
    }
}
