//! `cluster key rotate`, and the removal of nodes, on hosts that each have a key directory of their
//! own. A script takes the place of `ssh`.

use std::fs;

use lab::Lab;
pub(super) use lab::keys::{cluster, install};
use lab::keys::{etc, script};

use super::admission::conf;

const DEVICES: &str =
    r#"<fencedevices><fencedevice name="apc" agent="fence_apc" passwd="S3cret"/></fencedevices>"#;

/// Starts a cluster without a key file.
pub(super) fn start(hosts: u32) -> Lab {
    let nodes: Vec<(u32, u32)> = (1..=hosts).map(|id| (id, id)).collect();
    let text = conf(1, "", &nodes).replace("</cluster>", &format!("{DEVICES}</cluster>"));
    lab::keys::start(&text, nodes.len())
}

#[track_caller]
fn succeed(lab: &Lab, words: &str) -> String {
    let ran = cluster(lab, words, u32::MAX);
    assert_eq!(ran.code, Some(0), "{words}: {}\n{}", ran.stdout, lab.log(0));
    ran.stdout
}

/// The key that these hosts have, as their only one.
#[track_caller]
fn common_key(lab: &Lab, hosts: &[usize]) -> Vec<u8> {
    let key = fs::read(etc(lab, hosts[0]).join("key")).expect("there is a key");
    for &host in hosts {
        let names = fs::read_dir(etc(lab, host))
            .expect("the test owns it")
            .map(|it| it.expect("the test owns it").file_name());
        let keys: Vec<_> = names.filter(|name| name.to_string_lossy().contains("key")).collect();
        assert_eq!(keys, ["key"]);
        assert_eq!(fs::read(etc(lab, host).join("key")).expect("the test owns it"), key);
    }
    key
}

fn restart(lab: &mut Lab, host: usize) {
    lab.kill(host);
    lab.start(host, &[]);
}

fn ring(lab: &Lab) -> u64 {
    lab.connect(0).and_then(|mut daemon| daemon.status()).expect("the daemon runs").generation
}

#[test]
#[ignore = "root"]
fn a_key_file_that_was_replaced_on_all_nodes_applies_with_the_next_version() {
    let mut lab = start(2);
    succeed(&lab, "key rotate");
    fs::write(etc(&lab, 0).join("key"), [7; 128]).unwrap();
    shell(&lab, &format!("{}; cman_tool version -r 2>&1 | grep key", next_version("")));
    fs::write(etc(&lab, 1).join("key"), [7; 128]).unwrap();
    shell(&lab, "cman_tool version -r");
    restart(&mut lab, 1);
    lab.agree(&[0, 1]);
}

#[test]
#[ignore = "root"]
fn the_key_is_created_and_changed_whatever_step_is_interrupted() {
    let mut lab = start(2);
    let before = ring(&lab);
    assert!(succeed(&lab, "key rotate --dry-run").contains("next_keyfile"));
    succeed(&lab, "key rotate");
    let first = common_key(&lab, &[0, 1]);
    let shown = cluster(&lab, "status", u32::MAX).stdout;
    assert!(shown.contains("quorate") && !shown.contains("no key"), "{shown}");
    assert_eq!(ring(&lab), before, "the membership has changed");

    // Each run continues from the state that the previous one has left, and gets one step further.
    let mut step = 1;
    while cluster(&lab, "key rotate", step).code != Some(0) {
        restart(&mut lab, 1);
        lab.agree(&[0, 1]);
        step += 1;
        assert!(step < 20, "{}", cluster(&lab, "key rotate", u32::MAX).stdout);
    }
    assert!(step > 5, "only {step} steps");
    assert_ne!(common_key(&lab, &[0, 1]), first);
    restart(&mut lab, 0);
    lab.agree(&[0, 1]);
}

/// Stands for `cman_keygen`. Its second call runs a whole rotation on the other host first.
const OVERTAKEN: &str = r#"#!/bin/sh
echo >>SCRATCH/keygens
test "$(wc -l <SCRATCH/keygens)" != 2 ||
    SCRATCH/ssh -- iscsi2 cluster key rotate --ssh SCRATCH/ssh >SCRATCH/other 2>&1
exec PROGRAMS/cman_keygen "$@"
"#;

#[test]
#[ignore = "root"]
fn a_rotation_that_is_overtaken_leaves_the_key_in_use() {
    let mut lab = start(2);
    succeed(&lab, "key rotate");
    let (keygen, programs) = (lab.home(0).dir().join("bin/cman_keygen"), lab::programs());
    let text = OVERTAKEN.replace("SCRATCH", &lab.scratch().display().to_string());
    fs::remove_file(&keygen).unwrap();
    script(&keygen, &text.replace("PROGRAMS", &programs.display().to_string()));
    let first = cluster(&lab, "key rotate", u32::MAX);
    let other = fs::read_to_string(lab.scratch().join("other")).unwrap();
    assert!(other.contains("the new key of") && first.code == Some(1), "{other}{first:?}");
    restart(&mut lab, 1);
    lab.agree(&[0, 1]);
    succeed(&lab, "key rotate");
    common_key(&lab, &[0, 1]);
}

#[test]
#[ignore = "root"]
fn a_lock_out_without_a_key_warns_and_a_revocation_creates_one() {
    let mut lab = start(3);
    // A node of the last release delays the agreement.
    for host in 0..3 {
        lab.kill(host);
        fs::remove_dir_all(lab.home(host).dir().join("lib")).unwrap();
    }
    install(&mut lab, 1, &lab::old_release::former().programs);
    (0..2).for_each(|host| lab.start(host, &[]));
    fs::write(lab.home(2).dir().join("down"), "").unwrap();
    lab.agree(&[0, 1]);
    let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
    assert!(output.contains("the cluster has no key\n        cluster key revoke"), "{output}");
    succeed(&lab, "key revoke");
    lab.start(2, &[]);
    lab.logged(0, "packets with another key come from 192.168.10.13");
}

/// Runs a shell command on the first host, with its files at `$SHARED`.
#[track_caller]
fn shell(lab: &Lab, line: &str) {
    let ran = lab.run(0, &format!("{}/enter sh -ec '{line}'", lab.scratch().display()));
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
}

/// Activates a version that `sed` makes with this script, as the tools of CMAN do.
#[track_caller]
pub(super) fn activate(lab: &Lab, script: &str) {
    shell(lab, &format!("{}; cman_tool version -r", next_version(script)));
}

/// The shell command that writes such a version.
fn next_version(script: &str) -> String {
    let next = r#"v=$(cman_tool version | sed "s/.* //"); old="config_version=\"$v\""
        new="config_version=\"$((v + 1))\""
        until grep -q "$old" $CLUSTER_CONF; do cman_tool status >/dev/null; done"#;
    let edit = format!(r#"sed -i -e "s/$old/$new/" -e "{script}" $CLUSTER_CONF"#);
    format!("{next}; {edit}")
}

#[test]
#[ignore = "root"]
fn an_earlier_key_file_is_refused_after_a_lock_out() {
    let lab = start(2);
    succeed(&lab, "key rotate");
    let announce = |file| format!(r#"s, keyfile=, next_keyfile=\"$SHARED/{file}\"&,"#);
    shell(&lab, "cman_keygen $SHARED/key2");
    fs::copy(etc(&lab, 0).join("key2"), etc(&lab, 1).join("key2")).unwrap();
    activate(&lab, &announce("key2"));
    activate(&lab, r#"s/ keyfile=\"[^\"]*\"//; s/next_keyfile/keyfile/"#);
    succeed(&lab, "key revoke");
    let is_reported = || cluster(&lab, "check", u32::MAX).stdout.contains("accepts a revoked key");
    assert!(!is_reported());

    shell(&lab, &format!(r#"sed "{}" $CLUSTER_CONF >$SHARED/../old"#, announce("key")));
    let refused =
        cluster(&lab, &format!("config restore {}/old", lab.scratch().display()), u32::MAX);
    assert!(refused.code == Some(3) && refused.stdout.contains("key is revoked"), "{refused:?}");
    let is_refused = r#"cman_tool version -r -f 2>&1 | grep "is revoked""#;
    shell(&lab, &format!("{}; {is_refused}", next_version(&announce("key"))));
    shell(&lab, r#"sed -i "s/ next_keyfile=[^ ]*//" $CLUSTER_CONF; cman_tool version -r"#);
    assert!(!is_reported());
}

/// The script of `sed` that drops the third node.
pub(super) const WITHOUT_THIRD: &str = "s,<clusternode name=.iscsi3[^>]*>,,";

/// Starts three nodes with a key, and kills the third one.
fn with_lost_node() -> Lab {
    let mut lab = start(3);
    succeed(&lab, "key rotate");
    lab.kill(2);
    lab.agree(&[0, 1]);
    lab
}

#[test]
#[ignore = "root"]
fn a_revocation_is_refused_until_a_lost_node_has_started() {
    let mut lab = with_lost_node();
    let first = common_key(&lab, &[0, 1, 2]);
    let down = lab.home(2).dir().join("down");
    fs::write(&down, "").unwrap();
    let refused = cluster(&lab, "key revoke", u32::MAX);
    assert!(refused.code == Some(3) && refused.stdout.contains("--force"), "{refused:?}");
    assert_eq!(common_key(&lab, &[0, 1, 2]), first);

    fs::remove_file(down).unwrap();
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    succeed(&lab, "key revoke");
    assert_ne!(common_key(&lab, &[0, 1, 2]), first);
}

#[test]
#[ignore = "root"]
fn remove_locks_out_a_former_node_whose_name_a_blank_machine_has() {
    let lab = with_lost_node();
    let first = common_key(&lab, &[0, 1]);
    activate(&lab, WITHOUT_THIRD);
    fs::remove_file(etc(&lab, 2).join("cluster.conf")).unwrap();
    let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
    assert_ne!(common_key(&lab, &[0, 1]), first, "{output}");
}

#[test]
#[ignore = "root"]
fn remove_warns_if_only_its_configuration_identifies_a_former_node() {
    let lab = with_lost_node();
    activate(&lab, WITHOUT_THIRD);
    let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
    assert!(output.contains("it counts as the old host"), "{output}");
}

#[test]
#[ignore = "root"]
fn a_lock_out_by_hand_that_keeps_the_key_is_reported() {
    let lab = with_lost_node();
    let down = lab.home(1).dir().join("down");
    fs::write(&down, "").unwrap();
    shell(&lab, &format!(r#"sed "{WITHOUT_THIRD}" $CLUSTER_CONF >$SHARED/../two"#));
    let output = succeed(&lab, &format!("config restore {}/two --force", lab.scratch().display()));
    assert!(output.contains("its old host is not locked out"), "{output}");
    fs::remove_file(down).unwrap();
    activate(&lab, "s/ pending=.1.//");
    let found = cluster(&lab, "check", u32::MAX).stdout;
    assert!(found.contains("accepts a revoked key") && !found.contains("not locked"), "{found}");
}

#[test]
#[ignore = "root"]
fn a_removed_node_is_erased_or_locked_out() {
    let mut lab = start(4);
    succeed(&lab, "key rotate");
    let first = common_key(&lab, &[0, 1, 2, 3]);
    lab.kill(3);
    fs::write(lab.home(3).dir().join("down"), "").unwrap();
    lab.agree(&[0, 1, 2]);
    let refused = cluster(&lab, "key rotate", u32::MAX);
    assert!(refused.code == Some(3) && refused.stdout.contains("--force"), "{refused:?}");

    let output = cluster(&lab, "remove iscsi4", u32::MAX).stdout;
    assert!(output.contains("still knows these fence passwords: passwd of apc"), "{output}");
    assert_ne!(common_key(&lab, &[0, 1, 2]), first, "{output}");
    lab.start(3, &[]);
    lab.logged(0, "packets with another key come from 192.168.10.14");

    // A node that has missed a rotation gets the key, and a blank replacement causes another one.
    lab.kill(2);
    lab.agree(&[0, 1]);
    assert!(succeed(&lab, "key rotate --force").contains("cluster replace iscsi3"));
    let third = common_key(&lab, &[0, 1]);
    let output = cluster(&lab, "replace iscsi3", u32::MAX).stdout;
    assert_eq!(common_key(&lab, &[0, 1]), third, "{output}");
    lab.agree(&[0, 1, 2]);
    let _ = lab.run(2, "cman_tool -w leave; rm $CLUSTER_RUN_DIR/etc/*");
    lab.agree(&[0, 1]);
    let output = cluster(&lab, "replace iscsi3", u32::MAX).stdout;
    let last = common_key(&lab, &[0, 1, 2]);
    assert!(last != third && output.contains("passwd of apc"), "{output}");

    // A host that can be reached is erased, and the key stays.
    let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
    assert_eq!(common_key(&lab, &[0, 1]), last, "{output}");
    let left: Vec<_> = fs::read_dir(etc(&lab, 2)).unwrap().map(|it| it.unwrap().path()).collect();
    assert_eq!(left, [etc(&lab, 2).join("cluster.conf.removed")], "{output}");
    assert!(!fs::read_to_string(&left[0]).unwrap().contains("S3cret"));
}

#[test]
#[ignore = "root"]
fn the_key_changes_with_a_member_of_the_last_release() {
    let mut lab = start(2);
    let former = lab::old_release::former();
    // That release needs the key in a file.
    succeed(&lab, "key rotate");
    lab.kill(1);
    install(&mut lab, 1, &former.programs);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let before = ring(&lab);
    succeed(&lab, "key rotate");
    let first = common_key(&lab, &[0, 1]);
    succeed(&lab, "key rotate");
    assert_ne!(common_key(&lab, &[0, 1]), first);
    assert_eq!(ring(&lab), before, "the membership has changed");
    restart(&mut lab, 1);
    lab.agree(&[0, 1]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_key_from_before_a_rotation_is_reported_when_a_backup_brings_it_back() {
        let lab = start(2);
        succeed(&lab, "key rotate");
        let first = common_key(&lab, &[0, 1]);
        succeed(&lab, "key rotate");
        let is_reported = || cluster(&lab, "check", u32::MAX).stdout.contains("a revoked key");
        assert!(!is_reported());
        (0..2).for_each(|host| fs::write(etc(&lab, host).join("key"), &first).unwrap());
        assert!(is_reported());
    }

    #[test]
    #[ignore = "root"]
    fn remove_locks_out_the_second_host_of_a_name_and_warns_if_it_finds_none() {
        let lab = with_lost_node();
        fs::write(lab.home(2).dir().join("down"), "").unwrap();
        let record = r#"s,<access[^>]*>,&<dropped name=\"iscsi3\"/>,"#;
        succeed(&lab, "key rotate --force");
        activate(&lab, record);
        shell(&lab, "grep -q dropped $CLUSTER_CONF");
        activate(&lab, WITHOUT_THIRD);
        let first = common_key(&lab, &[0, 1]);
        let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
        let second = common_key(&lab, &[0, 1]);
        assert!(second != first && !output.contains("locks no host out"), "{output}");

        let output = cluster(&lab, "remove iscsi3", u32::MAX).stdout;
        assert!(output.contains("has dropped it: cluster key revoke"), "{output}");
        assert_eq!(common_key(&lab, &[0, 1]), second);
        succeed(&lab, "key revoke");
        assert_ne!(common_key(&lab, &[0, 1]), second);
    }
}
