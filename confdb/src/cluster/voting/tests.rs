use super::super::tests::{assert_refused, assert_warned, good};
use super::*;

#[test]
fn defaults_are_those_of_cman() {
    let voting = good("").voting;
    let expected = Voting {
        two_node: false,
        expected_votes: 2,
        expected_votes_configured: None,
        disallowed: false,
        device_votes: None,
        device_timeout: None,
        sync_timeout: None,
        shutdown_timeout: Duration::from_secs(5),
        config_poll: Duration::from_secs(1),
        startup_config_timeout: Duration::ZERO,
        rules: Rules::default(),
        max_queued: 128,
        literal: None,
    };
    assert_eq!(voting, expected);
}

#[test]
fn configured_values_override_defaults() {
    let cman = "<cman expected_votes=\"2\" disallowed=\"1\" quorum_dev_poll=\"500\" \
                shutdown_timeout=\"1\" ccsd_poll=\"2\" startup_config_timeout=\"10\" \
                max_queued=\"64\"/>";
    let voting = good(cman).voting;
    assert_eq!(voting.expected_votes_configured, Some(2));
    assert!(voting.disallowed);
    assert_eq!(voting.device_timeout, Some(Duration::from_millis(500)));
    assert_eq!(voting.shutdown_timeout, Duration::from_millis(1));
    assert_eq!(voting.config_poll, Duration::from_millis(2));
    assert_eq!(voting.startup_config_timeout, Duration::from_secs(10));
    assert_eq!(voting.max_queued, 64);
    let device = "<quorum><device model=\"net\" sync_timeout=\"20000\"/></quorum>";
    assert_eq!(good(device).voting.sync_timeout, Some(Duration::from_secs(20)));
}

#[test]
fn expected_votes_that_allow_two_quorums_are_replaced_by_the_sum() {
    assert_warned(
        "<cman expected_votes=\"1\"/>",
        "cluster.cman.expected_votes: \"1\" would let two partitions be quorate, so all 2 votes \
         are expected",
    );
    let device = |votes: u32| format!("<quorum><device model='net' votes='{votes}'/></quorum>");
    for (sections, safe, literal) in [
        ("<cman expected_votes='1'/>".to_owned(), 2, Some(1)),
        (format!("<cman expected_votes='3'/>{}", device(2)), 4, Some(3)),
        (format!("<cman expected_votes='2'/>{}", device(1)), 2, None),
        ("<cman expected_votes='1' two_node='1'/>".to_owned(), 1, None),
        ("<cman expected_votes='1' allow_downscale='1' wait_for_all='1'/>".to_owned(), 1, None),
    ] {
        let voting = good(&sections).voting;
        assert_eq!(voting.counting().expected_votes, Some(safe), "{sections}");
        assert_eq!(voting.literal.and_then(|it| it.expected_votes), literal, "{sections}");
    }
}

#[test]
fn expected_votes_out_of_reach_need_a_quorum_device() {
    assert_warned(
        "<cman expected_votes=\"4\"/>",
        "cluster.cman.expected_votes: \"4\" is too high: even all nodes together are not quorate",
    );
    let voting = good("<cman expected_votes=\"4\"/><quorumd label=\"x\" votes=\"2\"/>").voting;
    assert_eq!(voting.expected_votes, 4);
    assert_eq!(super::super::tests::problems("<cman expected_votes=\"3\"/>"), (true, vec![]));
}

#[test]
fn two_node_is_yes_or_no() {
    assert!(!good("<cman two_node=\"0\"/>").voting.two_node);
    assert!(!good("<cman two_node=\"\"/>").voting.two_node, "an empty value is the default");
    for yes in ["1", "yes", " True "] {
        let text = format!("<cman two_node=\"{yes}\" expected_votes=\"1\"/>");
        assert!(good(&text).voting.two_node, "{yes}");
    }
    assert_refused("<cman two_node=\"2\"/>", "cluster.cman.two_node: \"2\" is not yes or no");
}

#[test]
fn two_node_with_one_node_is_refused() {
    let text = super::super::tests::text("<cman two_node=\"1\" expected_votes=\"1\"/>");
    let text = text.replace("<clusternode name=\"b\" nodeid=\"2\"/>", "");
    let problems = crate::load::configuration("f", text.as_bytes()).unwrap_err();
    assert_eq!(problems.len(), 1);
    assert_eq!(problems[0].what, "two_node set but there are fewer than 2 nodes: 1");
}

/// Votes of the device, expected votes, and device timeout in milliseconds.
fn with_device(cman: &str, device: &str) -> (Option<u32>, u32, Option<u64>) {
    let text = format!("<cman {cman}/><quorum><device model=\"net\" {device}/></quorum>");
    let Voting { device_votes, expected_votes, device_timeout, .. } = good(&text).voting;
    let millis = |time: Duration| u64::try_from(time.as_millis()).expect("fits into u64");
    (device_votes, expected_votes, device_timeout.map(millis))
}

#[test]
fn quorum_device_has_configured_or_default_votes_and_timeout() {
    assert_eq!(with_device("", ""), (Some(1), 3, None));
    assert_eq!(with_device("", "votes=\"4\" timeout=\"3000\""), (Some(4), 6, Some(3000)));
    assert_eq!(with_device("expected_votes=\"5\"", ""), (Some(3), 5, None));
    assert_eq!(with_device("expected_votes=\"2\"", ""), (Some(1), 2, None));
    let both = with_device("quorum_dev_poll=\"500\"", "timeout=\"3000\"");
    assert_eq!(both, (Some(1), 3, Some(3000)), "the device element overrides cman");
    assert_eq!(with_device("quorum_dev_poll=\"500\"", "timeout=\"x\""), (Some(1), 3, Some(500)));
}

#[test]
fn only_vote_settings_affect_vote_counting() {
    let before = good("<cman expected_votes=\"2\"/>");
    for same in [
        "<cman expected_votes=\"2\" shutdown_timeout=\"1\"/>",
        "<totem token=\"5000\"/><cman expected_votes=\"2\" quorum_dev_poll=\"500\"/>",
    ] {
        assert!(before.counts_votes_like(&good(same)), "{same}");
    }
    for other in [
        "",
        "<cman two_node=\"1\" expected_votes=\"1\"/>",
        "<cman expected_votes=\"2\" wait_for_all=\"1\"/>",
        "<cman expected_votes=\"2\"/><quorum><device model=\"net\"/></quorum>",
    ] {
        assert!(!before.counts_votes_like(&good(other)), "{other}");
    }
    let mut weighted = before.clone();
    weighted.nodes[1].votes = 2;
    assert!(!before.counts_votes_like(&weighted));
}
