use confdb::Value;
use confdb::edit::batch::PathEdit;
use confdb::replica::output::Event;
use confdb::replica::{Outcome, VersionStatus};

use super::super::command::{TreeCommand, Wanted};
use super::super::effect::{NotReloaded, ObjectRefused, ObjectsFound, Reloaded};
use super::*;

/// Three members with configuration version 5.
fn three() -> World {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    world
}

pub(super) fn reload(world: &mut World, id: u32, wanted: Wanted) -> Result<Reloaded, NotReloaded> {
    let request = world.ask(id, Command::Reload(wanted));
    world.until("an answer", |world| world.reply(id, request).is_some());
    match world.reply(id, request) {
        Some(Reply::Reload(result)) => result.clone(),
        other => panic!("not a reply to a reload: {other:?}"),
    }
}

fn versions(world: &mut World) -> Vec<u64> {
    [1, 2, 3].map(|id| world.status(id).config_version).to_vec()
}

fn has_reported(world: &World, id: u32, event: &Event) -> bool {
    world.has(id, |effect| {
        matches!(effect, Effect::Report(Report::Version { event: found, .. }) if found == event)
    })
}

#[test]
fn a_reload_changes_all_nodes_and_notifies_watchers() {
    let mut world = three();
    let watch = world.ask(2, Command::Watch { on: true, objects: false });
    assert_eq!(world.reply(2, watch), Some(&Reply::Done));
    let reloaded = reload(&mut world, 1, Wanted::default()).expect("accepted by all nodes");
    assert_eq!((reloaded.version, reloaded.unwritten), (6, None));
    assert_eq!(versions(&mut world), [6, 6, 6]);
    let notice = Notice::ConfigUpdate { version: 6 };
    assert!(world.has(2, |effect| {
        matches!(effect, Effect::Notify { notice: found, .. } if *found == notice)
    }));
    assert_eq!(world.shown(2), (3, 3, 3, 1, 2, false));
}

#[test]
fn the_running_configuration_can_be_read_before_and_after_a_reload() {
    let mut world = three();
    let running = |world: &mut World, id| {
        let request = world.ask(id, Command::Configuration);
        match world.reply(id, request) {
            Some(Reply::Running(running)) => running.clone(),
            other => panic!("no configuration: {other:?}"),
        }
    };
    let before = running(&mut world, 2);
    assert_eq!((before.version, &before.text[..]), (5, &text(5)[..]));
    let (id, name) = (world.status(2).cluster_id, world.status(2).me.name);
    assert_eq!((before.cluster_id, before.node), (id, name));
    reload(&mut world, 1, Wanted::default()).expect("accepted by all nodes");
    let after = running(&mut world, 2);
    assert_eq!((after.version, &after.text[..]), (6, &text(6)[..]));
}

#[test]
fn a_reload_that_one_node_refuses_changes_no_node() {
    let mut world = three();
    world.refuser = Some(node(3));
    let why = reload(&mut world, 1, Wanted::default()).expect_err("node 3 refuses");
    assert_eq!(why, NotReloaded::Refused { node: 3, reason: "no room".to_owned() });
    assert_eq!(why.to_string(), "node 3 refuses: no room");
    assert_eq!(versions(&mut world), [5, 5, 5]);
    let why = Outcome::Refused { node: 3, reason: confdb::replica::Rejection::decode("no room") };
    let event = Event::Aborted { version: 6, by: 1, why };
    world.until("the news", |world| has_reported(world, 2, &event));
}

#[test]
fn versions_that_are_not_newer_or_too_low_are_not_proposed() {
    let mut world = three();
    let not_yet = reload(&mut world, 1, Wanted { least: 7, ..Wanted::default() });
    assert_eq!(not_yet, Err(NotReloaded::NotYet { found: 6, wanted: 7 }));
    for file in [4, 5] {
        world.file = file;
        let not_newer = reload(&mut world, 1, Wanted::default());
        assert_eq!(not_newer, Err(NotReloaded::NotNewer { found: file, running: 5 }));
    }
    assert_eq!(versions(&mut world), [5, 5, 5]);
}

#[test]
fn a_dry_run_returns_the_difference_and_changes_nothing() {
    let mut world = three();
    let found =
        reload(&mut world, 1, Wanted { dry_run: true, ..Wanted::default() }).expect("valid");
    let difference = found.difference.expect("the requested difference");
    assert_eq!((difference.from_version, difference.to_version), (5, 6));
    assert_eq!(versions(&mut world), [5, 5, 5]);
}

#[test]
fn a_dry_run_refuses_a_version_that_this_node_cannot_use() {
    let mut world = three();
    world.refuser = Some(node(1));
    let why = reload(&mut world, 1, Wanted { dry_run: true, ..Wanted::default() });
    assert_eq!(why, Err(NotReloaded::Refused { node: 1, reason: "no room".to_owned() }));
}

#[test]
fn no_version_is_proposed_without_quorum() {
    let mut world = World::new();
    world.start(&[1], THREE);
    world.wait_for_ring(&[1]);
    for dry_run in [false, true] {
        let why = reload(&mut world, 1, Wanted { dry_run, ..Wanted::default() });
        assert_eq!(why, Err(NotReloaded::NotQuorate));
    }
}

#[test]
fn a_joining_node_with_an_older_version_adopts_that_of_the_cluster() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait_for_ring(&[1, 2]);
    world.start(&[3], File { version: 4, ..THREE });
    world.wait_for_ring(&[1, 2, 3]);
    world.until("a third member", |world| {
        let third = |stack: &Stack| stack.members.nodes.member_count() == 3;
        world.stacks.values().all(third)
    });
    assert_eq!(versions(&mut world), [5, 5, 5]);
    let out = Event::VersionMismatch { node: 3, status: VersionStatus::Behind, held: 4, wanted: 5 };
    assert!([1, 2, 3].iter().all(|id| has_reported(&world, *id, &out)));
    assert!(has_reported(&world, 3, &Event::Switched { from: 4, to: 5, by: 1 }));
    for id in [1, 2, 3] {
        assert_eq!(world.shown(id), (3, 3, 3, 1, 2, false));
    }
}

#[test]
fn a_joining_node_with_a_newer_version_is_not_admitted() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait_for_ring(&[1, 2]);
    world.start(&[3], File { version: 9, ..THREE });
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(versions(&mut world), [5, 5, 9]);
    let out = Event::VersionMismatch { node: 3, status: VersionStatus::Ahead, held: 9, wanted: 5 };
    assert!([1, 2, 3].iter().all(|id| has_reported(&world, *id, &out)));
    assert_eq!(world.shown(1), (2, 3, 2, 1, 2, false));
    assert_eq!(world.status(3).members, 0);
    assert!(!world.status(3).verdict.quorate);
}

/// The reply to a request about objects.
pub(super) fn browse(world: &mut World, id: u32, command: TreeCommand) -> Reply {
    let request = world.ask(id, Command::Tree(command));
    world.until("an answer", |world| world.reply(id, request).is_some());
    world.reply(id, request).expect("a reply").clone()
}

/// Two edits in one request: the token timeout, and the votes of a node.
pub(super) fn edits(token: &str) -> TreeCommand {
    let set = |object: &str, key: &str, value: &str| PathEdit::Set {
        object: object.parse().expect("a valid path"),
        key: key.to_owned(),
        value: value.to_owned(),
        create: true,
    };
    TreeCommand::Edit(vec![
        set("totem", "token", token),
        set("cluster.clusternodes.clusternode[2]", "votes", "1"),
    ])
}

#[test]
fn an_edit_by_a_client_is_applied_on_all_nodes() {
    let mut world = three();
    let Reply::Reload(Ok(reloaded)) = browse(&mut world, 2, edits("5000")) else {
        panic!("not accepted");
    };
    assert_eq!((reloaded.version, reloaded.unwritten), (6, None));
    assert_eq!(versions(&mut world), [6, 6, 6]);
    for id in [1, 2, 3] {
        let text = String::from_utf8(world.stacks[&node(id)].text().to_vec()).expect("valid UTF-8");
        assert!(text.contains("<totem token=\"5000\"/>"), "{text}");
        assert!(text.contains("name=\"iscsi2\" nodeid=\"2\" votes=\"1\"/>"), "{text}");
    }
}

#[test]
fn an_edit_that_one_node_refuses_changes_no_node() {
    let mut world = three();
    world.refuser = Some(node(3));
    let Reply::Reload(Err(why)) = browse(&mut world, 1, edits("5000")) else {
        panic!("accepted by mistake");
    };
    assert!(why.to_string().starts_with("node 3 refuses: "), "{why}");
    assert_eq!(versions(&mut world), [5, 5, 5]);
    // An invalid value is refused before it is proposed.
    let Reply::Reload(Err(why)) = browse(&mut world, 1, edits("soon")) else {
        panic!("accepted by mistake");
    };
    assert!(why.to_string().contains("cluster.totem.token"), "{why}");
    let nothing = browse(&mut world, 1, TreeCommand::Edit(Vec::new()));
    assert!(matches!(nothing, Reply::Objects(Err(ObjectRefused::PathEdit(_)))), "{nothing:?}");
}

#[test]
fn the_second_of_two_concurrent_edits_is_refused_as_busy() {
    let mut world = three();
    let first = world.ask(1, Command::Tree(edits("5000")));
    let second = world.ask(1, Command::Tree(edits("6000")));
    world.until("two answers", |world| {
        world.reply(1, first).is_some() && world.reply(1, second).is_some()
    });
    assert!(matches!(world.reply(1, first), Some(Reply::Reload(Ok(_)))));
    let busy = Reply::Reload(Err(NotReloaded::Busy { version: 6, by: 1 }));
    assert_eq!(world.reply(1, second), Some(&busy));
}

#[test]
fn edits_are_refused_without_quorum() {
    let mut world = three();
    world.kill(2);
    world.kill(3);
    world.until("a loss", |world| !world.status(1).verdict.quorate && world.status(1).synchronized);
    let reply = browse(&mut world, 1, edits("5000"));
    assert_eq!(reply, Reply::Reload(Err(NotReloaded::NotQuorate)));
}

#[test]
fn creating_a_configuration_object_returns_its_handle() {
    let mut world = three();
    let find = TreeCommand::Find("cluster".to_owned());
    let Reply::Objects(Ok(ObjectsFound::Found { objects, .. })) = browse(&mut world, 1, find)
    else {
        panic!("no list of objects");
    };
    let rm = TreeCommand::Create { parent: objects[0], name: "rm".to_owned() };
    let Reply::Objects(Ok(ObjectsFound::Object(rm))) = browse(&mut world, 1, rm) else {
        panic!("no handle in the reply");
    };
    let text = String::from_utf8(world.stacks[&node(3)].text().to_vec()).expect("valid UTF-8");
    assert!(text.contains("</clusternodes><rm/></cluster>"), "{text}");
    let found = browse(&mut world, 1, TreeCommand::Find("cluster.rm".to_owned()));
    let objects = ObjectsFound::Found { objects: vec![rm], keys: Vec::new() };
    assert_eq!(found, Reply::Objects(Ok(objects)));
    let key = || "log_level".to_owned();
    let set = TreeCommand::Set { object: rm, key: key(), value: Value::from("7") };
    assert_eq!(browse(&mut world, 1, set), Reply::Objects(Ok(ObjectsFound::Done)));
    let text = String::from_utf8(world.stacks[&node(2)].text().to_vec()).expect("valid UTF-8");
    assert!(text.contains("config_version=\"7\""), "one version per change: {text}");
    let wrong = browse(&mut world, 1, TreeCommand::Unset { object: rm, key: "no".to_owned() });
    let why = "cluster.rm has no attribute no in the configuration";
    assert!(matches!(wrong, Reply::Objects(Err(found)) if found.to_string() == why));
}

/// Tools repeat a change that fails with this text.
#[test]
fn an_interrupted_change_has_the_error_text_that_clients_match() {
    let text = NotReloaded::Interrupted.to_string();
    assert!(text.ends_with("nothing was changed: try again"), "{text}");
}
