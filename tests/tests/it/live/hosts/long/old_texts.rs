//! Old copies of `cluster.conf` and of the access list bring no credential back.

use super::Site;

/// The manual's way to change the key of a member.
#[test]
#[ignore = "root"]
fn an_old_text_and_a_damaged_list_bring_no_revoked_key_back() {
    let _alone = lab::alone();
    let mut site = Site::new(3);
    site.authorize(1, &[2, 3]);
    site.ok(1, "cluster setup web node1 node2 node3");
    site.ok(1, "cp /etc/cluster/cluster.conf /run/old");
    site.ok(3, "mv /etc/cluster/ssh_key /run");
    site.ok(1, "cluster key revoke");
    let is_refused = "! ssh -o BatchMode=yes -i /run/ssh_key node2 true";
    site.ok(3, is_refused);

    site.ok(2, "truncate -s 50 /etc/cluster/ssh_list");
    let found = site.exits(1, 1, "cluster check");
    assert!(found.contains("node2: /etc/cluster/ssh_list is missing or damaged"), "{found}");
    site.ok(1, "cluster key ssh && cluster check");

    site.ok(2, "truncate -s 50 /etc/cluster/ssh_list");
    let old = r#"sed 's/config_version="[0-9]*"/config_version="99"/' /run/old"#;
    site.ok(1, &format!("{old} >/etc/cluster/cluster.conf && cman_tool version -r"));
    site.until(2, "grep 'config_version=.99' /etc/cluster/cluster.conf");
    site.start(2, "access", "exec cluster key watch");
    site.until(2, "grep '\"version\":99' /etc/cluster/ssh_list");
    site.ok(3, is_refused);
    assert!(site.has_shell(3, 2));
}

/// The manual's change of the key by hand, on hosts that have kept the first file.
#[test]
#[ignore = "root"]
fn an_old_text_that_names_an_earlier_key_file_is_reported() {
    let _alone = lab::alone();
    let site = Site::new(2);
    site.authorize(1, &[2]);
    site.ok(1, "cluster setup web node1 node2");
    (1..=2).for_each(|host| drop(site.ok(host, "cp /etc/cluster/cluster.conf /run/old")));
    site.ok(1, &format!("CLUSTER_SSH=ssh; {}", super::super::NEW_KEY));
    // The exchange does the work of `cluster-access.service`.
    site.ok(1, "cluster key revoke && cluster key ssh && cluster check");
    let restore = "cman_tool -w leave force && cp /run/old /etc/cluster/cluster.conf";
    (1..=2).for_each(|host| drop(site.ok(host, restore)));
    (1..=2).for_each(|host| drop(site.ok(host, super::START)));
    site.ok(1, "cluster wait");
    let found = site.exits(1, 1, "cluster check");
    assert!(found.contains("it accepts a revoked key of the ring"), "{found}");
    site.ok(1, "cluster key revoke && cluster check");
}
