//! Compares our validation with that of CMAN for many configurations. If the results differ, the
//! test explains the reason.

use core::time::Duration;

use super::*;

const LISTING1: &str = include_str!("testdata/listing1.conf");
const LISTING2: &str = include_str!("testdata/listing2.conf");
const LISTING3: &str = include_str!("testdata/listing3.conf");
const THREE: &str = include_str!("testdata/three.conf");

/// Listing 1 with one replacement.
fn listing1_with(old: &str, new: &str) -> String {
    assert_eq!(LISTING1.matches(old).count(), 1, "{old} must occur once");
    LISTING1.replace(old, new)
}

/// Whether a configuration is usable, and its problems as lines.
fn verdict(text: &str) -> (bool, Vec<String>) {
    let lines = |problems: &[Problem]| problems.iter().map(Problem::to_string).collect();
    match configuration("cluster.conf", text.as_bytes()) {
        Ok(read) => (true, lines(&read.warnings)),
        Err(problems) => (false, lines(&problems)),
    }
}

fn assert_verdict(text: &str, usable: bool, problems: &[&str]) {
    let (is_usable, lines) = verdict(text);
    let expected: Vec<String> =
        problems.iter().map(|line| format!("cluster.conf:{line}")).collect();
    assert_eq!((is_usable, lines), (usable, expected));
}

#[test]
fn listing1_is_valid() {
    assert_verdict(LISTING1, true, &[]);
    let cluster = configuration("cluster.conf", LISTING1.as_bytes()).unwrap().cluster;
    assert_eq!(
        (cluster.name.as_str(), cluster.id, cluster.config_version),
        ("iscsicluster", 46516, 5)
    );
    assert!(cluster.voting.two_node);
    assert_eq!(cluster.voting.expected_votes, 1);
    let nodes: Vec<(&str, u32, u32)> =
        cluster.nodes.iter().map(|n| (n.name.as_str(), n.id.get(), n.votes)).collect();
    assert_eq!(nodes, [("iscsi1", 1, 1), ("iscsi2", 2, 1)]);
    let group = cluster.group("192.168.10.11".parse().unwrap()).unwrap();
    assert_eq!(group.to_string(), "239.192.181.106");
    assert_eq!(cluster.ring.timers.consensus, Duration::from_secs(2));
}

#[test]
fn three_nodes_expect_three_votes() {
    assert_verdict(THREE, true, &[]);
    let cluster = configuration("cluster.conf", THREE.as_bytes()).unwrap().cluster;
    assert!(!cluster.voting.two_node);
    assert_eq!(cluster.voting.expected_votes, 3);
    assert_eq!(cluster.ring.timers.consensus, Duration::from_secs(12));
}

#[test]
fn fencedevices_and_rm_are_optional() {
    let text = listing1_with("<fencedevices/>", "").replace("<rm/>", "");
    assert_verdict(&text, true, &[]);
}

/// CMAN's schema only allows one `logging_daemon`. Its successor allows several.
#[test]
fn listing2_with_its_six_daemons_is_valid() {
    assert_verdict(LISTING2, true, &[]);
    let cluster = configuration("cluster.conf", LISTING2.as_bytes()).unwrap().cluster;
    assert_eq!(cluster.ring.timers.token, Duration::from_secs(30));
    assert_eq!(cluster.logging.daemons.len(), 6);
    let fenced = cluster.logging.for_daemon("fenced", None);
    assert_eq!(fenced.logfile.as_deref(), Some("/var/log/cluster/fenced.log"));
    assert_eq!(fenced.syslog_facility.to_string(), "daemon");
}

#[test]
fn listing3_as_printed_is_not_xml() {
    assert_verdict(
        LISTING3,
        false,
        &[
            "21: Opening and ending tag mismatch: clusternodes line 17 and cluster",
            "22: Premature end of data in tag clusternode line 11",
        ],
    );
}

#[test]
fn truncated_text_is_refused_with_the_open_tag() {
    let text = LISTING1.replace("</cluster>\n", "");
    assert_verdict(&text, false, &["14: Premature end of data in tag cluster line 2"]);
}

/// CMAN accepts this and reads the version as 0, so updates would never be applied.
#[test]
fn config_version_must_be_a_number() {
    assert_verdict(
        &listing1_with("config_version=\"5\"", "config_version=\"abc\""),
        false,
        &["2: cluster.config_version: \"abc\" is not a number from 1 to 2147483647"],
    );
    assert_verdict(
        &listing1_with("config_version=\"5\"", "config_version=\"-5\""),
        false,
        &["2: cluster.config_version: \"-5\" is not a number from 1 to 2147483647"],
    );
}

/// CMAN accepts this, but cannot distinguish it from a missing version.
#[test]
fn config_version_zero_is_refused() {
    assert_verdict(
        &listing1_with("config_version=\"5\"", "config_version=\"0\""),
        false,
        &["2: cluster.config_version: \"0\" is not a number from 1 to 2147483647"],
    );
}

#[test]
fn missing_config_version_is_refused() {
    assert_verdict(
        &listing1_with(" config_version=\"5\"", ""),
        false,
        &["2: cluster.config_version: there is no config_version"],
    );
}

/// CMAN accepts both, and nodes would confuse their peers.
#[test]
fn duplicate_nodeid_and_duplicate_name_are_refused() {
    assert_verdict(
        &listing1_with("nodeid=\"2\"", "nodeid=\"1\""),
        false,
        &["8: cluster.clusternodes.clusternode[2].nodeid: \"1\" is already the id of node iscsi1"],
    );
    assert_verdict(
        &listing1_with("name=\"iscsi2\"", "name=\"iscsi1\""),
        false,
        &["8: cluster.clusternodes.clusternode[2].name: \"iscsi1\" is already the name of node 1"],
    );
}

/// CMAN's schema has the attributes of all agents. Here, any attribute is valid.
#[test]
fn fence_devices_accept_any_attribute() {
    let device =
        "<fencedevices><fencedevice name=\"nps\" agent=\"fence_apc\" foo=\"1\"/></fencedevices>";
    assert_verdict(&listing1_with("<fencedevices/>", device), true, &[]);
}

#[test]
fn missing_and_zero_nodeid_are_refused() {
    assert_verdict(
        &listing1_with(" nodeid=\"2\"", ""),
        false,
        &["8: cluster.clusternodes.clusternode[2].nodeid: No node ID for iscsi2, run 'ccs_tool \
             addnodeids' to fix"],
    );
    assert_verdict(
        &listing1_with("nodeid=\"2\"", "nodeid=\"0\""),
        false,
        &["8: cluster.clusternodes.clusternode[2].nodeid: \"0\" is not a number from 1 to \
             4294967295"],
    );
    assert_verdict(
        &listing1_with("nodeid=\"2\"", "nodeid=\"-2\""),
        false,
        &["8: cluster.clusternodes.clusternode[2].nodeid: \"-2\" is not a number from 1 to \
             4294967295"],
    );
}

#[test]
fn cluster_without_nodes_is_refused() {
    assert_verdict(
        "<cluster name=\"x\" config_version=\"1\"/>\n",
        false,
        &["1: cluster: there is no element clusternodes, so there are no nodes"],
    );
    assert_verdict(
        "<cluster name=\"x\" config_version=\"1\"><clusternodes/></cluster>\n",
        false,
        &["1: cluster.clusternodes: there is no element clusternode, so there are no nodes"],
    );
}

#[test]
fn cluster_without_a_usable_name_is_refused() {
    assert_verdict(
        &listing1_with("name=\"iscsicluster\" ", ""),
        false,
        &["2: cluster.name: Can't find cluster name in CCS: there is no name"],
    );
    assert_verdict(
        &listing1_with("iscsicluster", ""),
        false,
        &["2: cluster.name: Invalid cluster name: \"\""],
    );
    assert_verdict(&listing1_with("iscsicluster", "abcdefghijklmno"), true, &[]);
    assert_verdict(
        &listing1_with("iscsicluster", "abcdefghijklmnop"),
        false,
        &["2: cluster.name: Invalid cluster name. It must be 15 characters or fewer: \
           \"abcdefghijklmnop\" has 16 bytes"],
    );
}

#[test]
fn one_logging_daemon_is_valid() {
    let logging =
        "<logging><logging_daemon name=\"corosync\" subsys=\"CMAN\" debug=\"on\"/></logging><rm/>";
    let text = listing1_with("<rm/>", logging);
    assert_verdict(&text, true, &[]);
    let cluster = configuration("cluster.conf", text.as_bytes()).unwrap().cluster;
    assert!(cluster.logging.for_daemon("corosync", Some("CMAN")).debug);
    assert!(!cluster.logging.for_daemon("corosync", None).debug);
}

#[test]
fn expected_votes_other_than_one_with_two_node_cause_a_warning() {
    assert_verdict(
        &listing1_with("expected_votes=\"1\"", "expected_votes=\"2\""),
        true,
        &["3: warning: cluster.cman.expected_votes: \"2\" has no effect with two_node: one node \
           is enough"],
    );
    assert_verdict(
        &listing1_with(" expected_votes=\"1\"", ""),
        true,
        &["3: warning: cluster.cman.two_node: two_node without expected_votes=\"1\": status \
             shows 2 expected votes"],
    );
}

/// CMAN accepts `yes`, but reads it as 0.
#[test]
fn two_node_must_be_a_boolean() {
    assert_verdict(
        &listing1_with("two_node=\"1\"", "two_node=\"both\""),
        false,
        &["3: cluster.cman.two_node: \"both\" is not yes or no"],
    );
}

#[test]
fn expected_votes_zero_is_refused() {
    assert_verdict(
        &listing1_with("expected_votes=\"1\"", "expected_votes=\"0\""),
        false,
        &["3: cluster.cman.expected_votes: \"0\" is not a number from 1 to 2147483647"],
    );
}

/// CMAN's schema refuses both, but its daemon accepts them, like ours.
#[test]
fn unknown_names_are_kept_and_reported() {
    let text = listing1_with("<cman ", "<cman bogus=\"1\" ").replace("<rm/>", "<bogus/>");
    assert_verdict(
        &text,
        true,
        &[
            "3: warning: cluster.cman.bogus: cman has no attribute bogus; it has no effect",
            "13: warning: cluster.bogus: cluster has no element bogus; it has no effect",
        ],
    );
    let tree = configuration("cluster.conf", text.as_bytes()).unwrap().tree;
    assert_eq!(tree.find(&"cluster.bogus".parse().unwrap()).len(), 1);
    assert_eq!(tree.find_keys(&"cluster.cman.bogus".parse().unwrap()).len(), 1);
}

/// CMAN's schema refuses a node without votes, but its daemon accepts it, except with two_node.
#[test]
fn node_without_a_vote_is_valid_except_with_two_node() {
    let text = listing1_with("name=\"iscsi2\" votes=\"1\"", "name=\"iscsi2\" votes=\"0\"");
    assert_verdict(
        &text,
        false,
        &[
            "8: cluster.clusternodes.clusternode[2].votes: \
             two_node set but votes not set to 1: iscsi2 has \"0\"",
            "8: warning: cluster.clusternodes.clusternode[2].votes: \"0\": the node has no vote",
        ],
    );
    assert_verdict(
        &text.replace("<cman two_node=\"1\" expected_votes=\"1\"/>", "<cman/>"),
        true,
        &["8: warning: cluster.clusternodes.clusternode[2].votes: \"0\": the node has no vote"],
    );
}

#[test]
fn votes_must_be_a_number() {
    let range = "is not a number from 0 to 255";
    for bad in ["abc", "-1", "256", "+1", "1.5", "0x1", "99999999999999999999"] {
        let text = listing1_with(
            "name=\"iscsi2\" votes=\"1\"",
            &format!("name=\"iscsi2\" votes=\"{bad}\""),
        );
        assert_verdict(
            &text,
            false,
            &[&format!("8: cluster.clusternodes.clusternode[2].votes: \"{bad}\" {range}")],
        );
    }
}

#[test]
fn missing_votes_are_one() {
    let text = listing1_with("name=\"iscsi2\" votes=\"1\"", "name=\"iscsi2\"");
    assert_verdict(&text, true, &[]);
}

#[test]
fn two_node_with_three_nodes_is_refused() {
    let text = THREE.replace("<cman/>", "<cman two_node=\"1\" expected_votes=\"1\"/>");
    assert_verdict(
        &text,
        false,
        &["3: cluster.cman.two_node: two_node set but there are more than 2 nodes: 3"],
    );
}

#[test]
fn all_problems_are_reported_in_document_order() {
    let text = "<cluster name=\"far-too-long-for-a-cluster\" config_version=\"x\">\n\
                 <cman two_node=\"2\" port=\"1\" port=\"5\"/>\n\
                 <totem token=\"5\" colour=\"red\"/>\n\
                 <clusternodes>\n\
                  <clusternode name=\"a\" nodeid=\"x\" votes=\"&many;\"/>\n\
                  <clusternode nodeid=\"2\" votes=\"900\"/>\n\
                 </clusternodes>\n\
                </cluster>\n";
    let (usable, lines) = verdict(text);
    assert!(!usable);
    let starts: Vec<&str> = lines.iter().map(|line| line.split(": ").nth(1).unwrap()).collect();
    assert_eq!(
        starts,
        [
            "cluster.name",
            "cluster.config_version",
            "attribute port of cman occurs twice",
            "cluster.cman.two_node",
            "cluster.cman.port",
            "cluster.totem.token",
            "warning",
            "cluster.clusternodes.clusternode[1].nodeid",
            "Entity 'many' not defined",
            "cluster.clusternodes.clusternode[2].name",
            "cluster.clusternodes.clusternode[2].votes",
        ],
        "{lines:#?}"
    );
}

#[test]
fn root_element_must_be_a_cluster() {
    assert_verdict("<foo/>\n", false, &["1: foo: \"foo\" is not the element cluster"]);
}
