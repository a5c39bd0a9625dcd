//! Clusters on hosts with other paths, or with the files of a former cluster.

use super::Site;

#[test]
#[ignore = "root"]
fn a_configuration_at_another_path_is_set_up_and_destroyed() {
    let _alone = lab::alone();
    let site = Site::new(2);
    site.authorize(1, &[2]);
    let path =
        "mkdir /etc/ha; echo COROSYNC_CLUSTER_CONFIG_FILE=/etc/ha/my.conf >/etc/default/cman";
    (1..=2).for_each(|host| drop(site.ok(host, path)));
    site.ok(1, "cluster setup web node1 node2");
    site.ok(2, "test -e /etc/ha/my.conf.1 && ! test -e /etc/cluster/cluster.conf");
    site.ok(1, "cluster destroy web");
    let left = "find /etc/cluster /etc/ha -type f | grep -v lock; :";
    assert_eq!([1, 2].map(|host| site.ok(host, left)), ["", ""]);
}

#[test]
#[ignore = "root"]
fn a_new_cluster_on_fewer_hosts_warns_of_the_one_that_keeps_the_key() {
    let _alone = lab::alone();
    let site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3");
    (1..=3).for_each(|host| drop(site.ok(host, "cman_tool -w leave force")));
    let output = site.ok(1, "cluster setup web node1 node2 --overwrite");
    assert!(output.contains("WARNING node3: it was a node of the former cluster"), "{output}");
    site.ok(1, "cp /etc/cluster/key /run && cluster key revoke && ! cmp /run/key /etc/cluster/key");
    assert!(!site.has_shell(3, 1));
}

/// `node2` has the files of another cluster, and the other hosts have used this one.
fn with_a_foreign_host() -> Site {
    let site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3 && cp /etc/cluster/key /run");
    (1..=3).for_each(|host| drop(site.ok(host, "cman_tool -w leave force")));
    site.ok(2, "sed -i 's/name=.web./name=\"other\"/' /etc/cluster/cluster.conf");
    let refused = site.exits(3, 1, "cluster setup web node1 node2 node3 --overwrite");
    assert!(refused.contains("cluster replace NODE --overwrite; for a new one, move"), "{refused}");
    site
}

#[test]
#[ignore = "root"]
fn a_setup_that_must_guess_names_how_to_keep_the_cluster() {
    let _alone = lab::alone();
    let site = with_a_foreign_host();
    site.ok(1, super::START);
    site.ok(3, super::START);
    site.ok(1, "cluster wait node1 node3 && cluster replace node2 --overwrite");
    site.ok(1, "cluster key revoke && ! cmp /run/key /etc/cluster/key && cluster check");
    site.await_members(2, 3);
}

#[test]
#[ignore = "root"]
fn a_setup_that_must_guess_names_how_to_make_a_new_cluster() {
    let _alone = lab::alone();
    let site = with_a_foreign_host();
    for host in [1, 3] {
        site.ok(host, "mv /etc/cluster/cluster.conf /run");
    }
    site.ok(1, "cluster setup web node1 node2 node3 --overwrite");
    site.ok(1, "cluster key revoke && ! cmp /run/key /etc/cluster/key && cluster check");
    site.await_members(2, 3);
}

#[test]
#[ignore = "root"]
fn apply_names_the_lines_of_the_administrator_that_let_a_dropped_host_in() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.authorize(3, &[2]);
    site.ok(1, "cluster setup web node1 node2 node3");
    site.switch_off(3);
    site.await_members(1, 2);
    let text = "cluster config show | grep -v 'clusternode name=.node3' >/run/two";
    let output = site.ok(1, &format!("{text} && cluster apply /run/two"));
    let line = "WARNING node2: the old host of node3 can still log in there: /var/lib/root/.ssh/\
                authorized_keys:2";
    assert!(output.contains(line), "{output}");
}

#[test]
#[ignore = "root"]
fn a_host_in_fips_mode_gets_another_type_of_key() {
    let _alone = lab::alone();
    let site = Site::new(2);
    site.authorize(1, &[2]);
    // In FIPS mode, ssh-keygen refuses this type.
    let fips = r#"cp /usr/bin/ssh-keygen /run && cd /run && echo '#!/bin/sh
        case "$*" in *"-t ed25519"*) exit 255;; esac; exec /run/ssh-keygen "$@"' >fips &&
        chmod +x fips && mount --bind fips /usr/bin/ssh-keygen"#;
    site.ok(2, fips);
    site.ok(1, "cluster setup web node1 node2");
    site.ok(2, "grep ^ecdsa /etc/cluster/ssh_key.pub && cluster check");
}

#[test]
#[ignore = "root"]
fn setup_add_and_apply_set_the_state_of_a_former_cluster_aside() {
    let _alone = lab::alone();
    let site = Site::new(4);
    site.authorize(1, &[2, 3, 4]);
    let store = "mkdir -p /var/lib/cluster/files/old && cd /var/lib/cluster && touch files/old/log";
    (2..=4).for_each(|host| drop(site.ok(host, store)));
    let describe = "cluster config show | sed 's,</clusternodes>,\
                    <clusternode name=\"node4\" nodeid=\"4\"/>&,' >/run/four";
    for (host, line) in [
        (2, "cluster setup web node1 node2"),
        (3, "cluster add node3"),
        (4, &format!("{describe} && cluster apply /run/four")),
    ] {
        let output = site.ok(1, line);
        assert!(output.contains(&format!("WARNING node{host}: its stored state")), "{output}");
        assert!(!output.contains("node1: its stored state"), "{output}");
        site.ok(host, "cd /var/lib/cluster && test -e former.*/files/old/log && ! test -e files");
    }
    site.ok(1, "cluster remove node4");
    site.ok(4, "! ls /var/lib/cluster | grep former");
}

#[test]
#[ignore = "root"]
fn a_register_that_waits_is_a_warning_only_if_files_need_it() {
    let _alone = lab::alone();
    let mut site = Site::new(2);
    site.authorize(1, &[2]);
    site.ok(1, "cluster setup web node1 node2");
    site.switch_off(2);
    site.until(1, "cluster status --full | grep 'NOTE .*the register waits for a proof'");
    site.ok(1, "! cluster check --here | grep register");
    let files = "<files><group name=\"a\"><include path=\"/srv/a\"/></group></files>";
    site.ok(1, &format!("cluster config show | sed 's,</cluster>,{files}&,' >/run/new"));
    site.ok(1, "cluster config restore --force /run/new");
    site.until(1, "cluster status --json | grep '\"code\":\"register_waits\"'");
    site.shows(1, "cluster check --here", "WARNING node1: the register waits for a proof");
    site.shows(1, "cluster check", "register: possibly behind on node1; unknown on node2\n");
}
