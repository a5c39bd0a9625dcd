//! Configuration changes that would cost the cluster its quorum, and the recommended commands that
//! restore it.

use std::fs;

use lab::{Lab, Setup};

/// A configuration as `cluster setup` writes it. Only two nodes use two-node mode.
fn text(version: u32, nodes: usize) -> String {
    let node = |n: usize| format!("<clusternode name=\"iscsi{n}\" nodeid=\"{n}\"/>");
    let nodes_of: String = (1..=nodes).map(node).collect();
    let two = if nodes == 2 { "two_node=\"1\" expected_votes=\"1\" " } else { "" };
    format!(
        "<cluster name=\"some\" config_version=\"{version}\">\n<totem token=\"1000\"/>\n\
         <cman {two}wait_for_all=\"1\"/>\n<clusternodes>{nodes_of}</clusternodes>\n</cluster>\n"
    )
}

fn edit(lab: &Lab, host: usize, text: &str) {
    fs::write(lab.home(host).dir().join("cluster.conf"), text).expect("the directory is ours");
}

fn quorum(lab: &Lab) -> String {
    lab.run(0, "cman_tool status | grep ^Quorum:").stdout
}

/// The command that `status` recommends.
fn recommended(lab: &Lab) -> String {
    let status = lab.run(0, "cman_tool status").stdout;
    let line = status.lines().find_map(|line| line.strip_prefix("To continue without them: "));
    let line = line.unwrap_or_else(|| panic!("no way out: {status}"));
    line.split(" (").next().unwrap_or_default().to_owned()
}

#[test]
#[ignore = "root"]
fn adding_a_node_that_would_cost_quorum_needs_force() {
    // Without `wait_for_all`, as most clusters of CMAN.
    let text = |version, nodes| text(version, nodes).replace(" wait_for_all=\"1\"", "");
    let mut lab = Lab::new(&Setup::new(&text(1, 2), 3));
    let mut watch = {
        lab.start(0, &[]);
        lab.start(1, &[]);
        lab.agree(&[0, 1]);
        lab.await_key(&[0, 1]);
        lab.watch(0)
    };
    lab.kill(1);
    watch.lost(1);
    lab.agree(&[0]);
    edit(&lab, 0, &text(2, 3));
    for command in ["cman_tool version -r --dry-run", "cman_tool version -r"] {
        let ran = lab.run(0, command);
        assert_eq!(ran.code, Some(1), "{command}: {}", ran.stderr);
        assert!(ran.stderr.contains("2 of 3 votes needed, 1 present"), "{}", ran.stderr);
        assert!(ran.stderr.contains("cman_tool version -r -f\n"), "{}", ran.stderr);
    }
    // Otherwise the node would start with the refused version, and alone it has no quorum with it.
    let refused = lab.run(0, "cman_tool version -r").stderr;
    let remedy = "cluster config restore 1\n";
    assert!(refused.contains(remedy), "{refused}");
    let restored = lab.run(0, remedy);
    // A new version ends the time in which the third node could get the key.
    let done = "version 2 has that text again, and awaits no new node\n";
    assert!(restored.stdout.ends_with(done), "{restored:?}");
    assert_eq!(fs::read_to_string(lab.home(0).dir().join("cluster.conf")).unwrap(), text(2, 2));
    assert_eq!(quorum(&lab), "Quorum: 1  \n");
    let force = |version| {
        edit(&lab, 0, &text(version, 3));
        assert_eq!(lab.run(0, "cman_tool version -r -f").code, Some(0), "{}", lab.log(0));
        assert_eq!(quorum(&lab), "Quorum: 2 Activity blocked\n");
        assert_eq!(recommended(&lab), "cman_tool expected -e 1");
    };
    let revert = |version| {
        edit(&lab, 0, &text(version, 2));
        "cman_tool version -r"
    };
    let continues = |command: &str| {
        let ran = lab.run(0, &format!("{command} && cman_tool wait -q -t 5"));
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{}", lab.log(0));
        assert_eq!(quorum(&lab), "Quorum: 1  \n");
    };
    force(3);
    continues(revert(4));
    force(5);
    continues("cman_tool expected -e 1");
    continues(revert(6));
    // Or the new node joins: nobody waits for the one that died.
    force(7);
    edit(&lab, 2, &text(7, 3));
    lab.start(2, &[]);
    watch.members(&[0, 2]);
    lab.agree(&[0, 2]);
    assert_eq!(quorum(&lab), "Quorum: 2  \n");
}

/// A new node waits on the ring, because it has a newer file. The change in its log admits it, and
/// the survivor of two nodes stays quorate.
#[test]
#[ignore = "root"]
fn a_waiting_node_joins_with_a_new_version_without_a_loss_of_quorum() {
    // Without a key, the members would ignore a host that their configuration does not list.
    let text = |version, nodes| text(version, nodes).replace("<totem ", "<totem key=\"secret\" ");
    let mut lab = Lab::new(&Setup::new(&text(1, 2), 5));
    lab.start(0, &[]);
    lab.start(1, &[]);
    lab.agree(&[0, 1]);
    let mut watch = lab.watch(0);
    lab.kill(1);
    watch.lost(1);
    edit(&lab, 2, &text(2, 3));
    lab.start(2, &[]);
    let advice = "Raise config_version above 2 on a member, and run cman_tool version -r there";
    lab.logged(2, advice);
    edit(&lab, 0, &text(3, 3));
    for command in ["cman_tool version -r --dry-run > /dev/null", "cman_tool version -r"] {
        let ran = lab.run(0, command);
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{command}");
    }
    lab.agree(&[0, 2]);
    watch.members(&[0, 2]);
    assert_eq!(quorum(&lab), "Quorum: 2  \n");
    assert!(!lab.log(0).contains("quorum lost"), "{}", lab.log(0));

    // Two more nodes start with the next version. Their votes are needed and count.
    for host in [3, 4] {
        edit(&lab, host, &text(4, 7));
        lab.start(host, &[]);
        lab.logged(host, "Raise config_version above 4 on a member");
    }
    edit(&lab, 0, &text(4, 7));
    assert_eq!(lab.run(0, "cman_tool version -r").code, Some(0), "{}", lab.log(0));
    lab.shows(&[0, 2, 3, 4], "four votes", |status| status.quorum.present == 4);
    let status = lab.run(4, "cman_tool status").stdout;
    assert!(status.contains("\nQuorum: 4  \n"), "{status}");
    assert!(!status.contains("to admit this node"), "{status}");
    assert!(!lab.log(0).contains("quorum lost"), "{}", lab.log(0));
}

#[test]
#[ignore = "root"]
fn runtime_votes_persist_until_a_version_changes_votes() {
    let mut lab = Lab::new(&Setup::new(&text(1, 3), 3));
    lab.start(0, &[]);
    lab.agree(&[0]);
    let good = |command: &str| {
        let ran = lab.run(0, command);
        assert_eq!((ran.code, ran.stderr.as_str()), (Some(0), ""), "{command}: {}", lab.log(0));
    };
    good("cman_tool expected -e 1");
    assert_eq!(quorum(&lab), "Quorum: 1  \n");
    edit(&lab, 0, &text(2, 3).replace("token=\"1000\"", "token=\"1100\""));
    good("cman_tool version -r");
    good("corosync-objctl -w totem.token=1200");
    assert_eq!(quorum(&lab), "Quorum: 1  \n");
    let refused = lab.run(0, "cman_tool expected -e 9");
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.trim_end().ends_with("with -f"), "{refused:?}");
    good("cman_tool expected -e 9 -f");
    assert_eq!(quorum(&lab), "Quorum: 5 Activity blocked\n");
    good("cman_tool expected -e 1 && cman_tool wait -q -t 5");
    assert_eq!(quorum(&lab), "Quorum: 1  \n");
}

#[test]
#[ignore = "root"]
fn a_revert_needs_force_if_other_nodes_could_be_quorate() {
    let plain = |version, nodes| text(version, nodes).replace(" wait_for_all=\"1\"", "");
    let mut lab = Lab::new(&Setup::new(&plain(1, 1), 3));
    lab.start(0, &[]);
    lab.agree(&[0]);
    edit(&lab, 0, &plain(2, 3));
    assert_eq!(lab.run(0, "cman_tool version -r -f").code, Some(0), "{}", lab.log(0));
    // The other two use that version, and are quorate where the first one cannot see it.
    lab.cut(0);
    for host in [1, 2] {
        edit(&lab, host, &plain(2, 3));
        lab.start(host, &[]);
    }
    lab.agree(&[1, 2]);
    let quorate = |host| lab.run(host, "cman_tool status | grep ^Quorum:").stdout;
    assert_eq!(quorate(1), "Quorum: 2  \n");
    edit(&lab, 0, &plain(3, 1));
    let ran = lab.run(0, "cman_tool version -r");
    assert_eq!(ran.code, Some(1), "{ran:?}");
    let votes = "nodes that are not members have 2 and need 2";
    assert!(ran.stderr.contains(votes), "{ran:?}");
    assert!(ran.stderr.contains("cman_tool version -r -f\n"), "{ran:?}");
    assert_eq!(quorate(0), "Quorum: 2 Activity blocked\n");
}
