use crate::picture::Picture;
use client::HistoryEvent;
use client::proto::{self, NodeState};
use client::{Node, Status};

use super::*;

mod faults;
mod register;

const NOW: i64 = 1_795_171_200;

/// A quorate cluster of three nodes, modified by `change`.
fn picture(change: impl FnOnce(&mut proto::Status, &mut [proto::Node])) -> Picture {
    let node = |id: u32| proto::Node {
        id,
        name: format!("iscsi{id}"),
        state: NodeState::Member.into(),
        incarnation: 4,
        joined: Some(NOW - 86_400),
        votes: 1,
        expected: 3,
        addresses: Vec::new(),
        departure: None,
    };
    let mut nodes = [node(1), node(2), node(3)];
    let quorum = proto::Quorum {
        quorate: true,
        present: 3,
        needed: 2,
        expected: 3,
        why: "majority".to_owned(),
        device: 0,
    };
    let mut status = proto::Status {
        me: Some(nodes[0].clone()),
        ring_members: vec![1, 2, 3],
        phase: "operational".to_owned(),
        synchronized: true,
        quorum: Some(quorum),
        ..proto::Status::default()
    };
    change(&mut status, &mut nodes);
    Picture {
        status: Status::try_from(status).expect("a status"),
        nodes: nodes.map(|node| Node::try_from(node).expect("a node")).into(),
    }
}

fn lose(nodes: &mut [proto::Node]) {
    for node in nodes {
        node.state = NodeState::Dead.into();
        node.departure = Some(proto::Departure::Silent.into());
    }
}

fn service(name: &str, state: &str) -> Service {
    let name = format!("service:{name}");
    Service { name, state: state.to_owned(), wanted: true, since: 5, ..Service::default() }
}

fn kinds(facts: &Facts<'_>) -> Vec<Kind> {
    problems(facts).iter().map(|problem| problem.kind).collect()
}

#[test]
fn a_quorum_disk_without_votes_is_a_warning() {
    for (device, expected) in [(0, Severity::Warning), (2, Severity::Good)] {
        let picture = picture(|status, _| {
            let quorum = status.quorum.as_mut().expect("it has one");
            (quorum.expected, quorum.present, quorum.device) = (5, 3 + device, device);
        });
        let facts = Facts { picture: Some(&picture), ..Facts::default() };
        assert_eq!(headline(&facts, &problems(&facts)).severity, expected);
    }
}

#[test]
fn healthy_cluster_has_no_problems() {
    let picture = picture(|_, _| {});
    let services =
        [service("www", "started"), Service { wanted: false, ..service("x", "disabled") }];
    let facts = Facts { picture: Some(&picture), services: Some(&services), ..Facts::default() };
    assert_eq!(problems(&facts), []);
    let shown = headline(&facts, &[]);
    assert_eq!(shown.severity, Severity::Good);
    assert_eq!(shown.text, "1 of 2 services run, quorate, all 3 nodes are members");
}

#[test]
fn lost_nodes_are_one_problem_with_its_duration() {
    let picture = picture(|_, nodes| lose(&mut nodes[1..]));
    let event = |at, left: &[u32], joined: &[u32]| HistoryEvent {
        at,
        members: Vec::new(),
        joined: joined.to_vec(),
        left: left.iter().map(|id| (*id, None)).collect(),
        quorate: true,
    };
    let history =
        [event(NOW - 900, &[2], &[]), event(NOW - 800, &[], &[2]), event(NOW - 700, &[2, 3], &[])];
    let facts = Facts { picture: Some(&picture), history: &history, ..Facts::default() };
    let [missing] = &problems(&facts)[..] else { panic!("{:?}", problems(&facts)) };
    assert_eq!(missing.headline(NOW), "iscsi2, iscsi3 are missing, for 11 min");
    assert_eq!(
        (missing.severity, missing.why.as_str()),
        (Severity::Warning, "it stopped responding")
    );
}

/// The power of iscsi2 was cut, and the cluster has not removed it yet.
#[test]
fn a_member_without_a_working_link_is_reported_before_it_is_removed() {
    let since = |at: i64| {
        picture(|status, _| {
            let link = |(number, node)| proto::Link {
                number,
                way: Some(proto::Way { node, answers: node == 3, ..proto::Way::default() }),
                outages: 1,
                since: at,
                ..proto::Link::default()
            };
            status.links = [(0, 2), (1, 2), (0, 3)].map(link).into();
        })
    };
    let services = [service("www", "started")];
    let (cut, joined) = (since(NOW - 3), since(NOW - 90_000));
    let facts = Facts { picture: Some(&cut), services: Some(&services), ..Facts::default() };
    let [silent] = &problems(&facts)[..] else { panic!("{:?}", problems(&facts)) };
    assert_eq!(silent.headline(NOW), "iscsi2 does not respond, for 3 s");
    assert_eq!(headline(&facts, &problems(&facts)).text, "iscsi2 does not respond");
    let facts = Facts { picture: Some(&joined), ..facts };
    assert_eq!(problems(&facts), [], "links that failed before the node joined are not tested yet");
}

#[test]
fn a_stopped_node_is_brought_back_with_one_command() {
    let stopped = picture(|_, nodes| {
        lose(&mut nodes[1..]);
        nodes[1].departure = Some(proto::Departure::Left.into());
        nodes[2].departure = Some(proto::Departure::Restarted.into());
    });
    let facts = Facts { picture: Some(&stopped), ..Facts::default() };
    let remedies: Vec<String> = problems(&facts).into_iter().map(|it| it.remedy).collect();
    assert_eq!(
        remedies,
        [
            "to bring it back: cluster start iscsi2",
            "if it does not return by itself: cluster start iscsi3"
        ]
    );
}

#[test]
fn a_member_without_rgmanager_is_reported_with_the_packages() {
    let missing = ["iscsi2", "iscsi3"]
        .map(|node| MissingProgram { node: node.to_owned(), program: Program::Rgmanager });
    let picture = picture(|_, _| {});
    let facts = Facts { picture: Some(&picture), missing_programs: &missing, ..Facts::default() };
    let [one] = &problems(&facts)[..] else { panic!("{:?}", problems(&facts)) };
    assert_eq!(one.what, "iscsi2, iscsi3 cannot run services");
    assert!(one.remedy.contains("on iscsi2: apt install ./fenced_*.deb"), "{}", one.remedy);
    assert!(one.severity < Severity::Note);
}

#[test]
fn members_without_a_required_program_are_found() {
    let picture = picture(|_, nodes| nodes[2].joined = Some(NOW - 1));
    let fencing = ["iscsi1", "iscsi2", "iscsi3"].map(|name| FencedNode {
        name: name.to_owned(),
        joined: name == "iscsi1",
        ..FencedNode::default()
    });
    let both = Programs { fenced: true, rgmanager: true };
    let view =
        ManagerView { required: both, here: both, fencing: Some(&fencing), rgmanagers: Some(&[1]) };
    let on = |node: &str| {
        [Program::Fenced, Program::Rgmanager]
            .map(|program| MissingProgram { node: node.to_owned(), program })
    };
    assert_eq!(view.missing(&picture, NOW), on("iscsi2"), "iscsi3 has just joined");

    let blind = ManagerView { required: both, ..ManagerView::default() };
    assert_eq!(blind.missing(&picture, NOW), on("iscsi1"), "nothing is known about the others");
    let unused = ManagerView { required: Programs::default(), ..view };
    assert_eq!(unused.missing(&picture, NOW), []);
}

#[test]
fn a_lost_quorum_comes_first_and_has_a_remedy() {
    let picture = picture(|status, nodes| {
        lose(&mut nodes[1..]);
        let quorum = status.quorum.as_mut().expect("there is one");
        (quorum.quorate, quorum.present) = (false, 1);
    });
    let mut www = service("www", "stopped");
    www.reason = "not running: the cluster has no quorum here".to_owned();
    let services = [www];
    let facts = Facts { picture: Some(&picture), services: Some(&services), ..Facts::default() };
    assert_eq!(kinds(&facts), [Kind::NotQuorate, Kind::ServiceDown, Kind::NodeMissing]);
    let first = &problems(&facts)[0];
    assert!(first.remedy.ends_with("is running: cluster accept-loss"), "{first:?}");
}

/// The node that could not be fenced is the cause, so it is not reported as missing too.
#[test]
fn a_service_on_an_unfenced_node_is_the_first_problem() {
    let picture = picture(|_, nodes| lose(&mut nodes[2..]));
    let fencing = [FencedNode {
        name: "iscsi3".to_owned(),
        lost: "fell silent".to_owned(),
        failures: 2,
        output: "no reply".to_owned(),
        ..FencedNode::default()
    }];
    let services = [
        Service {
            reason: "not running: iscsi3 is lost".to_owned(),
            waits_for: format!("proof; {}", fencing::MADE_SURE),
            next: "cluster fence confirm iscsi3".to_owned(),
            ..service("www", "recovering")
        },
        Service {
            frozen: true,
            next: "clusvcadm -U service:a".to_owned(),
            ..service("a", "started")
        },
    ];
    let facts = Facts {
        picture: Some(&picture),
        fencing: Some(&fencing),
        services: Some(&services),
        ..Facts::default()
    };
    let wait = Wait {
        event: "proof".to_owned(),
        precondition: Some(Precondition::NodeIsOff),
        remedy: Some(Remedy::Confirm("iscsi3".to_owned())),
    };
    let waits = [("service:www".to_owned(), wait)];
    let all = problems(&Facts { waits: &waits, ..facts });
    assert_eq!(kinds(&facts), [Kind::ServiceDown, Kind::FencingFailed, Kind::ServiceFrozen]);
    let remedy = "once you have made sure that it is off: cluster fence confirm iscsi3";
    assert_eq!((all[0].remedy.as_str(), all[1].remedy.as_str()), (remedy, remedy));
    assert_eq!(all[0].why, "iscsi3 is lost; it waits for proof");
    assert_eq!(headline(&facts, &all).text, "service:www is not running");
    assert_eq!(all[2].severity, Severity::Note, "freezing is intended");
}

#[test]
fn an_operator_is_only_asked_to_confirm_a_loss_if_fencing_does_not_work() {
    let service = Service {
        reason: "not running: iscsi3 is lost".to_owned(),
        waits_for: format!("proof; {}", fencing::MADE_SURE),
        next: "cluster fence confirm iscsi3".to_owned(),
        ..service("www", "recovering")
    };
    let wait = Wait {
        precondition: Some(Precondition::NodeIsOff),
        ..Wait::new("proof", Some(Remedy::Confirm("iscsi3".to_owned())))
    };
    let waits = [(service.name.clone(), wait)];
    let shown = |node: FencedNode| {
        let (fencing, services) =
            ([FencedNode { name: "iscsi3".to_owned(), ..node }], [service.clone()]);
        let facts =
            Facts { fencing: Some(&fencing), services: Some(&services), ..Facts::default() };
        let first = problems(&Facts { waits: &waits, ..facts }).remove(0);
        (first.why, first.remedy)
    };
    let lost = || FencedNode { lost: "fell silent".to_owned(), ..FencedNode::default() };
    let alone = |why: &str| (why.to_owned(), String::new());
    let soon = alone("iscsi3 is lost; iscsi3 will be fenced shortly");
    assert_eq!(shown(lost()), soon);
    assert_eq!(shown(FencedNode { joined: true, ..FencedNode::default() }), soon);
    let begun = FencedNode { begun: true, restart_grace: 15, ..lost() };
    assert_eq!(shown(begun), alone("iscsi3 is lost; iscsi3 is being fenced"));
    assert_eq!(
        shown(FencedNode { restart_grace: 15, ..lost() }),
        alone("iscsi3 is lost; iscsi3 is fenced if it does not join again within 15 s")
    );
    let confirm = "once you have made sure that it is off: cluster fence confirm iscsi3";
    let manual = ("iscsi3 is lost; it waits for proof".to_owned(), confirm.to_owned());
    assert_eq!(shown(FencedNode { failures: 1, ..lost() }), manual);
    assert_eq!(shown(FencedNode { trouble: fencing::NO_METHOD.to_owned(), ..lost() }), manual);
}

#[test]
fn services_with_the_same_problem_share_an_entry() {
    let down = |n: i32| {
        let down = service(&n.to_string(), "recovering");
        Service { next: format!("clusvcadm -e {}", down.name), ..down }
    };
    let services: Vec<Service> = (0..20).map(down).collect();
    let facts = Facts { services: Some(&services), ..Facts::default() };
    let [one] = &problems(&facts)[..] else { panic!("{:?}", problems(&facts)) };
    assert_eq!(one.names.len(), 20);
    assert_eq!(one.remedy, "for each of them: clusvcadm -e service:0");
    assert!(one.what.ends_with("service:7 and 12 more are not running"), "{}", one.what);
}

#[test]
fn a_problem_of_a_service_says_what_is_known() {
    let owner = || Some("iscsi1".to_owned());
    let started = || Service { owner: owner(), ..service("www", "started") };
    let stopped = "systemd:nginx: it does not run any more";
    let unanswered =
        || Service { unanswered: stopped.to_owned(), unanswered_since: NOW - 18, ..started() };
    let misplaced = Service { waits_for: "another node".to_owned(), ..started() };
    for (service, what, why) in [
        (
            Service { stopped: true, ..unanswered() },
            "is not running, for 18 s",
            "systemd:nginx: it does not run any more; it is left alone during the maintenance",
        ),
        (Service { since: 0, ..service("www", "checking") }, "is checking", ""),
        (unanswered(), "runs, but checks give no result, for 18 s", stopped),
        (
            misplaced,
            "runs on iscsi1, which the configuration forbids",
            "it moves as soon as another node can run it",
        ),
        (
            Service { owner: owner(), since: NOW - 3, ..service("www", "failed") },
            "could not be stopped, and may still run on iscsi1, for 3 s",
            "",
        ),
    ] {
        let facts = Facts { services: Some(&[service]), ..Facts::default() };
        let [one] = &problems(&facts)[..] else { panic!("{what}") };
        assert_eq!(one.headline(NOW), format!("service:www {what}"));
        assert_eq!(one.why, why);
    }
}

#[test]
fn a_stopped_service_is_critical_only_if_it_should_run() {
    let service = service("www", "stopped");
    assert_eq!(service.severity(), Severity::Critical);
    let stopped = Service { wanted: false, ..service };
    assert_eq!(stopped.severity(), Severity::Note);
}

#[test]
fn durations_are_short() {
    let shown = [-5, 119, 120, 7_199, 7_200, 172_799, 172_800].map(duration);
    assert_eq!(shown, ["0 s", "119 s", "2 min", "119 min", "2 h", "47 h", "2 days"]);
}

#[test]
fn names_cannot_reverse_the_text_behind_them() {
    let services = [service("\u{202e}www", "recovering")];
    let facts = Facts { services: Some(&services), ..Facts::default() };
    let [one] = &problems(&facts)[..] else { panic!("{:?}", problems(&facts)) };
    assert_eq!(one.what, "service:\u{fffd}www is not running");
    assert_eq!(one.names, ["service:\u{202e}www"]);
}

/// This node has started, and has fenced the other one of two.
#[test]
fn a_node_that_was_fenced_before_it_joined_needs_no_diagnosis() {
    let mut picture = picture(|_, nodes| {
        (nodes[1].state, nodes[1].incarnation) = (NodeState::Dead.into(), 0);
    });
    picture.nodes.pop();
    picture.status.ring_members = vec![1];
    let facts = Facts { picture: Some(&picture), ..Facts::default() };
    let found = |fenced: Vec<String>| problems(&Facts { fenced: &fenced, ..facts });
    let codes = |problems: &[Problem]| Vec::from_iter(problems.iter().map(|it| it.code));
    assert_eq!(codes(&found(Vec::new())), [Code::NodeMissing, Code::NodeWaits]);
    let problems = found(vec!["iscsi2".to_owned()]);
    assert_eq!(codes(&problems), [Code::NodeFenced]);
    assert_eq!(node_state(&picture.nodes[1], &problems).1, "missing: it is off");
}

#[test]
fn a_node_that_has_survived_its_fencing_has_not_left_cleanly() {
    let picture = picture(|_, nodes| {
        nodes[1].state = NodeState::Dead.into();
        nodes[1].departure = Some(proto::Departure::Left.into());
    });
    for (heard_after_fencing, state) in [(false, "left cleanly"), (true, "left after its fencing")]
    {
        let name = "iscsi2".to_owned();
        let fencing = [FencedNode { name, heard_after_fencing, ..FencedNode::default() }];
        let facts = Facts { picture: Some(&picture), fencing: Some(&fencing), ..Facts::default() };
        let problems = problems(&facts);
        assert_eq!(node_state(&picture.nodes[1], &problems).1, state);
        assert_eq!(problems.iter().any(|it| it.code == Code::NodeLeft), !heard_after_fencing);
    }
}

#[test]
fn a_guest_without_a_method_is_not_advised_to_use_a_bmc() {
    for guest in [false, true] {
        let trouble = fencing::NO_METHOD.to_owned();
        let node = FencedNode { joined: true, trouble, guest, ..FencedNode::default() };
        let (_, found) = fencing::problem(&node, None).remove(0);
        assert_eq!(found.remedy.contains("fence_ipmilan"), !guest, "{}", found.remedy);
    }
}

/// The others run with a new key.
#[test]
fn a_node_that_gets_foreign_packets_is_not_advised_to_continue_alone() {
    for (packets, advises) in [(0, true), (9, false)] {
        let picture = picture(|status, nodes| {
            lose(&mut nodes[1..]);
            let quorum = status.quorum.as_mut().expect("it has one");
            (quorum.quorate, quorum.present) = (false, 1);
            let name = "foreign_packets".to_owned();
            status.counters = vec![proto::Counter { name, value: packets, meaning: String::new() }];
        });
        let first = &problems(&Facts { picture: Some(&picture), ..Facts::default() })[0];
        assert_eq!(first.remedy.contains("accept-loss"), advises, "{first:?}");
    }
}
