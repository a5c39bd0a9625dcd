//! Hosts whose accounts have different numbers. Each daemon has an `/etc` of its own.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};

use super::Hosts;
use super::etc::ACL;

/// The third host has no user `web`.
const USERS: [&str; 3] = [
    "root:x:0:0::/:\nweb:x:1000:0::/:\nother:x:1001:0::/:\n",
    "root:x:0:0::/:\nother:x:1000:0::/:\nweb:x:1001:0::/:\n",
    "root:x:0:0::/:\nother:x:1001:0::/:\n",
];

#[test]
#[ignore = "root"]
fn owners_and_acls_travel_by_name_and_accounts_and_identities_stay() {
    let group = "<group name=\"system\"><include path=\"/etc/passwd\"/>\
                 <include path=\"/etc/hostname\"/></group></files>";
    let hosts = Hosts::start_with(|conf| conf.replace("</files>", group));
    for (host, users) in USERS.iter().enumerate() {
        fs::create_dir(hosts.file(host, "../system")).expect("the directory is ours");
        hosts.write(host, "../system/passwd", users);
        hosts.write(host, "../system/group", "root:x:0:\n");
        hosts.write(host, "../system/hostname", &host.to_string());
        hosts.beside(host, &format!("mount --bind {} /etc", hosts.path(host, "../system")));
        // These files have one path on all hosts, and so would their backups.
        let backups = hosts.files.path().join("backups").display().to_string();
        hosts.beside(host, &format!("mkdir -p {backups} && mount -t tmpfs test {backups}"));
    }
    hosts.check_all(&[acl_by_name, owner_without_a_name, host_name, renumbering]);
}

fn acl_by_name(hosts: &Hosts) {
    let name = "system.posix_acl_access";
    hosts.write(0, "acl", "1\n");
    lsetxattr(hosts.file(0, "acl"), name, &ACL, XattrFlags::empty()).expect("ext4 has ACLs");
    hosts.ok(0, &format!("cluster-files push {}", hosts.path(0, "acl")));
    let users = [0, 1, 2].map(|host| {
        let mut acl = ACL;
        lgetxattr(hosts.file(host, "acl"), name, &mut acl[..]).expect("the file has an ACL");
        u16::from_le_bytes([acl[16], acl[17]])
    });
    assert_eq!(users, [1000, 1001, 1000]);
}

/// The third host uses the number, which is no edit.
fn owner_without_a_name(hosts: &Hosts) {
    for content in ["1\n", "2\n"] {
        hosts.write(0, "owned", content);
        chown(hosts.file(0, "owned"), Some(1000), None).expect("the test is root");
        hosts.ok(0, &format!("cluster-files push {}", hosts.path(0, "owned")));
        assert_eq!(hosts.contents("owned"), [content; 3]);
    }
    let owner = |host| hosts.file(host, "owned").metadata().expect("it was compared").uid();
    assert_eq!([0, 1, 2].map(owner), [1000, 1001, 1000]);
    hosts.expect(2, &format!("cluster-files diff {}", hosts.path(2, "owned")), 0, "is identical");
}

fn host_name(hosts: &Hosts) {
    hosts.expect(0, "cluster-files push --force /etc/hostname", 3, "belongs to this host");
    assert_eq!(hosts.contents("../system/hostname"), ["0", "1", "2"]);
}

fn renumbering(hosts: &Hosts) {
    let push = "cluster-files push --force /etc/passwd";
    hosts.expect(0, push, 3, "--allow-renumbering");
    assert_eq!(hosts.contents("../system/passwd"), USERS);
    hosts.ok(0, &format!("{push} --allow-renumbering"));
    assert_eq!(hosts.contents("../system/passwd"), [USERS[0]; 3]);
}
