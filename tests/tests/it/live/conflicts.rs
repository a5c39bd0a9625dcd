//! Conflicting nodes: two clusters on one multicast address, wrong node ids, different files with
//! the same version, and nodes that return with state. The logs must tell the operator what to do.

use std::fs;

use lab::{Lab, Setup};

use super::{LISTING1, THREE};

#[test]
#[ignore = "root"]
fn a_cluster_name_conflict_is_reported_with_a_remedy() {
    let key = "keyfile=\"KEY\" cluster_id=\"4711\"";
    let conf = LISTING1.replace("<cman ", &format!("<cman {key} "));
    let mut lab = Lab::new(&Setup::new(&conf, 2));
    let file = lab.scratch().join("key");
    fs::write(&file, [7; 128]).expect("the directory is writable");
    let conf = conf.replace("KEY", &file.display().to_string());
    for (host, name) in [(0, "iscsicluster"), (1, "other")] {
        let path = lab.scratch().join(format!("{name}.conf"));
        fs::write(&path, conf.replace("iscsicluster", name)).expect("the directory is writable");
        lab.start(host, &["--config", &path.display().to_string()]);
    }
    let remedy = "is not admitted; give both the same cluster name, or another multicast address";
    for (host, [remote, local]) in [(0, ["other", "iscsicluster"]), (1, ["iscsicluster", "other"])]
    {
        let node = 2 - host;
        let line = format!(
            "Node {node} conflict, remote cluster name='{remote}', local='{local}': node {node} \
             (iscsi{node}) {remedy}"
        );
        lab.logged(host, &line);
        let shown = lab.run(host, "cman_tool status | grep -E '^(Cluster Name|Nodes)'").stdout;
        assert_eq!(shown, format!("Cluster Name: {local}\nNodes: 1\n"));
    }
}

#[test]
#[ignore = "root"]
fn a_node_with_an_unconfigured_id_joins_and_is_reported() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    lab.start(0, &[]);
    lab.start(2, &["--node-id", "6"]);
    lab.logged(0, "Got node from AIS id 6 with no config entry: it calls itself \"iscsi3\"");
    let shown = lab.run(0, "cman_tool nodes -F id,type,name").stdout;
    assert_eq!(shown, "1 M iscsi1 \n2 X iscsi2 \n3 X iscsi3 \n6 M Node6 \n");
}

#[test]
#[ignore = "root"]
fn different_files_with_the_same_version_keep_nodes_apart() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let path = lab.scratch().join("six.conf");
    fs::write(&path, THREE.replace("nodeid=\"3\"", "nodeid=\"6\"")).expect("the file is writable");
    lab.start(0, &[]);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    lab.start(2, &["--config", &path.display().to_string()]);
    lab.logged(0, "Node 6 conflict, it has another config version 5 than this node");
    lab.logged(2, "this node has another config version 5 than the cluster: it cannot be a member");
    let shown = lab.run(0, "cman_tool status | grep -E '^(Nodes|Quorum)'").stdout;
    assert_eq!(shown, "Nodes: 2\nQuorum: 2  \n");
    let shown = lab.run(2, "cman_tool status | grep -E '^Nodes'").stdout;
    assert_eq!(shown, "Nodes: 0\n");
    // The recommended command resolves the conflict, although the node gets another id. The node
    // waits for its cluster managers, which are members of process groups.
    let mut manager = lab.connect(2).expect("the daemon runs");
    manager.join_group(b"services", 1, false).expect("there is room");
    raise(&lab, THREE, 6);
    lab.logged(2, "the id of this node changes from 6 to 3: this needs a restart, which follows");
    drop(manager);
    lab.agree(&[0, 1, 2]);
}

/// Activates a text on the first host as this version.
fn raise(lab: &Lab, text: &str, version: u32) {
    let text = text.replace("config_version=\"5\"", &format!("config_version=\"{version}\""));
    fs::write(lab.home(0).config(), text).expect("the file is writable");
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
}

#[test]
#[ignore = "root"]
fn a_node_with_a_newer_file_and_another_name_joins_without_a_restart() {
    let mut lab = Lab::new(&Setup::new(THREE, 3));
    let newer = THREE.replace("config_version=\"5\"", "config_version=\"9\"");
    fs::write(lab.home(2).config(), newer).expect("the file is writable");
    lab.start(0, &[]);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    lab.start(2, &[]);
    lab.logged(2, "Raise config_version above 9 on a member, and run cman_tool version -r there");
    lab.logged(0, "Raise config_version above 9 here, and run cman_tool version -r");
    // A program that waits for quorum is not interrupted when the node starts again.
    let waited = lab.home(2).dir().join("waited");
    let wait = format!("(cman_tool wait -q; echo $?) > {} 2>&1 &", waited.display());
    let connected = "until cman_tool status | grep -q '^Active subsystems: 2'; do :; done";
    assert_eq!(lab.run(2, &format!("{wait} {connected}")).code, Some(0));
    let hosts = lab.scratch().join("hosts");
    let names = fs::read_to_string(&hosts).expect("the lab wrote it");
    fs::write(&hosts, names + "192.168.10.13 db3\n").expect("the test owns it");
    raise(&lab, &THREE.replace("iscsi3", "db3"), 10);
    lab.logged(2, "the name of this node changes from iscsi3 to db3");
    lab.agree(&[0, 1, 2]);
    assert_eq!(lab.written(2, &waited, |text| text.ends_with('\n')), "0\n");
}

#[test]
#[ignore = "root"]
fn a_node_that_rejoins_with_state_is_killed_in_disallowed_mode() {
    let conf = THREE.replace("<cman/>", "<cman disallowed=\"1\"/>");
    let mut lab = Lab::new(&Setup::new(&conf, 3).token(1000));
    lab.start_all();
    for host in 0..lab.len() {
        lab.connect(host).expect("the daemon runs").set_dirty().expect("it is permitted");
        let flags = lab.run(host, "cman_tool status | grep Flags").stdout;
        assert_eq!(flags, "Flags: DisallowedEnabled HaveState \n");
    }
    let mut watches = [0, 1].map(|host| lab.watch(host));
    lab.cut(2);
    for watch in &mut watches {
        watch.lost(2);
    }
    lab.heal(2);
    let status = lab.ended(2);
    assert_eq!(status.code(), Some(1), "{}", lab.log(2));
    let why = "because we rejoined the cluster without a full restart";
    assert!(lab.log(2).contains(&format!("cman killed by node 1 {why}")), "{}", lab.log(2));
    let why = "Killing node iscsi3 because it has rejoined the cluster with existing state";
    lab.logged(0, why);
    lab.agree(&[0, 1]);
    // After a restart the node has no state and can join.
    lab.start(2, &[]);
    lab.agree(&[0, 1, 2]);
    let shown = lab.run(0, "cman_tool nodes -F id,type").stdout;
    assert_eq!(shown, "1 M \n2 M \n3 M \n");
}
