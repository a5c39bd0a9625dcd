use client::{Connection, HistoryEvent};
use health::{Precondition, Wait};

use super::*;
use crate::cman::managers::FenceRecord;
use crate::cman::tests::fake::{FakeCluster, FakeDaemon, node};

const NOW: i64 = 1_795_171_200;

/// A cluster of this many nodes. The last one was lost 12 minutes ago if `lost`.
fn cluster(nodes: u32, lost: bool) -> ClusterView {
    let mut world = FakeCluster::new("iscsi1");
    let dead = |id: u32| lost && id == nodes;
    let more = (2..=nodes).map(|id| {
        let member = Some((8, NOW - 7300)).filter(|_| !dead(id));
        node(id, &format!("iscsi{id}"), member)
    });
    world.nodes.extend(more);
    let link = |id: u32| client::proto::Link {
        way: Some(client::proto::Way { node: id, answers: true, ..Default::default() }),
        ..Default::default()
    };
    world.status.links = (2..=nodes).map(link).collect();
    let daemon = FakeDaemon::start(world);
    let mut connection = Connection::open(daemon.socket(), "x").expect("it listens");
    let mut view =
        ClusterView::query(&mut connection, daemon.socket()).expect("the daemon replies");
    if lost {
        let (left, joined) = (vec![(nodes, None)], Vec::new());
        let event = HistoryEvent { at: NOW - 720, members: vec![1], joined, left, quorate: true };
        view.history.push(event);
    }
    view.managers.services = Some(Vec::new());
    view.managers.fencing = Some(Vec::new());
    view
}

fn service(name: &str, state: &str, next: &str) -> Service {
    Service {
        name: format!("service:{name}"),
        state: state.to_owned(),
        wanted: true,
        owner: Some("iscsi1".to_owned()).filter(|_| state == "started"),
        last_owner: Some("iscsi3".to_owned()),
        since: NOW - 86_400 * 3,
        reason: "not running: iscsi3 is lost".to_owned(),
        next: next.to_owned(),
        ..Service::default()
    }
}

fn shown(view: &ClusterView) -> String {
    let wait = Wait {
        event: "proof that iscsi3 has stopped".to_owned(),
        precondition: Some(Precondition::NodeIsOff),
        remedy: Some(health::Remedy::Confirm("iscsi3".to_owned())),
    };
    let waits = [("service:www".to_owned(), wait)];
    let problems = health::problems(&Facts { waits: &waits, ..view.facts() });
    text(Some(view), &problems, Screen::default(), &TimeZone::UTC, NOW)
}

#[test]
fn healthy_cluster_is_one_line_and_a_table() {
    let mut view = cluster(3, false);
    view.managers.services = Some(vec![service("www", "started", "")]);
    assert_eq!(
        shown(&view),
        "\
OK      the service runs, quorate, all 3 nodes are members

Cluster   iscsicluster, as iscsi1 sees it
Services  service:www  started  iscsi1  3 days
Nodes     iscsi1  member  20777 days
          iscsi2  member  2 h
          iscsi3  member  2 h
Votes     quorate: 1 here, 1 needed, 1 expected (two-node)
Links     all 2 to other members work
Fencing   0 nodes in the domain, no problem known
"
    );
}

#[test]
fn the_most_serious_problem_and_its_remedy_come_first() {
    let mut view = cluster(3, true);
    let www = Service {
        waits_for: format!("proof that iscsi3 has stopped; {}", health::fencing::MADE_SURE),
        ..service("www", "recovering", "cluster fence confirm iscsi3")
    };
    view.managers.services = Some(vec![service("db", "started", ""), www]);
    view.managers.fencing = Some(vec![FencedNode {
        name: "iscsi3".to_owned(),
        lost: "fell silent".to_owned(),
        failures: 1,
        output: "the device is broken".to_owned(),
        ..FencedNode::default()
    }]);
    view.managers.last_fencing =
        Some(FenceRecord { name: "iscsi3".to_owned(), at: NOW - 700, ..FenceRecord::default() });
    let text = shown(&view);
    let begin = "\
PROBLEM service:www is not running, for 12 min
        iscsi3 is lost; it waits for proof that iscsi3 has stopped
        To do: once you have made sure that it is off: cluster fence confirm iscsi3
PROBLEM iscsi3 could not be fenced, for 12 min
        it fell silent and may still run; fencing is tried again: the device is broken
        All remedies: cluster status --full

Cluster   iscsicluster, as iscsi1 sees it
Services  service:www  recovering  (iscsi3)  12 min
          service:db   started     iscsi1    3 days
Nodes     iscsi3  missing: never seen  12 min
";
    assert!(text.starts_with(begin), "{text}");
    let end = "problems: iscsi3\n          last: 2026-11-20 10:28:20 iscsi3 was NOT stopped\n";
    assert!(text.ends_with(end), "{text}");
}

#[test]
fn a_clone_has_one_line() {
    let mut view = cluster(3, false);
    let instance =
        |node| Service { name: format!("clone:cache@iscsi{node}"), ..service("", "started", "") };
    view.managers.services =
        Some((1..=5).map(instance).chain([service("www", "started", "")]).collect());
    let rows = "Services  clone:cache  started  5 of 5 run  3 days\n          service:www  started";
    assert!(shown(&view).contains(rows), "{}", shown(&view));
}

#[test]
fn a_clone_that_serves_is_not_stopped() {
    for (wanted, state) in [(false, "started"), (true, "degraded")] {
        let mut view = cluster(3, false);
        let instance = |node: u32, state| Service {
            name: format!("clone:db@iscsi{node}"),
            wanted,
            ..service("", state, "")
        };
        view.managers.services = Some(vec![instance(1, "started"), instance(2, "stopped")]);
        let row = format!("Services  clone:db  {state}  1 of 2 run  3 days\n");
        assert!(shown(&view).contains(&row), "{}", shown(&view));
    }
}

#[test]
fn no_name_reverses_a_line() {
    let mut view = cluster(3, false);
    view.managers.services = Some(vec![service("a\u{202e}b", "started", "")]);
    assert!(shown(&view).contains("service:a\\u{202e}b  started"), "{}", shown(&view));
}

#[test]
fn links_of_a_new_member_are_not_down() {
    let mut view = cluster(3, false);
    view.picture.status.links[1].way.answers = false;
    assert!(shown(&view).contains("\nLinks     1 of 2 have not answered yet: link 0 to iscsi3\n"));
    let link = &mut view.picture.status.links[1];
    (link.outages, link.since) = (1, NOW - 3);
    let text = shown(&view);
    assert!(text.starts_with("WARNING iscsi3 does not respond, for 3 s\n"), "{text}");
    assert!(text.contains("\nLinks     1 of 2 are down: link 0 to iscsi3\n"), "{text}");
}

/// 80 columns and 24 lines, with a line for the prompt.
#[test]
fn a_large_cluster_shows_all_services_and_the_rest_on_one_screen() {
    let mut view = cluster(64, true);
    let services = (0..100).map(|n| {
        let state = if n % 3 == 0 { "recovering" } else { "started" };
        let next = if n % 3 == 0 { format!("clusvcadm -e service:{n}") } else { String::new() };
        let reason = format!("not running: reason {n}");
        Service { reason, ..service(&format!("a-long-name-{n}"), state, &next) }
    });
    view.managers.services = Some(services.collect());
    let text = shown(&view);
    assert_eq!(text.matches("service:a-long-name-").count(), 104, "{text}");
    let others = text.lines().filter(|line| !line.starts_with("          service:"));
    let rows: usize = others.map(|line| line.chars().count().max(1).div_ceil(80)).sum();
    assert!(rows <= 23, "{rows} rows:\n{text}");
    assert!(text.contains("and 60 more, all fine\n"), "{text}");
    assert!(text.contains("31 more. All remedies: "), "{text}");
}

#[test]
fn without_a_daemon_the_problem_is_shown() {
    let facts = Facts { away: Some(("gone", None)), ..Facts::default() };
    let problems = health::problems(&facts);
    assert_eq!(object(None, &problems)["problems"][0]["code"], "daemon_down");
    let text = text(None, &problems, Screen::default(), &TimeZone::UTC, NOW);
    let expected = "PROBLEM the cluster daemon of this node does not answer\n        gone\n        \
                    To do: cluster start, or find the cause with: cluster check --here\n";
    assert_eq!(text, expected);
}

#[test]
fn the_witness_has_one_line() {
    let screen = Screen { witness: Some("s3://x/y votes"), ..Screen::default() };
    let shown = text(Some(&cluster(2, false)), &[], screen, &TimeZone::UTC, NOW);
    assert!(shown.contains("\nWitness   s3://x/y votes\nLinks "), "{shown}");
}
