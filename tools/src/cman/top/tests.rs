use confdb::cluster::modes::Modes;

use super::super::managers::Managers;
use super::super::tests::fake::{FakeCluster, node};
use super::super::tests::run_with;
use super::*;

fn world() -> FakeCluster {
    let mut world = FakeCluster::new("iscsi1");
    let path = client::proto::Way { node: 2, copies: true, ..Default::default() };
    world.status.ways = vec![path];
    let mut gone = node(3, "a\u{1b}[2J", None);
    gone.state = client::proto::NodeState::Dead.into();
    world.nodes.extend([node(2, "iscsi2", Some((8, 1_795_171_189))), gone]);
    world.warning = Some("one");
    world
}

#[test]
fn control_characters_in_names_are_replaced() {
    let out = run_with(world(), "top --once").out;
    let lines: Vec<&str> = out.lines().collect();
    assert_eq!(lines[0], "iscsicluster: a\u{fffd}[2J is missing");
    assert_eq!(lines[1], "WARNING a\u{fffd}[2J is missing");
    let found = |start: &str| lines.iter().find(|line| line.starts_with(start)).copied();
    let row = found("2   iscsi2").unwrap_or_default();
    assert!(row.contains("member") && row.contains("by copies"), "{out}");
    assert_eq!(found("Fencing: "), Some("Fencing: one"));
    assert!(found("Votes: 1 here, 1 needed").is_some(), "{out}");
    assert!(found("3   a\u{fffd}[2J").is_some_and(|row| row.contains("MISSING")), "{out}");
}

#[test]
fn top_prints_one_json_object() {
    let out = run_with(world(), "top --json").out;
    let object: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(object["status"]["cluster_name"], "iscsicluster");
    assert_eq!(object["nodes"][1]["name"], "iscsi2");
    assert_eq!(object["ways"][0]["copies"], true);
    assert_eq!(object["condition"]["missing_nodes"][0], "a\u{1b}[2J");
    assert_eq!(object["fencing"][0], "one");
    assert_eq!(object["problems"][0]["kind"], "node_missing");
}

#[test]
fn top_shows_fencing_and_services() {
    let daemon = super::super::tests::fake::FakeDaemon::start(world());
    let picture = Picture::take(&mut client::Connection::open(daemon.socket(), "x").unwrap());
    let service = |name: &str, state: &str, owner: Option<&str>, waits: &str| Service {
        name: name.to_owned(),
        state: state.to_owned(),
        owner: owner.map(str::to_owned),
        since: 1_795_171_189,
        reason: "it starts by itself".to_owned(),
        waits_for: waits.to_owned(),
        wanted: true,
        ..Service::default()
    };
    let managers = Managers {
        missing: Vec::new(),
        warnings: Vec::new(),
        fencing: None,
        last_fencing: Some(FenceRecord {
            name: "iscsi3".to_owned(),
            by: 2,
            stopped: true,
            method: "power".to_owned(),
            at: 1_795_171_189,
        }),
        services: Some(vec![
            service("service:www", "started", Some("iscsi2"), ""),
            service("service:db", "stopped", None, "proof"),
            Service {
                summary: "not running: iscsi3 is lost; waits for proof: fence_tool confirm iscsi3"
                    .to_owned(),
                ..service("service:mail", "recovering", None, "proof")
            },
        ]),
        modes: Modes { standby: vec!["iscsi1".to_owned()], maintenance: true },
    };
    let view = ClusterView::new(picture.unwrap(), Vec::new(), managers);
    let lines = lines(&view, &TimeZone::UTC, 1_795_171_200);
    let line = |text: &str| lines.iter().rfind(|line| line.text.contains(text)).unwrap();
    let fencing = "Last fencing: 2026-11-20 10:39:49 iscsi3 was stopped by iscsi2, method power";
    assert_eq!(line("Last fencing").text, fencing);
    assert_eq!(line("in standby").text, "NOTE    iscsi1 is in standby");
    assert_eq!(line("maintenance off").text, "        To do: cluster maintenance off");
    let www = line("service:www");
    assert!(www.text.ends_with("iscsi2  2026-11-20 10:39:49  it starts by itself") && !www.trouble);
    let db = line("service:db");
    assert!(db.text.ends_with("waits for proof") && db.trouble, "{db:?}");
    let lost = line("service:mail");
    let why = "not running: iscsi3 is lost; waits for proof: fence_tool confirm iscsi3";
    assert!(lost.text.ends_with(why) && lost.trouble, "{lost:?}");
}
