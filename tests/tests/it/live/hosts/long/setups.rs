//! Clusters on hosts with other paths, or with the files of a former cluster.

use super::Site;

#[test]
fn a_configuration_at_another_path_is_set_up_and_destroyed() {
    let _alone = lab::alone();
    let Some(site) = Site::new(2) else { return };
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
fn a_new_cluster_on_fewer_hosts_warns_of_the_one_that_keeps_the_key() {
    let _alone = lab::alone();
    let Some(site) = Site::new(3) else { return };
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3");
    (1..=3).for_each(|host| drop(site.ok(host, "cman_tool -w leave force")));
    let output = site.ok(1, "cluster setup web node1 node2 --overwrite");
    assert!(output.contains("WARNING node3: it was a node of the former cluster"), "{output}");
    site.ok(1, "cp /etc/cluster/key /run && cluster key revoke && ! cmp /run/key /etc/cluster/key");
    assert!(!site.has_shell(3, 1));
}
