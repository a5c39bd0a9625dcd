use totem::{Change, Kind, RingId, RingSeq};

use confdb::replica::VersionStatus;
use confdb::replica::output::{Event, Outcome};

use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("tests use positive ids")
}

fn nodes(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

fn reporter() -> Reporter {
    let entry = |id: u32| NodeEntry {
        id: node(id),
        name: format!("iscsi{id}"),
        votes: 1,
        addresses: vec![format!("192.168.10.1{id}").parse().expect("an address")],
    };
    let mut reporter = Reporter::new(node(1), &[entry(1), entry(2), entry(3)]);
    reporter.members = nodes(&[1, 3]);
    reporter
}

fn ring(seq: u64) -> RingId {
    RingId { seq: RingSeq::new(seq), representative: node(1) }
}

/// A regular configuration. Nodes that left are not in it, because they left with the transitional
/// configuration before it.
fn configuration(members: &[u32], joined: &[u32], gone: &[(u32, Evidence)]) -> Configuration {
    Configuration {
        kind: Kind::Regular,
        ring: ring(44),
        previous: Some(ring(40)),
        members: nodes(members),
        joined: nodes(joined),
        left: NodeSet::new(),
        change: Change {
            cause: Cause::TokenLost,
            evidence: gone.iter().map(|(id, evidence)| (node(*id), *evidence)).collect(),
            gather: Duration::from_micros(12_345),
            commit: Duration::from_micros(1_000),
            recovery: Duration::from_micros(60),
        },
    }
}

fn text(lines: &[Line]) -> String {
    let line = |line: &Line| format!("[{:<6}] {}\n", line.subsystem, line.text);
    lines.iter().map(line).collect()
}

#[test]
fn a_joined_node_is_logged_in_the_format_of_corosync() {
    let mut reporter = reporter();
    reporter.members = nodes(&[1]);
    let lines = reporter.lines(&Report::Installed(configuration(&[1, 2], &[2], &[])));
    assert_eq!(
        text(&lines),
        "[CLM   ] CLM CONFIGURATION CHANGE\n\
         [CLM   ] New Configuration:\n\
         [CLM   ] \tr(0) ip(192.168.10.11) \n\
         [CLM   ] Members Left:\n\
         [CLM   ] Members Joined:\n\
         [CLM   ] CLM CONFIGURATION CHANGE\n\
         [CLM   ] New Configuration:\n\
         [CLM   ] \tr(0) ip(192.168.10.11) \n\
         [CLM   ] \tr(0) ip(192.168.10.12) \n\
         [CLM   ] Members Left:\n\
         [CLM   ] Members Joined:\n\
         [CLM   ] \tr(0) ip(192.168.10.12) \n\
         [TOTEM ] A processor joined or left the membership and a new membership was formed.\n\
         [TOTEM ] ring 1.44 of 1 2 after 1.40: token lost; joined node 2 (iscsi2); \
         gather 12.3 ms, commit 1.0 ms, recovery 0.0 ms\n\
         [QUORUM] Members[2]: 1 2\n"
    );
}

#[test]
fn a_node_failure_is_logged_once_with_its_evidence() {
    let mut reporter = reporter();
    let gone = configuration(&[1, 2], &[2], &[(3, Evidence::Refused)]);
    let logged = "A processor failed, forming new configuration.";

    let mut lines = reporter.lines(&Report::RingLost(Cause::TokenLost));
    lines.extend(reporter.lines(&Report::Installed(gone.clone())));
    assert_eq!(text(&lines).matches(logged).count(), 1);
    assert!(text(&lines).contains("lost node 3 (iscsi3) (port refused, probes unanswered)"));

    reporter.members = nodes(&[1, 3]);
    let mut lines = reporter.lines(&Report::RingLost(Cause::Departed(node(3))));
    lines.extend(reporter.lines(&Report::Installed(gone)));
    assert_eq!(text(&lines).matches(logged).count(), 1);
    assert!(text(&lines).contains("gathering: node 3 (iscsi3) gone"));
}

#[test]
fn a_clean_departure_is_not_logged_as_a_failure() {
    let mut reporter = reporter();
    let mut lines = reporter.lines(&Report::RingLost(Cause::Departed(node(3))));
    let left = configuration(&[1, 2], &[2], &[(3, Evidence::Left)]);
    lines.extend(reporter.lines(&Report::Installed(left)));
    let text = text(&lines);
    assert!(!text.contains("failed"), "{text}");
    assert!(text.contains("[CLM   ] Members Left:\n[CLM   ] \tr(0) ip(192.168.10.13) \n"));
}

#[test]
fn quorum_changes_are_logged_and_every_verdict_has_a_reason() {
    let verdict = |quorate| Tally {
        quorate,
        present: quorum::Votes::new(2),
        needed: quorum::Votes::new(2),
        expected: quorum::Votes::new(3),
        device: quorum::Votes::ZERO,
        why: quorum::DecidingRule::Majority,
    };
    let mut reporter = reporter();
    reporter.lines(&Report::Installed(configuration(&[1, 2], &[1, 2], &[])));
    assert_eq!(
        text(&reporter.lines(&Report::Quorum(verdict(true)))),
        "[CMAN  ] quorum regained, resuming activity\n\
         [QUORUM] This node is within the primary component and will provide service.\n\
         [QUORUM] Members[2]: 1 2\n\
         [QUORUM] quorate: 2 of 3 votes, 2 needed (majority)\n"
    );
    assert_eq!(reporter.lines(&Report::Quorum(verdict(true))).len(), 1);
    let lost = text(&reporter.lines(&Report::Quorum(verdict(false))));
    assert!(lost.starts_with(
        "[CMAN  ] quorum lost, blocking activity\n\
         [QUORUM] This node is within the non-primary component and will NOT provide any \
         services.\n"
    ));
}

#[test]
fn an_unknown_node_is_logged_with_its_id() {
    let lines = reporter().lines(&Report::Installed(configuration(&[1, 9], &[9], &[])));
    assert!(text(&lines).contains("[CLM   ] \tr(0) ip(9) \n"));
    assert!(text(&lines).contains("joined node 9;"));
}

#[test]
fn a_version_mismatch_is_logged_with_both_versions_and_a_remedy() {
    let line = |me: u32, status| {
        let event = Event::VersionMismatch { node: 2, status, held: 6, wanted: 5 };
        let lines = reporter().lines(&Report::Version { me: node(me), event });
        let [line] = &lines[..] else { panic!("one line") };
        line.text.clone()
    };
    assert!(
        line(1, VersionStatus::Ahead)
            .starts_with("Node 2 conflict, remote config version id=6, local=5: ")
    );
    assert!(line(1, VersionStatus::Ahead).contains("Raise config_version above 6 here"));
    assert!(
        line(2, VersionStatus::Ahead)
            .starts_with("this node has config version 6, the cluster only 5: ")
    );
    assert!(line(2, VersionStatus::Behind).ends_with("waiting to receive it"));
    assert!(line(1, VersionStatus::Conflicting).contains("Raise config_version here"));
}

#[test]
fn a_key_mismatch_is_logged_with_a_remedy() {
    let event = Event::KeyMismatch { node: 2 };
    let [line] = &reporter().lines(&Report::Version { me: node(1), event })[..] else {
        panic!("one line")
    };
    assert!(line.text.starts_with("node 2 (iscsi2) has another key"), "{}", line.text);
    assert!(line.text.ends_with("and raise config_version"), "{}", line.text);
}

#[test]
fn applied_and_refused_versions_are_logged() {
    let event = Event::Switched { from: 5, to: 6, by: 2 };
    let lines = reporter().lines(&Report::Version { me: node(1), event });
    assert!(text(&lines).contains("Now got config information version 6, continuing"));
    assert!(text(&lines).contains("config version 5 -> 6, by node 2 (iscsi2)"));
    let why = Outcome::Refused { node: 2, reason: confdb::replica::Rejection::decode("a\nb") };
    let event = Event::Aborted { version: 6, by: 1, why };
    let lines = reporter().lines(&Report::Version { me: node(1), event });
    assert_eq!(lines.len(), 1);
    assert!(text(&lines).contains("refused by node 2 (iscsi2): a; b"));
}

#[test]
fn a_conflict_is_logged_with_both_values() {
    let why = Conflict::ClusterId { remote: 6, local: 5 };
    let [line] = &reporter().lines(&Report::Conflict { node: node(2), why })[..] else {
        panic!("one line")
    };
    assert_eq!(line.level, Level::ERROR);
    assert_eq!(
        line.text,
        "Node 2 conflict, remote cluster id=6, local=5: node 2 (iscsi2) is not admitted; give both \
         the same cluster name and cluster_id, or another multicast address or port"
    );
    let why = Conflict::Name { remote: "other".to_owned(), local: "iscsi".to_owned() };
    let [line] = &reporter().lines(&Report::Conflict { node: node(2), why })[..] else {
        panic!("one line")
    };
    let start = "Node 2 conflict, remote cluster name='other', local='iscsi': ";
    assert!(line.text.starts_with(start), "{}", line.text);
}

#[test]
fn a_kill_is_logged_as_the_cause_of_the_membership_change() {
    let mut reporter = reporter();
    let reason = KillReason::Operator;
    let logged = text(&reporter.lines(&Report::Killed { node: node(3), by: node(1), reason }));
    assert_eq!(
        logged,
        "[CMAN  ] node 3 (iscsi3) is killed by node 1 (iscsi1) because cman_tool or another \
         application asked for it\n"
    );
    let without = configuration(&[1], &[], &[(3, Evidence::Left)]);
    let logged = text(&reporter.lines(&Report::Installed(without)));
    assert!(logged.contains("lost node 3 (iscsi3) (killed by node 1 (iscsi1));"), "{logged}");
    assert!(logged.contains("A processor failed, forming new configuration."), "{logged}");
}

#[test]
fn a_killed_node_logs_the_reason_with_the_text_of_cman() {
    let logged = |reason| {
        let report = Report::Killed { node: node(1), by: node(2), reason };
        text(&reporter().lines(&report))
    };
    let because = "[CMAN  ] cman killed by node 2 because ";
    let line = |why: &str| format!("{because}{why}\n");
    assert_eq!(
        logged(KillReason::Operator),
        line("we were killed by cman_tool or other application")
    );
    assert_eq!(
        logged(KillReason::Rejoined),
        line("we rejoined the cluster without a full restart")
    );
    assert_eq!(logged(KillReason::Rejected), line("our membership application was rejected"));
    assert_eq!(logged(KillReason::Other(9)), line("we got kill message number 9"));
}

#[test]
fn disallowed_nodes_are_logged_by_name() {
    let logged = |what| text(&reporter().lines(&Report::Disallowed { node: node(2), what }));
    assert_eq!(
        logged(Disallowed::KeptOut),
        "[CMAN  ] Node iscsi2 not joined to cman because it has existing state\n"
    );
    assert_eq!(
        logged(Disallowed::Killed),
        "[CMAN  ] Killing node iscsi2 because it has rejoined the cluster with existing state\n"
    );
    assert!(logged(Disallowed::Spared).starts_with("[CMAN  ] Not killing node iscsi2 despite"));
}

#[test]
fn a_fast_restart_is_logged_as_leaving_and_joining() {
    let again = configuration(&[1, 3], &[3], &[(3, Evidence::Restarted)]);
    let text = text(&reporter().lines(&Report::Installed(again)));
    assert!(text.contains("lost node 3 (iscsi3) (restarted); joined node 3 (iscsi3)"), "{text}");
}

#[test]
fn the_status_line_contains_quorum_and_missing_nodes() {
    let mut reporter = reporter();
    reporter.quorate = true;
    let missing = "quorate, 2 of 3 nodes are members; missing: node 2 (iscsi2)";
    assert_eq!(reporter.state(), missing);
    reporter.members = nodes(&[1, 2, 3]);
    assert_eq!(reporter.state(), "quorate, all 3 nodes are members");
    reporter.members = nodes(&[]);
    reporter.quorate = false;
    assert!(reporter.state().starts_with("not quorate, 0 of 3 nodes are members; missing: node 1"));
}

#[test]
fn reasons_for_waiting_are_listed_until_they_are_resolved() {
    let mut reporter = reporter();
    let (me, status) = (node(1), VersionStatus::Ahead);
    assert_eq!(reporter.waits(), Vec::<String>::new());
    reporter.lines(&Report::AwaitsDevice(ring(44)));
    let [device] = &reporter.waits()[..] else { panic!("one reason") };
    assert!(device.starts_with("the quorum device to vote on ring 1.44: "), "{device}");
    reporter.lines(&Report::Synchronized { members: nodes(&[1, 2]) });
    assert_eq!(reporter.waits(), Vec::<String>::new());

    let other = Event::VersionMismatch { node: 2, status, held: 6, wanted: 5 };
    reporter.lines(&Report::Version { me, event: other });
    assert_eq!(reporter.waits(), Vec::<String>::new(), "waits of other nodes are not listed");
    let event = Event::CatchUpFailed {
        version: 6,
        reason: confdb::replica::Rejection::decode("no such key file"),
    };
    reporter.lines(&Report::Version { me, event });
    let [apart] = &reporter.waits()[..] else { panic!("one reason") };
    assert!(
        apart.contains("no such key file") && apart.contains("until that is put right"),
        "{apart}"
    );
    reporter.lines(&Report::Version { me, event: Event::Switched { from: 5, to: 6, by: 2 } });
    assert_eq!(reporter.waits(), Vec::<String>::new());
}

#[test]
fn a_paused_node_is_logged_with_a_sufficient_pause_grace() {
    let line = |id: u32, seconds: u64| {
        let (span, timeout) = (Duration::from_millis(1000 * seconds + 200), ring_time());
        let silence = totem::PauseEvent::Paused { node: node(id), span, timeout };
        reporter().lines(&Report::Silence(silence)).remove(0).text
    };
    assert_eq!(
        line(3, 3),
        "node 3 (iscsi3) was paused for 3.2 s and left out after 1.2 s; \
         <cman pause_grace=\"5\"/> would have kept its place"
    );
    assert_eq!(line(1, 900), "this node was paused for 900.2 s and left out after 1.2 s");
}

const fn ring_time() -> Duration {
    Duration::from_millis(1200)
}
