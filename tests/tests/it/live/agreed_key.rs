//! The key that the nodes agree on if the configuration names none, and the keys of hosts that the
//! tools of CMAN have dropped.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use confdb::agreed_key::{FILE, KeyRecord, Secret};
use lab::keys::{cluster, etc};
use lab::{Lab, Setup};

use super::admission::conf;
use super::cman::{output, succeed};
use super::keys::{WITHOUT_THIRD, activate};

const THREE: [(u32, u32); 3] = [(1, 1), (2, 2), (3, 3)];
const PASSWORD: &str = "<fencedevices><fencedevice name='a' agent='fence_apc' passwd='S3cret'/>\
                        </fencedevices></cluster>";
const EXPOSED: &str = "a former host has the key";

fn file(lab: &Lab, host: usize) -> PathBuf {
    lab.home(host).dir().join("lib").join(FILE)
}

fn key(lab: &Lab, host: usize) -> Secret {
    let record = KeyRecord::decode(&fs::read(file(lab, host)).expect("it has stored a key"));
    record.and_then(|it| it.current).expect("the key is in use").secret
}

/// Waits until the hosts use a key that no former host has, and returns it.
fn common_key(lab: &Lab, hosts: &[usize]) -> Secret {
    lab.agree(hosts);
    lab.await_key(hosts);
    assert!(hosts.iter().all(|host| key(lab, *host) == key(lab, hosts[0])));
    key(lab, hosts[0])
}

fn write(lab: &Lab, host: usize, text: &str) {
    fs::write(lab.home(host).config(), text).expect("the test owns it");
}

fn reinstall(lab: &mut Lab, host: usize) {
    lab.terminate(host);
    assert!(lab.ended(host).success());
    fs::remove_dir_all(lab.home(host).dir().join("lib")).expect("the test owns it");
}

/// Waits until the status of a host has this text, and returns all of it.
fn await_status(lab: &Lab, host: usize, text: &str) -> String {
    succeed(
        lab,
        host,
        &format!("until cluster status --full | grep -q '{text}'; do sleep 0.1; done"),
    );
    output(lab, host, "cluster status --full || :")
}

#[test]
#[ignore = "root"]
fn another_machine_at_the_address_of_a_node_gets_nothing_until_it_is_admitted() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE).replace("</cluster>", PASSWORD), 3));
    lab.start_all();
    let first = common_key(&lab, &[0, 1, 2]);
    // No `fenced` runs for the device, so the status is not OK.
    let shown = await_status(&lab, 0, "^Cluster");
    assert!(!shown.contains("has no key"), "{shown}");
    assert_eq!(file(&lab, 0).metadata().unwrap().permissions().mode() & 0o777, 0o600);

    reinstall(&mut lab, 2);
    write(&lab, 2, &conf(1, "", &THREE));
    lab.start(2, &[]);
    lab.logged(2, "this node lacks the key of the cluster");
    let shown = await_status(&lab, 0, "iscsi3 is refused");
    assert!(shown.contains("cluster key admit iscsi3"), "{shown}");
    write(&lab, 2, &conf(6, "", &THREE));
    assert_ne!(lab.run(2, "cman_tool version -r").code, Some(0));
    let status = lab.connect(0).unwrap().status().unwrap();
    assert_eq!((status.ring_members, status.config_version), (vec![1, 2], 5));
    assert_eq!(lab.connect(2).unwrap().status().unwrap().config_version, 1);

    succeed(&lab, 0, "cluster key admit iscsi3");
    assert_ne!(common_key(&lab, &[0, 1, 2]), first, "the old disk has the key");
}

#[test]
#[ignore = "root"]
fn a_reinstalled_node_of_listing_1_has_no_quorum_and_names_the_remedy() {
    let mut lab = Lab::new(&Setup::new(include_str!("listing1.conf"), 2));
    lab.start_all();
    reinstall(&mut lab, 1);
    lab.start(1, &[]);
    let shown = await_status(&lab, 1, "lacks the key of the cluster");
    assert!(
        shown.starts_with("PROBLEM") && shown.contains("on iscsi1: cluster key admit iscsi2"),
        "{shown}"
    );
    assert!(!lab.connect(1).unwrap().status().unwrap().quorum.quorate);
    assert_eq!(lab.run(1, "cluster key admit iscsi2").code, Some(3));
    succeed(&lab, 0, "cluster key admit iscsi2");
    common_key(&lab, &[0, 1]);
    lab.shows(&[0, 1], "a quorum", |status| status.quorum.quorate);
}

#[test]
#[ignore = "root"]
fn the_tools_of_cman_drop_a_node_and_add_it_again() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE), 3));
    lab.start_all();
    let first = common_key(&lab, &[0, 1, 2]);
    lab.terminate(2);
    assert!(lab.ended(2).success());
    lab.agree(&[0, 1]);
    let next = conf(6, "", &THREE[..2]).replace("</cluster>", PASSWORD);
    write(&lab, 0, &next);
    succeed(&lab, 0, "cman_tool version -r");
    let second = common_key(&lab, &[0, 1]);
    assert_ne!(second, first);
    lab.start(2, &[]);
    lab.logged(0, "packets with another key come from 192.168.10.13");
    assert_eq!(lab.connect(0).unwrap().status().unwrap().ring_members, [1, 2]);
    assert_eq!(lab.connect(2).unwrap().status().unwrap().config_version, 5);

    write(&lab, 0, &conf(7, "", &THREE));
    succeed(&lab, 0, "cman_tool version -r");
    assert_eq!(common_key(&lab, &[0, 1, 2]), second);
}

#[test]
#[ignore = "root"]
fn the_key_changes_while_a_node_is_off_which_returns_with_its_old_id() {
    let five = [(1, 1), (2, 2), (3, 3), (4, 4), (5, 5)];
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &five), 5));
    lab.start_all();
    let first = common_key(&lab, &[0, 1, 2, 3, 4]);
    lab.kill(3);
    lab.kill(4);
    lab.agree(&[0, 1, 2]);
    write(&lab, 0, &conf(6, "", &five[..4]).replace("nodeid=\"4\"", "nodeid=\"9\""));
    succeed(&lab, 0, "cman_tool version -r");
    let second = common_key(&lab, &[0, 1, 2]);
    assert_ne!(second, first);
    lab.start(4, &[]);
    lab.start(3, &[]);
    lab.shows(&[0], "the node with its new id", |status| status.ring_members == [1, 2, 3, 9]);
    lab.logged(0, "packets with another key come from 192.168.10.15");
    assert_eq!([key(&lab, 3), key(&lab, 4)], [second, first]);
}

#[test]
#[ignore = "root"]
fn a_running_node_writes_a_deleted_or_damaged_key_again() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE[..2]), 2));
    lab.start_all();
    let first = common_key(&lab, &[0, 1]);
    fs::remove_file(file(&lab, 0)).unwrap();
    fs::write(file(&lab, 1), "damaged").unwrap();
    (0..2).for_each(|host| lab.logged(host, "was deleted or damaged: wrote it again"));
    lab.kill(1);
    lab.start(1, &[]);
    assert_eq!(common_key(&lab, &[0, 1]), first);

    // No file can replace a directory.
    let path = file(&lab, 1);
    while fs::create_dir(&path).is_err() {
        fs::remove_file(&path).unwrap();
    }
    assert!(!await_status(&lab, 1, "to store the key").starts_with("OK"));
    fs::remove_dir(&path).unwrap();
    succeed(
        &lab,
        1,
        "while cluster status --full | grep -q 'to store the key'; do sleep 0.1; done",
    );
    assert_eq!(key(&lab, 1), first);
}

#[test]
#[ignore = "root"]
fn a_dry_run_gives_the_key_to_nobody() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE[..2]), 3));
    (0..2).for_each(|host| lab.start(host, &[]));
    let first = common_key(&lab, &[0, 1]);
    [0, 2].into_iter().for_each(|host| write(&lab, host, &conf(6, "", &THREE)));
    succeed(&lab, 0, "cman_tool version -r --dry-run");
    lab.start(2, &[]);
    // The node writes its identity when it first asks for the key.
    let path = file(&lab, 2);
    succeed(&lab, 2, &format!("until [ -e {path:?} ]; do sleep 0.1; done"));
    lab.logged(0, "packets with another key come from 192.168.10.13");
    succeed(&lab, 0, "cman_tool version -r");
    assert_eq!(common_key(&lab, &[0, 1, 2]), first);
    let log = lab.whole_log(0);
    let (before, _) = log.split_once("config version 6 is proposed").expect("it is logged");
    assert!(!before.contains("sent the key to"), "{log}");
}

#[test]
#[ignore = "root"]
fn a_version_that_another_member_refuses_gives_the_key_to_nobody() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE[..2]), 3));
    (0..2).for_each(|host| lab.start(host, &[]));
    let first = common_key(&lab, &[0, 1]);
    [0, 2].into_iter().for_each(|host| write(&lab, host, &conf(6, "", &THREE)));
    let obstacle = lab.home(1).dir().join("cluster.conf.6.new");
    fs::create_dir(&obstacle).unwrap();
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(1));
    lab.start(2, &[]);
    let path = file(&lab, 2);
    succeed(&lab, 2, &format!("until [ -e {path:?} ]; do sleep 0.1; done"));
    lab.logged(0, "packets with another key come from 192.168.10.13");
    fs::remove_dir(&obstacle).unwrap();
    succeed(&lab, 0, "cman_tool version -r");
    assert_eq!(common_key(&lab, &[0, 1, 2]), first);
    let log = lab.whole_log(0);
    let (before, _) = log.rsplit_once("config version 6 is proposed").expect("it is logged");
    assert!(!before.contains("sent the key to"), "{log}");
}

#[test]
#[ignore = "root"]
fn a_version_that_is_taken_back_leaves_its_new_node_without_the_key() {
    let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE), 4));
    (0..3).for_each(|host| lab.start(host, &[]));
    let first = common_key(&lab, &[0, 1, 2]);
    lab.terminate(2);
    lab.agree(&[0, 1]);
    let four = conf(6, "", &[(1, 1), (2, 2), (3, 3), (4, 4)]);
    [0, 3].into_iter().for_each(|host| write(&lab, host, &four));
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(1));
    lab.start(3, &[]);
    lab.logged(0, "Node 4 conflict");
    assert_eq!(key(&lab, 3), first);
    lab.kill(3);
    let shown = await_status(&lab, 1, "is awaited, although it is not configured");
    assert!(shown.contains("is: cluster config restore 5"), "{shown}");
    lab.agree(&[0, 1]);
    succeed(&lab, 0, "cluster config restore 5");
    assert_ne!(common_key(&lab, &[0, 1]), first);
    succeed(&lab, 1, "while cluster status --full | grep -q 'is awaited'; do sleep 0.1; done");
}

#[test]
#[ignore = "root"]
fn a_state_directory_in_memory_is_named_and_a_key_file_helps() {
    let mut lab = super::keys::start(2);
    (0..2).for_each(|host| reinstall(&mut lab, host));
    let memory = tempfile::tempdir_in("/dev/shm").unwrap();
    std::os::unix::fs::symlink(memory.path(), lab.home(1).dir().join("lib")).unwrap();
    (0..2).for_each(|host| lab.start(host, &[]));
    let shown = await_status(&lab, 0, "iscsi2 is unable to keep a key");
    assert!(shown.starts_with("WARNING") && shown.contains("the cluster has no key"), "{shown}");
    assert!(shown.contains("create a key file: cluster key rotate"), "{shown}");
    assert!(!file(&lab, 0).exists());
    assert!(cluster(&lab, "check", u32::MAX).stdout.contains("create one: cluster key rotate"));
    let ran = cluster(&lab, "key rotate", u32::MAX);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let shown = cluster(&lab, "status", u32::MAX).stdout;
    assert!(shown.contains("quorate") && !shown.contains("key"), "{shown}");
}

#[test]
#[ignore = "root"]
fn cluster_replaces_and_removes_nodes_without_a_key_file() {
    let mut lab = super::keys::start(3);
    let first = common_key(&lab, &[0, 1, 2]);
    reinstall(&mut lab, 2);
    fs::remove_file(etc(&lab, 2).join("cluster.conf")).unwrap();
    let ran = cluster(&lab, "replace iscsi3", u32::MAX);
    let second = key(&lab, 0);
    assert!(ran.code == Some(0) && second != first, "{ran:?}");
    let ran = cluster(&lab, "remove iscsi3", u32::MAX);
    assert!(ran.code == Some(0) && !file(&lab, 2).exists(), "{ran:?}");
    assert_ne!(common_key(&lab, &[0, 1]), second);
}

#[test]
#[ignore = "root"]
fn cluster_replaces_a_refused_host_whose_daemon_runs() {
    let mut lab = super::keys::start(3);
    let first = common_key(&lab, &[0, 1, 2]);
    reinstall(&mut lab, 2);
    lab.start(2, &[]);
    lab.logged(2, "this node lacks the key of the cluster");
    let ran = cluster(&lab, "replace iscsi3", u32::MAX);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert_ne!(common_key(&lab, &[0, 1, 2]), first);
}

#[test]
#[ignore = "root"]
fn another_machine_replaces_a_lost_node_only_after_a_proof() {
    let text = conf(1, "", &[(1, 1), (2, 2), (3, 3)]);
    let mut lab =
        lab::keys::start(&text.replace("</cluster>", "<rm><service name='a'/></rm></cluster>"), 3);
    common_key(&lab, &[0, 1, 2]);
    lab.kill(2);
    lab.agree(&[0, 1]);
    fs::remove_dir_all(lab.home(2).dir().join("lib")).unwrap();
    fs::remove_file(etc(&lab, 2).join("cluster.conf")).unwrap();
    for line in ["replace iscsi3", "add iscsi3"] {
        let ran = cluster(&lab, line, u32::MAX);
        let has_remedy = ran.stdout.contains("that fenced runs here");
        assert!(ran.code == Some(3) && has_remedy, "{line}: {ran:?}");
    }
    // The third node is missing at the start of the fence domain, and has no fence device.
    let programs = lab::programs();
    let mut command = Command::new(programs.join("fenced"));
    lab.home(0).settle(&mut command);
    let _fenced = lab.spawn(0, &mut command);
    succeed(&lab, 0, &format!("until {programs:?}/fence_tool join -t 30; do sleep .1; done"));
    await_status(&lab, 0, "cluster fence confirm iscsi");
    for line in ["replace iscsi3", "add iscsi3"] {
        let ran = cluster(&lab, line, u32::MAX);
        let has_remedy = ran.stdout.contains("then: cluster fence confirm iscsi3");
        assert!(ran.code == Some(3) && has_remedy, "{line}: {ran:?}");
    }
    succeed(&lab, 0, "cluster fence confirm iscsi3");
    let ran = cluster(&lab, "replace iscsi3", u32::MAX);
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

#[test]
#[ignore = "root"]
fn a_pair_with_unrelated_keys_has_one_quorum_at_most_and_names_the_remedy() {
    let mut lab = lab::keys::start(include_str!("listing1.conf"), 2);
    common_key(&lab, &[0, 1]);
    let foreign = fs::read(file(&lab, 1)).unwrap();
    (0..2).for_each(|host| reinstall(&mut lab, host));
    lab.start_all();
    common_key(&lab, &[0, 1]);
    reinstall(&mut lab, 1);
    fs::create_dir(lab.home(1).dir().join("lib")).unwrap();
    fs::write(file(&lab, 1), foreign).unwrap();
    lab.start(1, &[]);
    for (host, other) in [(0, "iscsi2"), (1, "iscsi1")] {
        let shown = await_status(&lab, host, &format!("{other} has an unrelated key"));
        let remedy = format!("to keep this side: cluster replace {other}");
        assert!(shown.starts_with("PROBLEM") && shown.contains(&remedy), "{shown}");
        assert_eq!(lab.connect(host).unwrap().status().unwrap().quorum.quorate, host == 0);
    }

    // The side without a quorum needs a consent.
    lab.terminate(0);
    assert!(lab.ended(0).success());
    lab.start(0, &[]);
    await_status(&lab, 0, "iscsi2 has an unrelated key");
    assert!(!lab.connect(0).unwrap().status().unwrap().quorum.quorate);
    let refused = cluster(&lab, "replace iscsi2", u32::MAX);
    assert!(refused.code == Some(3) && refused.stdout.contains("accept-loss"), "{refused:?}");
    lab.terminate(1);
    assert!(lab.ended(1).success());
    for line in ["accept-loss --force", "replace iscsi2"] {
        let ran = cluster(&lab, line, u32::MAX);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    }
    common_key(&lab, &[0, 1]);
}

#[test]
#[ignore = "root"]
fn a_key_file_that_is_not_in_use_is_a_warning_until_it_is_copied_again() {
    const UNUSED: &str = "iscsi2 reported a key file that is not in use";
    let lab = super::keys::start(2);
    assert_eq!(cluster(&lab, "key rotate", u32::MAX).code, Some(0));
    let [right, wrong] = [0, 1].map(|host| etc(&lab, host).join("key"));
    for content in [None, Some([7; 128])] {
        content.map_or_else(|| fs::remove_file(&wrong), |it| fs::write(&wrong, it)).unwrap();
        assert!(await_status(&lab, 0, UNUSED).contains("from another member"));
        fs::copy(&right, &wrong).unwrap();
        let repaired = format!("while cluster status --full | grep '{UNUSED}'; do sleep .1; done");
        succeed(&lab, 0, &repaired);
    }
}

#[test]
#[ignore = "root"]
fn a_key_file_is_reported_after_a_drop_and_changed_if_cluster_manages_it() {
    let mut lab = super::keys::start(3);
    assert_eq!(cluster(&lab, "key revoke", u32::MAX).code, Some(0));
    assert!(!file(&lab, 0).exists());
    let first = fs::read(etc(&lab, 0).join("key")).unwrap();
    lab.kill(2);
    lab.agree(&[0, 1]);
    activate(&lab, WITHOUT_THIRD);
    let shown = await_status(&lab, 1, EXPOSED);
    assert!(shown.contains("removal of iscsi3") && shown.contains("cluster key revoke"), "{shown}");
    lab.kill(1);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    await_status(&lab, 1, EXPOSED);

    let (scratch, log) = (lab.scratch().display(), lab.scratch().join("watch"));
    let line = format!(
        "PATH=$CLUSTER_RUN_DIR/bin:$PATH exec {scratch}/enter cluster key watch \
         --ssh {scratch}/ssh 2>{log:?}"
    );
    let mut command = Command::new("sh");
    lab.home(0).settle(command.args(["-c", &line]));
    let _watch = lab.spawn(0, &mut command);
    let logged = lab.written(0, &log, |it| it.contains("lock"));
    assert!(logged.contains("locked out the hosts"), "{logged}");
    assert_ne!(fs::read(etc(&lab, 1).join("key")).unwrap(), first);
    lab.await_key(&[0, 1]);
    lab.start(2, &[]);
    lab.logged(0, "packets with another key come from 192.168.10.13");
}

/// A `corosync.conf` without encryption.
fn corosync_conf(nodes: u32) -> String {
    let node =
        |id| format!("node {{\nring0_addr: 192.168.10.1{id}\nname: iscsi{id}\nnodeid: {id}\n}}\n");
    let nodes = String::from_iter((1..=nodes).map(node));
    format!(
        "totem {{\nversion: 2\ncluster_name: shop\n}}\nnodelist {{\n{nodes}}}\n\
         quorum {{\nprovider: corosync_votequorum\n}}\n"
    )
}

#[test]
#[ignore = "root"]
fn an_edit_drops_a_node_after_a_reload_with_a_lower_config_version() {
    let text = |nodes, version: u32| {
        corosync_conf(nodes).replace("shop\n", &format!("shop\nconfig_version: {version}\n"))
    };
    let mut lab = Lab::new(&Setup::new(&text(3, 9), 3));
    lab.start_all();
    let first = common_key(&lab, &[0, 1, 2]);
    (0..3).for_each(|host| write(&lab, host, &text(3, 2)));
    succeed(&lab, 0, "cman_tool version -r");
    lab.shows(&[0, 1, 2], "the lower version", |status| status.config_version == 2);
    for host in [2, 1, 0] {
        lab.terminate(host);
        assert!(lab.ended(host).success());
    }
    for host in 0..2 {
        write(&lab, host, &text(2, 3));
        lab.start(host, &[]);
    }
    assert_ne!(common_key(&lab, &[0, 1]), first);
}

#[test]
#[ignore = "root"]
fn a_corosync_conf_without_encryption_uses_and_follows_the_authkey_of_all_nodes() {
    let mut lab = Lab::new(&Setup::new(&corosync_conf(3), 3));
    let distribute = |lab: &Lab, byte: u8| {
        for host in 0..3 {
            let path = lab.home(host).config().with_file_name("authkey");
            fs::write(&path, [byte; 256]).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        Secret::new(vec![byte; 128]).unwrap()
    };
    let first = distribute(&lab, 1);
    lab.start_all();
    assert_eq!(common_key(&lab, &[0, 1, 2]), first);
    reinstall(&mut lab, 2);
    lab.start(2, &[]);
    assert_eq!(common_key(&lab, &[0, 1, 2]), first);

    lab.terminate(2);
    lab.agree(&[0, 1]);
    (0..2).for_each(|host| write(&lab, host, &corosync_conf(2)));
    succeed(&lab, 0, "cman_tool version -r");
    let shown = await_status(&lab, 1, EXPOSED);
    assert!(
        shown.contains("replace the key file on all nodes, then: corosync-cfgtool -R"),
        "{shown}"
    );
    let second = distribute(&lab, 2);
    // This sends the same request as the tool of Corosync, but reports that the text is the same.
    let ran = lab.run(0, "cman_tool version -r");
    assert!(ran.stderr.contains("uses this configuration already"), "{ran:?}");
    assert_eq!(common_key(&lab, &[0, 1]), second);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn the_key_appears_with_the_upgrade_of_the_last_node() {
        let mut lab = Lab::new(&Setup::new(&conf(5, "", &THREE), 3));
        lab.install(2, &lab::old_release::former().programs);
        lab.start_all();
        let shown = await_status(&lab, 0, "the cluster has no key");
        assert!(shown.starts_with("WARNING") && !file(&lab, 0).exists(), "{shown}");
        lab.terminate(2);
        assert!(lab.ended(2).success());
        lab.install(2, &lab::programs());
        lab.start(2, &[]);
        common_key(&lab, &[0, 1, 2]);
        assert!(!lab.whole_log(2).contains("unknown service"));
    }
}
