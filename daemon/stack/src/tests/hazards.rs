//! Versions with unsafe settings.

use confdb::Hazard;
use confdb::edit::batch::PathEdit;

use super::super::command::{TreeCommand, Wanted};
use super::super::effect::{NotReloaded, Reloaded};
use super::versions::{browse, edits, reload};
use super::*;

const UNSAFE: File = File { is_unsafe: true, ..THREE };

fn three(file: File) -> World {
    let mut world = World::new();
    world.start(&[1, 2, 3], file);
    world.wait_for_ring(&[1, 2, 3]);
    world
}

fn write(world: &mut World, command: TreeCommand) -> Result<Reloaded, NotReloaded> {
    let Reply::Reload(result) = browse(world, 1, command) else { panic!("no answer") };
    result
}

#[track_caller]
fn assert_refused(result: &Result<Reloaded, NotReloaded>) {
    let Err(NotReloaded::Unsafe(added)) = result else { panic!("{result:?}") };
    assert_eq!(Vec::from_iter(added.iter().flat_map(|it| &it.hazard)), [&Hazard::LowExpectedVotes]);
}

/// The shell proposes a version from LDAP with the same request.
#[test]
fn a_reload_that_adds_an_unsafe_setting_must_be_forced() {
    let mut world = three(THREE);
    world.next = UNSAFE;
    for dry_run in [true, false] {
        assert_refused(&reload(&mut world, 1, Wanted { dry_run, ..Wanted::default() }));
    }
    assert_eq!(world.status(1).config_version, 5);
    let forced = reload(&mut world, 1, Wanted { force: true, ..Wanted::default() });
    assert_eq!(forced.map(|it| it.version), Ok(6));
}

#[test]
fn an_edit_that_adds_an_unsafe_setting_is_refused() {
    let mut world = three(File { expected: Some(3), ..THREE });
    let lower = PathEdit::Set {
        object: "cluster.cman".parse().expect("it is a path"),
        key: "expected_votes".to_owned(),
        value: "1".to_owned(),
        create: true,
    };
    assert_refused(&write(&mut world, TreeCommand::Edit(vec![lower])));
}

#[test]
fn an_old_unsafe_setting_blocks_no_other_change() {
    let mut world = three(UNSAFE);
    world.next = UNSAFE;
    reload(&mut world, 1, Wanted::default()).expect("it adds nothing");
    write(&mut world, edits("5000")).expect("nor does this");
}
