//! Files and settings that change several times, while nodes stop and return.

mod long {
    use std::fs;

    use super::super::{Cluster, RELOAD, RELOADED, changed, listing, three, with_nodes};

    /// Puts a file on these hosts, and reloads on the first one.
    fn reload(cluster: &Cluster, hosts: &[usize], text: &str) {
        for &host in hosts {
            cluster.edit(host, text);
        }
        assert_eq!(cluster.output(hosts[0], RELOAD), RELOADED);
    }

    /// Starts the third node, whose file must neither apply nor be replaced.
    fn assert_third_keeps_its_file(cluster: &mut Cluster) {
        let files = [0, 1, 2].map(|host| cluster.text(host));
        let token = cluster.key(0, "totem.token");
        cluster.lab.start(2, &[]);
        cluster.lab.logged(2, "stays as it is: it has other changes");
        cluster.lab.shows(&[0, 1, 2], "all votes", |status| status.quorum.present == 3);
        assert_eq!(cluster.reports_unused(2), [true; 2]);
        assert_eq!([0, 1, 2].map(|host| cluster.text(host)), files);
        assert_eq!(cluster.key(2, "totem.token"), token);
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_follows_a_symbolic_link_that_has_changed() {
        let mut cluster = three(0);
        let old = cluster.text(0);
        let [new, last] = [900, 800].map(|token| changed(&old, token));
        let links = [0, 1, 2].map(|host| cluster.file(host).to_owned());
        let link = |name: &str, text: &str| {
            for link in &links {
                fs::write(link.with_file_name(name), text).expect("the directory is ours");
                fs::remove_file(link).expect("the directory is ours");
                std::os::unix::fs::symlink(name, link).expect("the directory is ours");
            }
        };
        link("v1.conf", &old);
        cluster.start_all();
        link("v2.conf", &new);
        assert_eq!(cluster.reports_unused(0), [true; 2]);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.all_use(&new, 900);
        // Like `sed -i`, this replaces the link by a file.
        fs::remove_file(&links[0]).expect("the directory is ours");
        cluster.edit(0, &last);
        assert_eq!(cluster.output(0, RELOAD), RELOADED);
        cluster.all_use(&last, 800);
        assert!(links[1].is_symlink());
        assert_eq!(fs::read_to_string(links[1].with_file_name("v1.conf")).ok(), Some(old));
    }

    #[test]
    #[ignore = "root"]
    fn an_edit_does_not_apply_if_the_cluster_has_changed_and_gone_back() {
        let mut cluster = three(0);
        cluster.start_all();
        let (old, new) = (cluster.text(0), changed(&cluster.text(0), 900));
        reload(&cluster, &[2, 0, 1], &new);
        cluster.stop(2);
        cluster.lab.agree(&[0, 1]);
        reload(&cluster, &[0, 1, 2], &old);
        reload(&cluster, &[0, 1], &new);
        assert_third_keeps_its_file(&mut cluster);
    }

    #[test]
    #[ignore = "root"]
    fn more_reloads_in_the_past_do_not_replace_the_text_of_the_members() {
        let mut cluster = listing(&[1, 2, 3], 3);
        cluster.start_all();
        let old = cluster.text(0);
        (0..2).for_each(|host| cluster.stop(host));
        cluster.lab.agree(&[2]);
        for token in [900, 800] {
            reload(&cluster, &[2], &changed(&old, token));
        }
        cluster.stop(2);
        (0..2).for_each(|host| cluster.lab.start(host, &[]));
        cluster.lab.shows(&[0, 1], "quorum", |status| status.quorum.quorate);
        reload(&cluster, &[0, 1], &changed(&old, 700));
        assert_third_keeps_its_file(&mut cluster);
    }

    #[test]
    #[ignore = "root"]
    fn a_reload_after_a_restore_outranks_the_versions_before() {
        for is_cold_start in [false, true] {
            let mut cluster = three(5);
            cluster.start_all();
            let old = cluster.text(0);
            reload(&cluster, &[0, 1, 2], &changed(&old, 900));
            reload(&cluster, &[0, 1, 2], &old);
            for host in 0..3 {
                let stored = cluster.lab.home(host).dir().join("lib/corosync.version");
                cluster.lab.written(host, &stored, |line| line.starts_with("6.1 "));
            }
            (0..3).for_each(|host| cluster.stop(host));
            for host in 0..2 {
                cluster.edit(host, &old.replace("_version: 5", "_version: 4"));
                cluster.lab.start(host, &[]);
            }
            cluster.lab.shows(&[0, 1], "both", |it| it.synchronized && it.releases.len() == 2);
            let new = old.replace("token: 1000", "token: 800");
            reload(&cluster, &[0, 1], &new);
            if is_cold_start {
                (0..2).for_each(|host| cluster.stop(host));
            }
            cluster.lab.start(2, &[]);
            if is_cold_start {
                (0..2).for_each(|host| cluster.lab.start(host, &[]));
            }
            cluster.all_use(&new, 800);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_waiting_removal_does_not_replace_a_restored_file() {
        for restarts in [true, false] {
            let mut cluster = three(5);
            cluster.start_all();
            cluster.lab.shows(&[0, 1, 2], "all", |it| it.quorum.quorate && it.releases.len() == 3);
            let old = cluster.text(0);
            // The second reload follows the message that makes the members remember the first.
            for _ in 0..2 {
                reload(&cluster, &[0, 1, 2], &with_nodes(&changed(&old, 900), &[1, 2]));
            }
            cluster.edit(1, &old);
            if restarts {
                cluster.stop(1);
                cluster.lab.start(1, &[]);
                cluster.lab.agree(&[0, 1, 2]);
                cluster.lab.shows(&[0, 1, 2], "the releases of all", |it| it.releases.len() == 3);
            } else {
                assert_eq!(cluster.tool(1, RELOAD).code, Some(7));
            }
            cluster.stop(2);
            cluster.lab.logged(0, "the waiting reload is withdrawn");
            cluster.lab.agree(&[0, 1]);
            assert_eq!(cluster.tool(1, RELOAD).code, Some(7));
            cluster.lab.logged(1, "node 2 has another corosync.conf");
            cluster.lab.shows(&[0, 1], "three votes", |status| status.quorum.expected == 3);
            assert_eq!(cluster.text(1), old);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_removal_fails_if_only_the_removed_node_has_the_file() {
        let mut cluster = three(5);
        cluster.start_all();
        cluster.lab.shows(&[0, 1, 2], "all", |it| it.quorum.quorate && it.releases.len() == 3);
        cluster.edit(2, &with_nodes(&changed(&cluster.text(2), 900), &[1, 2]));
        for host in [0, 2] {
            assert_eq!(cluster.tool(host, RELOAD).code, Some(7));
            cluster.lab.logged(host, "no remaining member has that file");
        }
        // Proxmox VE may reload before all remaining members have the file.
        cluster.edit(0, &cluster.text(2));
        assert_eq!(cluster.tool(0, RELOAD).code, Some(7));
        cluster.lab.logged(0, "node 2 has another corosync.conf");
        cluster.edit(1, &cluster.text(2));
        cluster.stop(2);
        cluster.lab.shows(&[0, 1], "two votes", |status| status.quorum.expected == 2);
    }

    #[test]
    #[ignore = "root"]
    fn the_tools_report_votes_that_were_set_at_run_time() {
        let mut cluster = three(0);
        cluster.start_all();
        cluster.lab.shows(&[0, 1, 2], "all", |it| it.quorum.quorate && it.releases.len() == 3);
        let is_clean = || cluster.reports(0, "the votes differ") == [false; 2];
        assert!(is_clean());
        for (line, difference) in [
            ("corosync-cmapctl -s quorum.expected_votes u32 5", "5 are expected instead of 3"),
            ("corosync-quorumtool -v 3", "node1 has 3 instead of 1"),
        ] {
            cluster.output(0, line);
            assert_eq!(cluster.reports(0, difference), [true; 2], "{line}");
            cluster.output(0, "corosync-quorumtool -v 1");
            cluster.output(0, "corosync-quorumtool -e 3");
            assert!(is_clean(), "{line}");
        }
    }
}
