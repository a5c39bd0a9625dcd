//! Programs that start as soon as the daemon is ready. Corosync is a member of its own ring by
//! then, so they do not expect to be refused. `clusterd` first waits for other nodes that start.

use lab::{Lab, Setup};

use super::{Cluster, PCS_TWO};

/// Two hosts with these lines in `quorum`. No daemon runs yet.
fn pair(quorum: &str) -> Cluster {
    Cluster::new(&PCS_TWO.replace("two_node: 1", quorum), 2)
}

#[test]
#[ignore = "root"]
fn corosync_qdevice_registers_before_the_first_ring() {
    let device = "device {\nvotes: 1\nmodel: net\nnet {\nhost: 192.168.10.12\ntls: off\n}\n}";
    let mut cluster = pair(device);
    cluster.launch(1, "corosync-qnetd", "-s off");
    cluster.lab.start(0, &[]);
    cluster.launch(0, "corosync-qdevice", "");
    cluster.lab.shows(&[0], "the vote of the witness", |status| status.quorum.device == 1);
}

#[test]
#[ignore = "root"]
fn the_tools_work_before_the_first_ring() {
    let mut cluster = pair("");
    let mut failed = Vec::new();
    for (line, printed) in [
        ("corosync-quorumtool -e 1 && corosync-quorumtool -s", "Quorate:          Yes"),
        ("corosync-quorumtool -v 3 && corosync-quorumtool -s", "Total votes:      3"),
        ("corosync-quorumtool -l", "node1 (local)"),
        ("corosync-cfgtool -R", "Done"),
        ("corosync-cfgtool -s", "localhost"),
        ("corosync-cmapctl runtime.members.1.status", "joined"),
    ] {
        cluster.lab.start(0, &[]);
        let libraries = cluster.libraries.display();
        let ran = cluster.lab.run(0, &format!("export LD_LIBRARY_PATH={libraries}; {line}"));
        failed.extend((!ran.stdout.contains(printed)).then_some((line, ran)));
        cluster.lab.kill(0);
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "root"]
fn a_node_that_restarts_with_an_edited_file_accepts_votes_at_once() {
    let mut cluster = pair("");
    cluster.lab.start_all();
    cluster.lab.terminate(0);
    assert!(cluster.lab.ended(0).success());
    cluster.edit(0, &cluster.text(0).replace("version: 2", "version: 2\ntoken: 4000"));
    cluster.lab.start(0, &[]);
    cluster.output(0, "corosync-quorumtool -v 2");
}

#[test]
#[ignore = "root"]
fn the_tools_answer_on_a_node_that_is_never_admitted() {
    let conf = include_str!("../three.conf");
    let mut lab = Lab::new(&Setup::new(conf, 3));
    let libraries = lab.scratch().join("libraries");
    let clusterd = lab::programs().join("clusterd");
    lab::managers::install(&clusterd, &libraries).expect("cargo build -p capi");
    (0..2).for_each(|host| lab.start(host, &[]));
    lab.agree(&[0, 1]);
    // Another text with the same version keeps the node out. It would form a ring alone if the
    // members did not answer within four `join` intervals, so these are long.
    let mut cluster = Cluster { lab, libraries };
    cluster.edit(2, &cluster.text(2).replace("</cluster>", "<totem join=\"2500\"/></cluster>"));
    cluster.lab.start(2, &[]);
    cluster.lab.logged(2, "it cannot be a member");
    // The tool opens four handles, and waits only for the first one.
    let ran = cluster.tool(2, "timeout 14 corosync-quorumtool -s");
    assert!(ran.stdout.contains("Quorate:          No") && ran.code != Some(124), "{ran:?}");
    let status = cluster.lab.connect(2).and_then(|mut it| it.status()).expect("the daemon runs");
    assert_eq!(status.me.incarnation, 0, "{}", cluster.lab.log(2));
}
