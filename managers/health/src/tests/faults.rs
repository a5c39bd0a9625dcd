//! The problems of other nodes, and states that must not count as good.

use client::faults::{DAEMON, Fault, FaultKind, NodeFaults};

use super::*;

/// The reports of three nodes, of which one has these faults.
pub(super) fn reports(node: u32, program: &str, faults: &[Fault]) -> Vec<NodeFaults> {
    let report = |id: u32| {
        let mut report = NodeFaults { node: id, able: true, ..NodeFaults::default() };
        report.started = Some(NOW - i64::from(id) * 1000);
        report.programs.insert(DAEMON.to_owned(), Some(Vec::new()));
        report.programs.extend((id == node).then(|| (program.to_owned(), Some(faults.to_vec()))));
        report
    };
    (1..=3).map(report).collect()
}

fn judged(picture: &Picture, faults: &[NodeFaults]) -> Vec<Problem> {
    problems(&Facts { picture: Some(picture), faults, ..Facts::default() })
}

#[test]
fn each_fault_of_another_node_is_one_problem() {
    let healthy = picture(|_, _| {});
    assert_eq!(judged(&healthy, &reports(2, DAEMON, &[])), []);
    let fault = |kind| Fault::new(kind, "1").about(3);
    for (fault, code) in [
        (fault(FaultKind::Wait), Code::NodeWaits),
        (fault(FaultKind::CachedCopy), Code::OldConfiguration),
        (fault(FaultKind::Unused), Code::FileUnused),
        (fault(FaultKind::Unstored), Code::ConfigurationUnstored),
        (fault(FaultKind::ExposedFile), Code::PasswordsExposed),
        (fault(FaultKind::NeedsFiles), Code::ProgramMissing),
        (fault(FaultKind::LinkDown), Code::LinkDown),
        (fault(FaultKind::NoDeviceVote), Code::VotesMissing),
        (fault(FaultKind::OldManager), Code::OldManager),
        (fault(FaultKind::LocksBlocked), Code::LocksBlocked),
        (fault(FaultKind::RegisterDamaged), Code::RegisterDamaged),
        (fault(FaultKind::RegisterDisk), Code::RegisterUnstored),
        (Fault { kind: 999, ..Fault::default() }, Code::NodeFault),
    ] {
        let found = judged(&healthy, &reports(2, "fenced", &[fault]));
        let [only] = &found[..] else { panic!("{code}: {found:?}") };
        assert!(only.code == code && only.severity < Severity::Note, "{only:?}");
        assert!(only.what.contains("iscsi2") || code == Code::LocksBlocked, "{only:?}");
    }
}

#[test]
fn a_member_without_a_report_is_unknown() {
    for (able, remedy) in [(true, "cluster check"), (false, "finish the upgrade")] {
        let mut faults = reports(1, DAEMON, &[]);
        faults[2] = NodeFaults { node: 3, able, ..NodeFaults::default() };
        let found = judged(&picture(|_, _| {}), &faults);
        let [only] = &found[..] else { panic!("{found:?}") };
        assert_eq!(
            (only.code, &only.what[..]),
            (Code::NodeUnknown, "iscsi3 is in an unknown state")
        );
        assert!(only.remedy.ends_with(remedy), "{only:?}");
    }
}

#[test]
fn a_fault_does_not_end_when_its_program_hangs() {
    let with_old_report = |node: u32, program: &str| {
        let mut faults = reports(node, program, &[]);
        for report in faults.iter_mut().filter(|it| it.node == node) {
            report.programs.insert(program.to_owned(), None);
        }
        judged(&picture(|_, _| {}), &faults)
    };
    let found = with_old_report(2, "files");
    let [only] = &found[..] else { panic!("{found:?}") };
    assert_eq!((only.code, &only.what[..]), (Code::NodeUnknown, "iscsi2 is in an unknown state"));
    assert_eq!(only.remedy, "on iscsi2: cluster status");
    assert_eq!(with_old_report(1, "files"), [], "this node queries its own programs");
    assert_eq!(with_old_report(2, "cluster-witness"), [], "it has a code of its own");
}

#[test]
fn a_member_of_a_group_of_files_is_good_only_with_a_report_of_their_program() {
    let mut faults = reports(2, DAEMON, &[Fault::new(FaultKind::NeedsFiles, "")]);
    assert_eq!(judged(&picture(|_, _| {}), &faults).len(), 1);
    faults[1].programs.insert(client::faults::FILES.to_owned(), Some(Vec::new()));
    assert_eq!(judged(&picture(|_, _| {}), &faults), []);
}

#[test]
fn nodes_that_are_too_old_get_no_advice_about_firewalls() {
    let alone = picture(|status, nodes| {
        status.ring_members = vec![1];
        status.waits = vec!["an upgrade".to_owned()];
        for node in &mut nodes[1..] {
            (node.state, node.incarnation) = (NodeState::Dead.into(), 0);
        }
    });
    let old = [2, 3].map(|node| Fault::new(FaultKind::OldRelease, "0.4.0").about(node));
    let found = judged(&alone, &reports(1, DAEMON, &old)[..1]);
    let [only] = &found[..] else { panic!("{found:?}") };
    assert_eq!(only.what, "iscsi2, iscsi3 are ignored for running release 0.4.0");
    assert!(only.remedy.starts_with("upgrade it to 0.5 first"), "{only:?}");
}

#[test]
fn a_fenced_node_that_returns_and_is_refused_is_a_warning() {
    let picture = picture(|_, nodes| {
        (nodes[2].state, nodes[2].incarnation) = (NodeState::Joining.into(), 0);
    });
    let fenced = ["iscsi3".to_owned()];
    let found = problems(&Facts { picture: Some(&picture), fenced: &fenced, ..Facts::default() });
    let [only] = &found[..] else { panic!("{found:?}") };
    assert_eq!((only.code, &only.what[..]), (Code::NodeRefused, "iscsi3 is not admitted"));
}

#[test]
fn all_waits_of_this_node_are_one_problem() {
    let picture = picture(|status, _| {
        (status.ring_members, status.synchronized) = (vec![1], false);
        status.waits = vec!["a disk".to_owned(), "a name".to_owned()];
    });
    let found = judged(&picture, &[]);
    let [only] = &found[..] else { panic!("{found:?}") };
    assert_eq!(only.why, "for a disk; and for a name");
    assert_eq!(picture.condition().expect("it waits").waits, ["a disk", "a name"]);
}

#[test]
fn a_node_that_ran_before_this_one_is_a_member_since_its_own_start() {
    let picture = picture(|_, nodes| nodes.iter_mut().for_each(|it| it.joined = Some(NOW - 990)));
    let (members, left) = (Vec::new(), vec![(3, None)]);
    let history = [HistoryEvent { at: NOW - 995, members, joined: vec![], left, quorate: true }];
    let faults = reports(1, DAEMON, &[]);
    let facts =
        Facts { picture: Some(&picture), history: &history, faults: &faults, ..Facts::default() };
    let since = Vec::from_iter(picture.nodes.iter().map(|it| facts.times().member_since(it)));
    assert_eq!(since, [990, 2000, 990].map(|age| Some(NOW - age)));
}

#[test]
fn the_headline_counts_a_clone_once_and_shows_the_maintenance_mode() {
    let mut picture = picture(|_, _| {});
    picture.nodes.truncate(1);
    let named = |name: &str| Service { name: name.to_owned(), ..service("", "started") };
    let services = ["clone:db@a", "clone:db@b", "service:db", "service:lb"].map(named);
    let facts = Facts { picture: Some(&picture), services: Some(&services), ..Facts::default() };
    assert_eq!(
        headline(&facts, &[]).text,
        "all 2 services run, quorate, the only node is a member"
    );
    let shown = headline(&Facts { maintenance: true, ..facts }, &[]);
    assert!(shown.severity == Severity::Note && shown.text.starts_with("maintenance"), "{shown:?}");
    let late = [Code::NodeStandby, Code::FileUnused];
    let late = late.map(|code| Problem::new(code, Vec::new(), [const { String::new() }; 3]));
    assert_eq!(headline(&facts, &late).severity, Severity::Warning);
}

#[test]
fn a_service_that_is_down_has_a_remedy() {
    let (picture, services) = (picture(|_, _| {}), [service("www", "stopped")]);
    let facts = Facts { picture: Some(&picture), services: Some(&services), ..Facts::default() };
    for (maintenance, command) in
        [(false, "cluster service show service:www"), (true, "cluster maintenance off")]
    {
        let first = problems(&Facts { maintenance, ..facts }).remove(0);
        assert!(first.code == Code::ServiceDown && first.remedy.ends_with(command), "{first:?}");
    }
}

#[test]
fn a_disabled_service_is_not_good_until_it_has_stopped() {
    let stopping = Service { wanted: false, ..service("www", "stopping") };
    assert_eq!(stopping.severity(), Severity::Warning);
}

#[test]
fn a_new_member_without_its_managers_is_not_good() {
    let picture = picture(|_, nodes| nodes[2].joined = Some(NOW - 1));
    let required = Programs { fenced: false, rgmanager: true };
    let view = ManagerView { required, here: required, fencing: None, rgmanagers: Some(&[1, 2]) };
    let starting = view.starting(&picture, NOW);
    let found = problems(&Facts { starting_programs: &starting, ..Facts::default() });
    let [only] = &found[..] else { panic!("{found:?}") };
    assert_eq!(
        (only.severity, &only.what[..]),
        (Severity::Warning, "iscsi3 cannot run services yet")
    );
}

#[test]
fn a_wait_for_the_last_quorum_has_its_command_as_the_remedy() {
    let command = "or, only if none of them is running: cman_tool expected -e 1";
    let alone = picture(|status, _| {
        status.quorum.as_mut().unwrap().quorate = false;
        status.waits = vec![format!("node 2. Start the missing nodes; {command}")];
    });
    let found = judged(&alone, &reports(2, DAEMON, &[]));
    let problem = format!("{:?}", found.iter().find(|it| it.code == Code::NotQuorate));
    assert!(
        problem.contains("cluster accept-loss") && !problem.contains("needed votes"),
        "{problem}"
    );
}

#[test]
fn no_remedy_for_a_key_is_a_command_that_ldap_refuses() {
    for uses_ldap in [false, true] {
        let mut picture = picture(|status, _| status.ring_members.push(9));
        picture.status.key.former_nodes = vec!["old".to_owned()];
        picture.status.key.in_memory = vec![2];
        picture.status.counters.push(("no_key".to_owned(), 1));
        picture.status.counters.extend(uses_ldap.then(|| ("ldap".to_owned(), 1)));
        let found = judged(&picture, &[]);
        for code in [Code::NoKey, Code::KeyExposed, Code::KeyInMemory, Code::NonMember] {
            let remedy = &found.iter().find(|it| it.code == code).expect("it is reported").remedy;
            assert_eq!(remedy.contains("cluster key"), !uses_ldap, "{remedy}");
            assert_eq!(remedy.contains("Change the key"), uses_ldap, "{remedy}");
        }
    }
}
