//! The guard of `cluster upgrade` and of the packages, beside the real daemons of older releases.

use std::process::{Command, Stdio};

use lab::old_release::{LAST, built};
use lab::{Lab, Ran, Setup, programs};

use super::SOURCE;

/// The newest release that cannot be upgraded while it runs.
pub(super) const TOO_OLD: &str = "0.4.0";

const CLUSTER_CONF: &str = r#"<cluster name="demo" config_version="1"><clusternodes>
    <clusternode name="iscsi1" nodeid="1"/><clusternode name="iscsi2" nodeid="2"/>
    </clusternodes></cluster>"#;

/// Two nodes with these lines, in which `@` stands for the number of the node.
fn corosync_conf(lines: &str) -> String {
    let node = format!("node {{\nname: iscsi@\nnodeid: @\n{lines}\n}}\n");
    let nodes = node.replace('@', "1") + &node.replace('@', "2");
    format!(
        "totem {{\nversion: 2\ncluster_name: demo\n}}\n\
         quorum {{\nprovider: corosync_votequorum\n}}\nnodelist {{\n{nodes}}}\n"
    )
}

/// Two hosts with these releases. They are off.
fn hosts(conf: &str, releases: [&str; 2]) -> Lab {
    let setup = Setup::new(conf, 2).with(&[("CLUSTER_SSH", "false")]);
    let mut lab = Lab::new(&Setup { networks: 2, ..setup });
    for (host, release) in releases.into_iter().enumerate() {
        lab.install(host, &built(release).programs);
    }
    lab
}

fn await_both(lab: &Lab) {
    lab.shows(&[0, 1], "both nodes", |it| it.synchronized && it.members == 2);
}

fn start(lab: &mut Lab) {
    (0..2).for_each(|host| lab.start(host, &[]));
    await_both(lab);
}

/// Runs the guard as the packages do.
fn guard(lab: &Lab, host: usize) -> Ran {
    lab.run(host, &format!("sh -e '{SOURCE}/tools/src/cluster/upgrade/guard.sh'"))
}

fn assert_allowed(lab: &Lab, host: usize) {
    let ran = guard(lab, host);
    assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""));
}

fn assert_refused(ran: &Ran, reason: &str) {
    let output = format!("{}{}", ran.stdout, ran.stderr);
    assert_eq!(ran.code, Some(3), "{output}");
    let has_way = output.contains("or stop the cluster and upgrade all nodes (docs/upgrade.md)");
    assert!(output.contains(reason) && has_way, "{output}");
}

fn stop(lab: &mut Lab, host: usize) {
    lab.terminate(host);
    assert!(lab.ended(host).success(), "{}", lab.log(host));
}

#[test]
#[ignore = "root"]
fn an_old_member_prevents_the_upgrade_until_it_is_upgraded_or_stopped() {
    let mut lab = hosts(CLUSTER_CONF, [LAST, TOO_OLD]);
    start(&mut lab);
    let reason = "a running member is older than release 0.5: iscsi2 (0.4.0)";
    (0..2).for_each(|host| assert_refused(&guard(&lab, host), reason));
    let upgrade = format!("'{}/cluster' upgrade --force", programs().display());
    assert_refused(&lab.run(0, &upgrade), reason);

    stop(&mut lab, 1);
    assert_allowed(&lab, 1);
    lab.install(1, &built(LAST).programs);
    lab.start(1, &[]);
    await_both(&lab);
    (0..2).for_each(|host| assert_allowed(&lab, host));
}

#[test]
#[ignore = "root"]
fn a_quorum_by_low_expected_votes_prevents_the_upgrade_until_a_majority_runs() {
    let conf = CLUSTER_CONF.replace("<clusternodes>", "<cman expected_votes='1'/><clusternodes>");
    let mut lab = hosts(&conf, [LAST; 2]);
    lab.start(0, &[]);
    lab.shows(&[0], "a quorum", |it| it.quorum.quorate);
    assert_refused(&guard(&lab, 0), "the members have 1 of 2 votes, and would lose their quorum");
    lab.start(1, &[]);
    await_both(&lab);
    assert_allowed(&lab, 0);
}

#[test]
#[ignore = "root"]
fn the_new_command_lists_the_changes_before_it_is_installed() {
    let files = "<files><group name='a'><include path='/srv/a'/></group></files></cluster>";
    let mut lab = hosts(&CLUSTER_CONF.replace("</cluster>", files), [LAST; 2]);
    start(&mut lab);
    // The command has no access to the other host.
    stop(&mut lab, 1);
    lab.shows(&[0], "one member", |it| it.synchronized && it.members == 1);
    assert_allowed(&lab, 0);
    let ran = lab.run(0, &format!("'{}/cluster' upgrade --dry-run", programs().display()));
    assert!(ran.stderr.contains("after the upgrade, the nodes agree on a key"), "{ran:?}");
    assert!(ran.stderr.contains("iscsi2: after the upgrade, pushes need a consent"), "{ran:?}");
}

#[test]
#[ignore = "root"]
fn a_daemon_that_cannot_be_queried_prevents_the_upgrade() {
    let mut lab = hosts(CLUSTER_CONF, [LAST; 2]);
    start(&mut lab);
    assert_eq!(lab.run(0, "rm \"$CLUSTER_RUN_DIR/clusterd.sock\"").code, Some(0));
    assert_refused(&guard(&lab, 0), "the release of a running member cannot be read: this node");
}

#[test]
#[ignore = "root"]
fn a_link_on_the_old_ports_prevents_the_upgrade_until_the_configured_ones_are_open() {
    // Without link 0, release 0.3 uses the ports 5404 and 5405 for the first link. The last link
    // waits for its address, and has no ports.
    let conf = corosync_conf(
        "ring2_addr: 192.168.10.1@\nring3_addr: 192.168.11.1@\nring4_addr: 192.168.99.1@",
    );
    let mut lab = hosts(&conf, [LAST; 2]);
    let firewall = "nft 'add table inet old; add chain inet old in { type filter hook input \
                    priority 0; }; add rule inet old in iif eth0 udp dport 5406-5407 drop'";
    assert_eq!(lab.run(0, firewall).code, Some(0));
    start(&mut lab);
    assert_refused(&guard(&lab, 0), "a link also uses the ports of release 0.3");

    assert_eq!(lab.run(0, "nft delete table inet old").code, Some(0));
    (0..2).for_each(|host| assert_allowed(&lab, host));
}

#[test]
#[ignore = "root"]
fn a_node_that_would_lose_its_last_fence_method_prevents_the_upgrade() {
    let method = |name: &str| format!("<method name=\"{name}\"><device name=\"{name}\"/></method>");
    let node = |methods: String| format!("><fence>{methods}</fence></clusternode>");
    let devices = "<fencedevices><fencedevice name=\"dummy\" agent=\"fence_dummy\"/>\
                   <fencedevice name=\"own\" agent=\"fence_own\"/></fencedevices></cluster>";
    let conf = CLUSTER_CONF
        .replacen("/>", &node(method("dummy")), 1)
        .replace("\"2\"/>", &format!("\"2\"{}", node(method("dummy") + &method("own"))))
        .replace("</cluster>", devices);
    let mut lab = hosts(&conf, [LAST; 2]);
    start(&mut lab);
    assert_allowed(&lab, 1);
    let ran = guard(&lab, 0);
    let remedy = "give dummy test_only=\"1\" with: cluster config edit --force";
    assert!(ran.code == Some(3) && ran.stderr.contains(remedy), "{ran:?}");

    let edit = lab.scratch().join("edit.sed");
    std::fs::write(&edit, "s/agent=\"fence_dummy\"/& test_only=\"1\"/\n").expect("it is ours");
    let line = format!("EDITOR='sed -i -f {}' cluster config edit --force", edit.display());
    let ran = lab.run(0, &line);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert_allowed(&lab, 0);
}

/// A store that denies each request, and takes its header `Server` from a file.
const STORE: &str = "import http.server as h, sys
class Store(h.BaseHTTPRequestHandler):
    def version_string(self): return open(sys.argv[1]).read()
    def do_GET(self): self.send_error(403)
h.HTTPServer(('', 9000), Store).serve_forever()";

#[test]
#[ignore = "root"]
fn a_store_that_the_new_release_refuses_prevents_the_upgrade() {
    let (url, endpoint) = ("s3://bucket/demo", "http://iscsi1:9000");
    let element = format!("<witness url='{url}' endpoint='{endpoint}'/></cluster>");
    let section = format!(
        "votequorum\ndevice {{\nmodel: witness\nvotes: 1\nwitness {{\nurl: {url}\n\
         endpoint: {endpoint}\n}}\n}}"
    );
    for conf in [
        CLUSTER_CONF.replace("</cluster>", &element),
        corosync_conf("ring0_addr: 192.168.10.1@").replace("votequorum", &section),
    ] {
        let mut lab = hosts(&conf, [LAST; 2]);
        start(&mut lab);
        let refusal = |ran: Ran, reason: &str| {
            assert!(ran.code == Some(3) && ran.stderr.contains(reason), "{reason}: {ran:?}");
            ran.stderr
        };
        refusal(guard(&lab, 1), "http://iscsi1:9000 does not reply");
        let server = lab.scratch().join("server");
        let name = |name: &str| std::fs::write(&server, name).expect("it is ours");
        name("AmazonS3");
        let mut store = Command::new("python3");
        let _store = lab.spawn(0, store.args(["-c", STORE]).arg(&server).stderr(Stdio::null()));
        let wait = format!("curl -s --noproxy '*' --retry 30 --retry-connrefused {endpoint}");
        assert_eq!(lab.run(1, &wait).code, Some(0));
        assert_allowed(&lab, 1);
        name("SeaweedFS 30GB 4.18");
        refusal(guard(&lab, 1), "the witness is in SeaweedFS");
        name("MinIO");
        if conf.starts_with("<cluster") {
            let upgrade = format!("'{}/cluster' upgrade --force", programs().display());
            refusal(lab.run(1, &upgrade), "PROBLEM iscsi2: the witness is in MinIO");
        }
        let text = refusal(guard(&lab, 1), "the witness is in MinIO");
        let (_, rest) = text.split_once("add ASSUME_SYNCED=yes to ").expect("it names the remedy");
        let file = rest.split(' ').next().expect("it names the file");
        assert!(file.starts_with(&*lab.scratch().to_string_lossy()), "{file}");
        std::fs::write(file, "ASSUME_SYNCED=yes\n").expect("it is ours");
        assert_allowed(&lab, 1);
    }
}
