//! The tutorial and `week.txt`, on each kind of cluster.

use std::fs;
use std::path::Path;

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{Command, Expect, SOURCE, blocks, commands, play_with, prepared};
use crate::live::script;

/// Entries of the LDAP server besides the configuration.
const BASE: &str = "dn: dc=example,dc=com\nobjectClass: dcObject\n\
                    objectClass: organization\no: x\n\n\
                    dn: cn=node,dc=example,dc=com\nobjectClass: person\n\
                    sn: x\nuserPassword: a\"b\n\n";

const SERVER: &str = "include /etc/ldap/schema/core.schema\ninclude /shared/schema\n\
                      modulepath /usr/lib/ldap\nmoduleload back_mdb\ndatabase mdb\n\
                      suffix dc=example,dc=com\nrootdn cn=admin,dc=example,dc=com\nrootpw secret\n\
                      directory /root\n";

/// Both systemd and the tools have to understand this syntax.
const DEFAULTS: &str = "CONFIG_LOADER = ldapconfig\nCOROSYNC_LDAP_URL=ldap://\\\nwitness\n\
                        COROSYNC_LDAP_BASEDN='dc=example,dc=com'\n\
                        COROSYNC_LDAP_BINDDN=cn=node,dc=example,dc=com\n\
                        COROSYNC_LDAP_STARTTLS=false\n\
                        COROSYNC_LDAP_BINDPWD=\"a\\\"b\"\n";

/// The option of `cluster setup` in the tutorial.
const WITNESS: &str = " --witness http://witness/web";

/// The part of the tutorial that needs a witness of our own, or three nodes.
const LEASE: &str = " --takeover lease";

const QNETD: &str = "[witness]# apt install corosync-qnetd\n\
                     [witness]# echo 'COROSYNC_QNETD_OPTIONS=\"-s req\"' \
                     >>/etc/default/corosync-qnetd";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Witness,
    Qnetd,
    TwoNode,
    OtherPath,
    Ldap,
}

pub(in crate::live) fn read(page: &str) -> String {
    fs::read_to_string(Path::new(SOURCE).join("docs").join(page)).expect("it is checked in")
}

/// The text of the tutorial for this kind of cluster.
fn tutorial(kind: Kind) -> String {
    let page = read("first-cluster.md");
    let set_path = |hosts: &str, next: &str| {
        let line = "echo COROSYNC_CLUSTER_CONFIG_FILE=/etc/ha/my.conf >>/etc/default/cman";
        format!("[{hosts}]# {line} && mkdir /etc/ha\n{next}")
    };
    assert!(page.contains(WITNESS) && !page.contains("qnetd"));
    let [setup, invite] = ["[node1]# cluster setup ", "[node1]# cluster invite "];
    match kind {
        Kind::Witness | Kind::Ldap => page,
        Kind::Qnetd => page
            .replace(LEASE, "")
            .replace(WITNESS, " --witness witness")
            .replace("[witness]# apt install ./cluster-witness_*.deb", QNETD)
            .replace("enable --now cluster-witness-server", "restart corosync-qnetd")
            .replace("./cluster-witness_*.deb", "corosync-qdevice")
            .replace("[node2]# sed ", "[node2, witness]# sed "),
        Kind::TwoNode => page.replace(WITNESS, "").replace(LEASE, ""),
        Kind::OtherPath => page
            .replace(setup, &set_path("node1, node2", setup))
            .replace(invite, &set_path("node3", invite)),
    }
}

fn move_to_ldap(hosts: &mut Machines) {
    let page = read("ldap.md");
    let rules = blocks(&page, "text\n").next().expect("the page has access rules");
    let server = format!("{SERVER}{rules}");
    for (name, text) in [("slapd.conf", &*server), ("base.ldif", BASE), ("defaults", DEFAULTS)] {
        hosts.write(0, &format!("/shared/{name}"), text);
    }
    play_with(hosts, script("tutorial/ldap.txt"), Expect::Ldap);
}

fn run(kind: Kind) {
    let (page, mut image) = (tutorial(kind), Image::default());
    image.provisioning = kind == Kind::Ldap;
    let scratch = Scratch::new("cluster-tutorial").expect("the temporary directory is writable");
    let mut hosts = prepared(image, &page, scratch.path());
    let (two_nodes, invitation) = page.split_once("\n## Add, remove").expect("it has the section");
    let [_, every_day, third_node, end] =
        script("tutorial/week.txt").split("\n## ").collect::<Vec<_>>()[..]
    else {
        panic!("the week has three parts");
    };
    let of_page = if kind == Kind::Witness { Expect::Output } else { Expect::Success };
    play_with(&mut hosts, two_nodes, of_page);
    if kind != Kind::Ldap {
        play_with(&mut hosts, every_day, Expect::Output);
    }
    play_with(&mut hosts, invitation, of_page);
    play_with(&mut hosts, third_node, Expect::Output);
    let mut expect = Expect::Output;
    if kind == Kind::Ldap {
        move_to_ldap(&mut hosts);
        expect = Expect::Ldap;
    }
    play_with(&mut hosts, every_day, expect);
    play_with(&mut hosts, end, expect);
}

#[test]
#[ignore = "root"]
fn the_tutorial_alone_works_as_written() {
    let page = tutorial(Kind::Witness);
    let scratch = Scratch::new("cluster-tutorial").expect("the temporary directory is writable");
    let mut hosts = prepared(Image::default(), &page, scratch.path());
    let (two_nodes, invitation) = page.split_once("\n## Add, remove").expect("it has the section");
    play_with(&mut hosts, two_nodes, Expect::Output);
    play_with(&mut hosts, invitation, Expect::Output);
}

#[test]
#[ignore = "root"]
fn the_tutorial_and_a_week_of_operation_work_as_written() {
    for Command { line, .. } in commands(&tutorial(Kind::Witness)) {
        let programs = ["cluster ", "apt install ", "curl ", "systemctl ", "sed "];
        assert!(programs.iter().any(|it| line.starts_with(it)), "another program: {line}");
    }
    run(Kind::Witness);
}

#[test]
#[ignore = "root"]
fn the_week_works_with_qnetd() {
    run(Kind::Qnetd);
}

#[test]
#[ignore = "root"]
fn the_week_works_without_a_witness() {
    run(Kind::TwoNode);
}

#[test]
#[ignore = "root"]
fn the_week_works_with_another_path() {
    run(Kind::OtherPath);
}

#[test]
#[ignore = "root"]
fn each_command_of_the_week_works_with_ldap_or_names_it() {
    run(Kind::Ldap);
}
