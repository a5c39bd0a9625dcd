use client::proto::{self, Departure};
use client::{Node, Status};
use fence::domain::{Command, Domain, Host, Report, Seen};

use super::*;

/// Kinds of events, in addition to those of [`health::picture::Kind`].
const KINDS: [&str; 10] = [
    "daemon_answers",
    "daemon_gone",
    "fence_wanted",
    "fence_done",
    "fence_failed",
    "fence_trouble",
    "service_started",
    "service_stopped",
    "service_recovering",
    "service_failed",
];

pub(crate) mod scenes;

/// A node name that breaks HTML, JSON and metrics unless it is escaped.
pub(crate) const HOSTILE: &str = "<script>alert(1)</script>\"'&{}\n\\\u{202e}x";

/// A healthy cluster of three nodes, modified by `change`.
pub(crate) fn picture(change: impl FnOnce(&mut proto::Status, &mut [proto::Node])) -> Picture {
    let node = |id: u32, name: &str| proto::Node {
        id,
        name: name.to_owned(),
        state: proto::NodeState::Member.into(),
        incarnation: 4,
        joined: Some(1_795_171_190),
        votes: 1,
        expected: 3,
        addresses: vec![format!("192.0.2.{id}")],
        departure: None,
    };
    let mut nodes = [node(1, "iscsi1"), node(2, HOSTILE), node(3, "iscsi3")];
    let path = |node| proto::Way { node, answers: true, fits: 1500, ..proto::Way::default() };
    let counter = |name: &str, value| {
        let meaning = format!("what {name} means");
        proto::Counter { name: name.to_owned(), value, meaning }
    };
    let mut status = proto::Status {
        cluster: "alpha".to_owned(),
        config_version: 5,
        me: Some(nodes[0].clone()),
        generation: 20,
        ring_members: vec![1, 2, 3],
        phase: "operational".to_owned(),
        synchronized: true,
        members: 3,
        quorum: Some(proto::Quorum {
            quorate: true,
            present: 3,
            needed: 2,
            expected: 3,
            why: "majority".to_owned(),
            device: 0,
        }),
        subsystems: 2,
        counters: vec![
            counter("rings", 3),
            counter("rotation_nanos", 1_500_000),
            counter("backlog_bytes", 7),
            counter("of_a_later_release", 9),
            counter("frames_resent", 0),
        ],
        ways: vec![path(2), path(3)],
        releases: vec![proto::Release { node: 1, release: "0.2.0".to_owned() }],
        ..proto::Status::default()
    };
    change(&mut status, &mut nodes);
    Picture {
        status: Status::try_from(status).expect("a status"),
        nodes: nodes.map(|node| Node::try_from(node).expect("a node")).into(),
    }
}

/// Node 3 no longer responds.
pub(crate) fn loss(_: &mut proto::Status, nodes: &mut [proto::Node]) {
    nodes[2].state = proto::NodeState::Dead.into();
    nodes[2].joined = None;
    nodes[2].departure = Some(Departure::Silent.into());
}

/// Gives node 1 a second link to node 3. `dead` sets its state.
pub(crate) fn two_links(status: &mut proto::Status, dead: bool) {
    let addresses = ["192.0.2.1", "192.0.3.1"].map(str::to_owned);
    status.me.as_mut().expect("it is there").addresses = addresses.into();
    let link = |number, dead: bool| {
        let path = proto::Way { node: 3, answers: !dead, fits: 1500, ..proto::Way::default() };
        proto::Link { number, way: Some(path), dead, ..proto::Link::default() }
    };
    status.links = vec![link(0, false), link(1, dead)];
}

#[test]
fn link_failure_and_repair_are_events() {
    let mut state = ClusterState::default();
    let mut look =
        |at, dead| state.update(at, picture(|status, _| two_links(status, dead)), at == 1);
    look(1, false);
    let [lost] = &look(2, true)[..] else { panic!("one event") };
    assert_eq!((lost.kind, lost.trouble), ("link_lost", true));
    assert_eq!(lost.text, "link 1 to iscsi3 failed, messages take the other links");
    assert_eq!(look(3, true), []);
    let [back] = &look(4, false)[..] else { panic!("one event") };
    assert_eq!((back.kind, back.trouble), ("link_restored", false));
}

/// A fence domain of three nodes. Those in `missing` no longer respond.
pub(crate) fn domain(missing: &[u32]) -> View {
    domain_of(["iscsi1", HOSTILE, "iscsi3"], missing)
}

/// The same with other names.
pub(crate) fn domain_of([one, two, three]: [&str; 3], missing: &[u32]) -> View {
    let names = [(1, one), (2, two), (3, three)];
    let mut domain = Domain::default();
    domain.on_view([(1, 10), (2, 20), (3, 30)]);
    for (id, name) in names {
        let host = Host { name: name.to_owned(), boot: "b".to_owned(), at: 1 };
        domain.on_command(id, Command::Join(host));
    }
    domain.on_view((1..=3).filter(|id| !missing.contains(id)).map(|id| (id, 10 * id)));
    let seen = |(id, name): (u32, &str)| Seen {
        id,
        name: name.to_owned(),
        member: !missing.contains(&id),
        silent: true,
        left: false,
    };
    let nodes = names.into_iter().map(seen).collect();
    let report = Report { generation: 1, nodes, contest: false, clean_start: true };
    domain.on_command(1, Command::Report(report));
    View { me: 1, joined: true, acting: true, domain, ..View::default() }
}

/// The fence domain after node 3 was lost and its device has failed.
pub(crate) fn failed_fencing() -> View {
    let mut view = domain(&[3]);
    fence(&mut view, false, 1_795_171_180);
    view
}

/// Fences the lost node 3. `stopped` is the result.
pub(crate) fn fence(view: &mut View, stopped: bool, at: u64) {
    use fence::domain::{Call, FenceAttempt, RoundResult};
    let incarnation = view.domain.nodes()[&3].incarnation;
    let shooting = FenceAttempt { victim: 3, attempt: 0, incarnation };
    let words = if stopped { "" } else { "the device does not answer" }.to_owned();
    let verdict = RoundResult { stopped, method: "power".to_owned(), words };
    for from in [1, 2] {
        // Only one of them has to fence the node. The command of the other one is ignored.
        view.domain.on_command(from, Command::Begin(Call { shooting, number: 0, gives: false }));
        let end = Command::End { shooting, verdict: verdict.clone(), at, millis: 9 };
        view.domain.on_command(from, end);
    }
    let failed = view.domain.victims().map(|(id, lost)| (id, lost.attempt)).next();
    assert_eq!(failed, (!stopped).then_some((3, 1)));
}

/// A service that no node can start.
pub(crate) fn failed_service() -> ServiceView {
    use services::machine::{Command, Done, Outcome};
    let mut view = services(false);
    let name = format!("service:{HOSTILE}");
    let words = || "apache2: address already in use".to_owned();
    let steps = [
        (1, Outcome::Broken(words())),
        (1, Outcome::Stopped),
        (1, Outcome::NotStarted(words())),
        (1, Outcome::Stopped),
        (3, Outcome::NotStarted(words())),
        (3, Outcome::Stopped),
    ];
    for (node, result) in steps {
        let generation = view.services.services()[&name].generation;
        let done = Done { service: name.clone(), generation, result, at: 1_795_171_190 };
        view.services.on_command(node, Command::Done(done));
    }
    let condition = view.condition(&name);
    assert_ne!(condition.state, "started");
    assert!(condition.why.ends_with("apache2: address already in use"), "{condition:?}");
    view
}

/// A service that nodes 1 and 3 may run. Node 1 runs it; if `moved`, node 1 was fenced and node 3
/// runs it.
pub(crate) fn services(moved: bool) -> ServiceView {
    use services::machine::{Command, Done, Outcome, Services};
    use services::policy::{ClusterPolicy, NodePolicy, Policy};

    let names = [(1, "iscsi1"), (3, "iscsi3")];
    let node = |(id, name): (u32, &str)| {
        (id, NodePolicy { name: name.to_owned(), fenced: true, standby: false })
    };
    let name = format!("service:{HOSTILE}");
    let policies = ClusterPolicy {
        nodes: names.map(node).into(),
        services: [(name.clone(), Policy::default())].into(),
        ..ClusterPolicy::default()
    };
    let mut services = Services::default();
    services.on_view([(1, 10), (3, 30)]);
    for id in [1, 3] {
        let boot = format!("boot {id}");
        services.on_command(id, Command::Arrive { boot, arrival: id.into(), first: true, at: 1 });
    }
    services.on_command(1, Command::Configure(Box::new(policies), 1));
    let report = |services: &mut Services, from: u32, result: Outcome| {
        let generation = services.services()[&name].generation;
        let done = Done { service: name.clone(), generation, result, at: 1_795_171_190 };
        services.on_command(from, Command::Done(done));
    };
    report(&mut services, 1, Outcome::Absent);
    report(&mut services, 3, Outcome::Absent);
    report(&mut services, 1, Outcome::Started);
    if moved {
        services.on_view([(3, 30)]);
        let off = Command::Off { node: 1, boot: "boot 1".into(), how: "fenced".into(), at: 2 };
        services.on_command(3, off);
        report(&mut services, 3, Outcome::Started);
    }
    ServiceView { me: 3, members: vec![1, 3], acting: true, services }
}

fn kinds(events: &[Event]) -> Vec<&str> {
    events.iter().map(|event| event.kind).collect()
}

#[test]
fn changes_become_one_event_each() {
    let mut state = ClusterState::default();
    assert_eq!(kinds(&state.update(10, picture(|_, _| {}), true)), ["daemon_answers"]);
    assert_eq!(state.update(11, picture(|_, _| {}), false), []);
    let lost = state.update(12, picture(loss), false);
    assert_eq!((kinds(&lost), lost[0].at, lost[0].trouble), (vec!["nodes_lost"], 12, true));
    assert_eq!(lost[0].nodes, ["iscsi3"]);
    assert_eq!(state.events().next(), lost.first(), "the newest first");
    assert_eq!(state.counts()["nodes_lost"], 1);
}

#[test]
fn lost_daemon_is_one_event_and_the_last_picture_stays() {
    let mut state = ClusterState::default();
    assert_eq!(state.daemon_lost(1, "nobody listens".to_owned()), [], "it was never there");
    assert_eq!(state.away().map(|away| away.since), Some(1));
    let _ = state.update(2, picture(|_, _| {}), true);
    assert_eq!(state.away(), None);
    assert_eq!(kinds(&state.daemon_lost(3, "it hung up".to_owned())), ["daemon_gone"]);
    assert_eq!(state.daemon_lost(4, "nobody listens".to_owned()), []);
    let away = state.away().expect("it is away");
    assert_eq!((away.since, away.why.as_str()), (3, "nobody listens"));
    assert!(state.picture().is_some());
    // A restarted daemon has no history, which causes no events.
    let restarted = picture(|_, nodes| nodes.iter_mut().for_each(|node| node.incarnation = 99));
    assert_eq!(kinds(&state.update(5, restarted, true)), ["daemon_answers"]);
}

#[test]
fn changes_during_a_timeout_become_events_afterwards() {
    let mut state = ClusterState::default();
    let _ = state.update(1, picture(|_, _| {}), true);
    let _ = state.daemon_lost(2, "no answer in time".to_owned());
    assert_eq!(kinds(&state.update(3, picture(loss), false)), ["daemon_answers", "nodes_lost"]);
}

#[test]
fn number_of_kept_events_is_limited() {
    let mut state = ClusterState::default();
    for round in 0..200 {
        let _ = state.update(round, picture(loss), false);
        let _ = state.update(round, picture(|_, _| {}), false);
    }
    assert_eq!(state.events().count(), MAX_EVENTS);
    assert!(state.counts()["nodes_joined"] >= 199, "{:?}", state.counts());
}

#[test]
fn fencing_becomes_events() {
    let mut state = ClusterState::default();
    assert_eq!(state.update_fencing(1, Some(domain(&[]))), []);
    let wanted = state.update_fencing(2, Some(domain(&[3])));
    assert_eq!((kinds(&wanted), wanted[0].trouble), (vec!["fence_wanted"], true));
    assert!(wanted[0].text.starts_with("iscsi3 fell silent"), "{}", wanted[0].text);
    assert_eq!(state.update_fencing(3, Some(domain(&[3]))), []);
    let _ = state.update_fencing(4, None);
    assert!(state.fencing().is_none());
    let named = |event: &Event| KINDS.contains(&event.kind);
    assert!(wanted.iter().all(named));
}

#[test]
fn service_changes_become_events_after_the_first_view() {
    let mut state = ClusterState::default();
    assert_eq!(state.update_services(1, Some(services(false))), [], "what was before is no news");
    let moved = state.update_services(2, Some(services(true)));
    assert_eq!(kinds(&moved), ["service_recovering", "service_started"]);
    assert!(moved[0].text.contains("iscsi1 was lost: fenced"), "{moved:?}");
    assert_eq!(moved[1].nodes, ["iscsi3"]);
    assert!(moved[1].text.ends_with(" started on iscsi3"), "{moved:?}");
    assert_eq!(state.update_services(3, None), []);
    assert_eq!(state.update_services(4, Some(services(true))), [], "the same as before");
    assert!(moved.iter().all(|event| KINDS.contains(&event.kind)));
}
