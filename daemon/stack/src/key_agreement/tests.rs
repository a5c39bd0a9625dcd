//! Simulations of the key agreement. The first three interrupt it after each of its events.

mod layout;
mod model;
mod world;

use std::time::Duration;

use confdb::agreed_key::{KeyRecord, MAX_DROPPED, MAX_EARLIER, SeatId, Secret, Tenancy};

use self::layout::{Entry, Layout};
use self::world::{GUEST_SECS, World, host_id, secret};
use crate::tests::{File, THREE, TWO, node};

const ALL: [u32; 3] = [1, 2, 3];
const FOUR: File = File { nodes: 4, ..THREE };

fn keyed(ids: &[u32], file: File) -> (World, Secret) {
    let mut world = World::new();
    world.start(ids, file);
    let key = world.agree(ids);
    (world, key)
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerLoss { keeps_write: bool },
    Partition,
}

/// Interrupts the world of `begin` after each number of events until the nodes `ids` have a key,
/// with each fault on each subset of them. They must agree afterwards, and pass `check`.
fn interrupt_each_step(
    begin: impl Fn() -> World,
    ids: &[u32],
    file: File,
    check: impl Fn(&mut World, Secret),
) {
    let (mut world, mut steps) = (begin(), 0);
    while world.common_key(ids).is_none() {
        steps += u64::from(world.step());
    }
    println!("{steps} events");
    assert!(steps > 20, "only {steps} events");
    let faults = [true, false].map(|keeps_write| Fault::PowerLoss { keeps_write });
    let cases = (1..1 << ids.len()).flat_map(|set: u32| {
        let hit = ids.iter().enumerate().filter(|(bit, _)| set >> bit & 1 == 1);
        let hit = Vec::from_iter(hit.map(|(_, id)| *id));
        faults.into_iter().chain([Fault::Partition]).map(move |fault| (hit.clone(), fault))
    });
    for (hit, fault) in cases {
        // The seed in the message of a failure is the number of events.
        println!("{fault:?} of {hit:?}");
        kit::check_seeds(0..steps, |events| {
            let mut world = begin();
            (0..events).for_each(|_| while !world.step() {});
            match fault {
                Fault::PowerLoss { keeps_write } => {
                    world.crash(&hit, keeps_write);
                    world.start(&hit, file);
                }
                Fault::Partition => {
                    world.partition(&hit);
                    world.wait(15);
                    world.partition(&[]);
                }
            }
            let key = world.agree(ids);
            world.until("a quorum", |world| ids.iter().all(|id| world.is_quorate(*id)));
            check(&mut world, key);
        });
    }
}

#[test]
#[ignore = "slow"]
fn no_fault_during_the_first_meeting_locks_a_node_out() {
    let begin = || {
        let mut world = World::new();
        world.start(&ALL, THREE);
        world.until("a ring", |world| world.has_ring(&ALL));
        world
    };
    interrupt_each_step(begin, &ALL, THREE, |_, key| assert_ne!(key, secret(b"name")));
}

#[test]
#[ignore = "slow"]
fn no_fault_during_a_change_locks_a_node_out_or_lets_the_dropped_one_in() {
    let begin = || {
        let (mut world, _) = keyed(&[1, 2, 3, 4], FOUR);
        world.reconfigure(&ALL, THREE);
        world
    };
    // The dropped node is still on the ring. Both files have one text, so a restarted node joins.
    interrupt_each_step(begin, &ALL, THREE, |world, key| {
        let KeyRecord { current, next, .. } = &world.host(4).disk;
        assert!(current.iter().chain(next).all(|it| it.secret != key));
    });
}

#[test]
#[ignore = "slow"]
fn no_fault_during_its_first_start_locks_an_added_node_out() {
    let begin = || {
        let (mut world, _) = keyed(&[1, 2], TWO);
        world.crash(&[1, 2], false);
        world.start(&[1, 2], THREE);
        world.agree(&[1, 2]);
        world.start(&[3], THREE);
        world
    };
    let (_, first) = keyed(&[1, 2], TWO);
    interrupt_each_step(begin, &ALL, THREE, |_, key| assert_eq!(key, first));
}

#[test]
fn the_key_waits_for_all_nodes_and_for_their_disks() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait(20);
    assert!(world.has_ring(&[1, 2]) && !world.status(1).is_agreed);
    world.host(3).is_in_memory = true;
    world.start(&[3], THREE);
    world.wait(20);
    assert!(world.has_ring(&ALL) && !world.status(1).is_agreed);
    assert_eq!(world.status(1).in_memory, [3].into());
    world.crash(&[3], false);
    world.host(3).is_in_memory = false;
    world.start(&[3], THREE);
    world.agree(&ALL);
}

#[test]
fn a_wiped_node_of_a_pair_has_no_quorum_until_it_is_admitted_once() {
    let (mut world, mut key) = keyed(&[1, 2], TWO);
    for _ in 0..2 {
        world.crash(&[2], false);
        world.host(2).disk = KeyRecord::default();
        world.start(&[2], TWO);
        world.wait(20);
        assert!(world.has_ring(&[1]) && world.is_quorate(1) && !world.is_quorate(2));
        assert_eq!(
            (world.status(1).refused, world.status(2).refused_by),
            ([2].into(), Some(node(1)))
        );
        world.admit(1, 2);
        let old = std::mem::replace(&mut key, world.agree(&[1, 2]));
        assert_ne!(key, old, "the old disk has the key");
        assert!(world.is_quorate(2) && world.status(1).refused.is_empty());
    }
}

#[test]
fn a_change_waits_for_no_absent_node_and_a_dropped_host_can_be_added_again() {
    let (mut world, first) = keyed(&[1, 2, 3, 4], FOUR);
    world.crash(&[1, 2, 3, 4], false);
    world.start(&[1, 2], THREE);
    let second = world.agree(&[1, 2]);
    assert_ne!(second, first);
    world.start(&[3], THREE);
    assert_eq!(world.agree(&ALL), second);

    world.start(&[4], FOUR);
    world.wait(20);
    assert!(world.has_ring(&ALL) && world.has_ring(&[4]));
    world.crash(&ALL, false);
    world.start(&ALL, FOUR);
    assert_eq!(world.agree(&[1, 2, 3, 4]), second);
}

#[test]
fn nodes_that_start_with_an_old_file_and_have_no_quorum_keep_the_key() {
    let (mut world, first) = keyed(&ALL, THREE);
    world.crash(&ALL, false);
    world.start(&[1, 2], File { nodes: 2, expected: Some(5), ..THREE });
    world.wait(20);
    assert!(world.has_ring(&[1, 2]) && !world.is_quorate(1) && world.status(1).is_changing);
    world.crash(&[1, 2], false);
    world.start(&ALL, THREE);
    assert_eq!(world.agree(&ALL), first);
}

#[test]
fn a_node_that_a_version_adds_gets_the_key_from_a_member_without_quorum() {
    let (mut world, key) = keyed(&[1, 2], TWO);
    world.crash(&[2], false);
    world.until("the loss", |world| world.has_ring(&[1]));
    world.reconfigure(&[1], THREE);
    assert!(!world.is_quorate(1));
    world.start(&[3], THREE);
    world.until("the key", |world| {
        world.host(3).disk.current.as_ref().is_some_and(|it| it.secret == key)
    });
}

#[test]
fn a_dropped_node_leaves_the_ring() {
    let (mut world, _) = keyed(&ALL, THREE);
    world.reconfigure(&[1, 2], TWO);
    world.agree(&[1, 2]);
    world.until("the end of the dropped node", |world| !world.runs(3));
}

#[test]
fn a_node_that_has_missed_a_join_does_not_take_another_host_for_the_new_node() {
    let (mut world, _) = keyed(&ALL, THREE);
    world.crash(&ALL, false);
    world.start(&[1, 2, 4], FOUR);
    // Two of four votes cannot tell whether the fourth node has joined the third one.
    world.wait(20);
    assert!(world.status(4).refused_by.is_some());
    world.admit(1, 4);
    world.agree(&[1, 2, 4]);

    world.crash(&[1, 2, 4], false);
    world.host(4).disk = KeyRecord::default();
    world.start(&[3, 4], FOUR);
    world.wait(20);
    assert_eq!(world.host(4).disk.current, None);
}

#[test]
fn hosts_that_have_each_been_a_cluster_of_one_meet() {
    let (mut world, mut keys) = (World::new(), Vec::new());
    for host in [1, 2] {
        let mut alone = Layout::new(2);
        alone.nodes.retain(|at, _| *at == host);
        world.write(host, &alone);
        world.boot(host);
        keys.push(world.agree(&[host]));
        world.crash(&[host], false);
    }
    world.start(&[1, 2], TWO);
    assert!(!keys.contains(&world.agree(&[1, 2])));
}

#[test]
fn an_authkey_is_used_if_all_nodes_have_it_and_only_the_administrator_changes_it() {
    let with = |authkeys: [&[u8]; 3]| {
        let mut world = World::new();
        ALL.into_iter()
            .zip(authkeys)
            .for_each(|(id, it)| world.host(id).authkey = Some(secret(it)));
        world.start(&ALL, THREE);
        world
    };
    assert!(![secret(b"a"), secret(b"b")].contains(&with([b"a", b"a", b"b"]).agree(&ALL)));
    let mut world = with([b"a"; 3]);
    assert_eq!(world.agree(&ALL), secret(b"a"));

    world.crash(&[2], false);
    world.host(2).disk = KeyRecord::default();
    world.start(&[2], THREE);
    assert_eq!(world.agree(&ALL), secret(b"a"));

    world.crash(&ALL, false);
    world.start(&[1, 2], TWO);
    world.wait(20);
    assert_eq!((world.agree(&[1, 2]), world.status(1).former), (secret(b"a"), [3].into()));
    world.crash(&[1, 2], false);
    [1, 2].into_iter().for_each(|id| world.host(id).authkey = Some(secret(b"b")));
    world.start(&[1, 2], TWO);
    world.until("the new key", |world| world.common_key(&[1, 2]) == Some(secret(b"b")));
    assert!(world.status(1).former.is_empty());
}

fn boot(world: &mut World, hosts: &[u32], layout: &Layout) {
    for host in hosts {
        world.write(*host, layout);
        world.boot(*host);
    }
}

#[test]
#[ignore = "slow"]
fn a_refused_version_invites_its_new_nodes_for_a_limited_time() {
    let (mut world, old) = (World::new(), Layout::new(2));
    boot(&mut world, &[1, 2], &old);
    let first = world.agree(&[1, 2]);
    // Two of five votes are no quorum.
    let new = Layout { version: 2, ..Layout::new(5) };
    world.reload(1, &new, false);
    world.wait(GUEST_SECS + 5);
    assert_eq!(world.host(1).file.as_ref(), Some(&old));
    boot(&mut world, &[3], &new);
    world.wait(10);
    assert_eq!(world.host(3).disk.current, None);

    world.reload(1, &new, false);
    let guest = host_id(&world.host(3).disk).expect("it has asked for the key");
    world.until("the seat", |world| world.host(1).disk.roster.has_host(guest));
    world.crash(&[3], true);
    world.until("another key", |world| world.common_key(&[1, 2]).is_some_and(|it| it != first));
    assert!(!world.host(1).disk.roster.has_host(guest));
}

#[test]
fn a_quorum_with_an_old_file_drops_nobody() {
    let (mut world, new) = (World::new(), Layout { version: 2, ..Layout::new(5) });
    boot(&mut world, &new.hosts(), &new);
    let first = world.agree(&new.hosts());
    world.crash(&new.hosts(), false);
    boot(&mut world, &[1, 2], &Layout::new(2));
    world.wait(10);
    assert!(world.is_quorate(1) && world.status(1).is_changing);
    assert_eq!(world.status(1).later_version, Some(2));
    world.crash(&[1, 2], false);
    boot(&mut world, &new.hosts(), &new);
    assert_eq!(world.agree(&new.hosts()), first);
}

#[test]
#[ignore = "slow"]
fn a_node_returns_with_an_old_id_after_more_changes_than_there_are_earlier_keys() {
    let (mut world, mut layout) = (World::new(), Layout::new(5));
    boot(&mut world, &layout.hosts(), &layout);
    world.agree(&layout.hosts());
    world.crash(&[4, 5], false);
    world.agree(&ALL);
    layout.version += 1;
    layout.nodes.insert(4, Entry { id: 9, name: 4 });
    world.reload(1, &layout, false);
    world.until("the version", |world| world.host(1).file.as_ref() == Some(&layout));
    for _ in 0..=MAX_EARLIER {
        world.admit(1, 5);
        world.agree(&ALL);
    }
    let last = world.agree(&ALL);
    world.boot(4);
    assert_eq!(world.agree(&[1, 2, 3, 4]), last);
}

#[test]
fn nodes_that_have_changed_the_key_apart_end_with_one() {
    let file = File { nodes: 4, expected: Some(1), ..THREE };
    let (mut world, _) = keyed(&[1, 2, 3, 4], file);
    world.crash(&[1, 2, 3, 4], false);
    let mut keys = Vec::new();
    for (host, replaced) in [(1, 3), (2, 4)] {
        world.start(&[host], file);
        world.agree(&[host]);
        world.admit(host, replaced);
        keys.push(world.agree(&[host]));
        world.crash(&[host], false);
    }
    world.start(&[1, 2], file);
    assert!(!keys.contains(&world.agree(&[1, 2])), "each key is known to a replaced host");
}

/// Activates a version on all members of the ring of a host.
fn activate(world: &mut World, host: u32, layout: &Layout) {
    world.reload(host, layout, true);
    world.until("the version", |world| {
        world.host(host).file.as_ref() == Some(layout) && !world.is_staged(layout)
    });
}

#[test]
fn running_clusters_of_one_meet_when_they_list_each_other() {
    let (mut world, both) = (World::new(), Layout { version: 2, ..Layout::new(2) });
    for host in [1, 2] {
        let mut alone = Layout::new(2);
        alone.nodes.retain(|at, _| *at == host);
        boot(&mut world, &[host], &alone);
        world.agree(&[host]);
    }
    [1, 2].into_iter().for_each(|host| activate(&mut world, host, &both));
    world.agree(&[1, 2]);
}

#[test]
fn a_cluster_keeps_its_key_when_it_adds_a_cluster_of_one_with_any_rank() {
    for higher in [&[1, 2][..], &[3]] {
        let (mut world, all) = (World::new(), Layout { version: 2, ..Layout::new(3) });
        let mut alone = Layout::new(3);
        alone.nodes.retain(|at, _| *at == 3);
        boot(&mut world, &[3], &alone);
        world.agree(&[3]);
        boot(&mut world, &[1, 2], &Layout::new(2));
        world.agree(&[1, 2]);
        world.crash(&ALL, false);
        for host in higher {
            world.host(*host).disk.current.iter_mut().for_each(|key| key.generation = 5);
        }
        ALL.into_iter().for_each(|host| world.boot(host));
        world.agree(&[3]);
        let key = world.agree(&[1, 2]);
        [1, 3].into_iter().for_each(|host| activate(&mut world, host, &all));
        assert_eq!(world.agree(&ALL), key);
    }
}

/// A stopped pair in which the second host has the disk of a node of a namesake pair. The key of
/// the host `higher` has the higher rank.
fn unrelated_pair(higher: u32) -> World {
    let (mut world, _) = keyed(&[1, 2], TWO);
    world.crash(&[1, 2], false);
    let foreign = std::mem::take(&mut world.host(2).disk);
    world.host(1).disk = KeyRecord::default();
    world.start(&[1, 2], TWO);
    world.agree(&[1, 2]);
    world.crash(&[1, 2], false);
    world.host(2).disk = foreign;
    world.host(higher).disk.current.iter_mut().for_each(|key| key.generation = 5);
    world
}

#[test]
fn of_a_pair_with_unrelated_keys_the_node_that_starts_later_has_no_quorum() {
    for higher in [1, 2] {
        let mut world = unrelated_pair(higher);
        let quorate = |world: &mut World| {
            world.wait(20);
            let unrelated = [1, 2].map(|host| world.status(host).unrelated);
            assert_eq!(unrelated, [[2].into(), [1].into()]);
            [1, 2].map(|host| world.is_quorate(host))
        };
        world.start(&[1, 2], TWO);
        assert_eq!(quorate(&mut world), [false, false]);
        // A node that has been fenced does not fence the other one after its boot.
        for (fenced, expected) in [(1, [false, true]), (2, [true, false])] {
            world.crash(&[fenced], false);
            world.until("the quorum of the other", |world| world.is_quorate(3 - fenced));
            world.start(&[fenced], TWO);
            assert_eq!(quorate(&mut world), expected);
        }

        world.crash(&[2], false);
        world.host(2).disk = KeyRecord::default();
        world.start(&[2], TWO);
        world.admit(1, 2);
        world.agree(&[1, 2]);
        assert!(world.status(1).unrelated.is_empty() && world.is_quorate(2));
    }
}

#[test]
fn a_host_with_an_unrelated_key_takes_no_quorum_from_a_node_that_has_met_its_peer() {
    for generation in [1, 10] {
        let mut world = unrelated_pair(1);
        let mut foreign = std::mem::take(&mut world.host(2).disk);
        foreign.current.iter_mut().for_each(|key| key.generation = generation);
        world.start(&[1, 2], TWO);
        world.admit(1, 2);
        let key = world.agree(&[1, 2]);
        world.crash(&[2], false);
        world.until("the loss", |world| world.has_ring(&[1]) && world.is_quorate(1));
        world.host(2).disk = foreign;
        world.start(&[2], TWO);
        assert!(!world.run(Duration::from_secs(20), |world| !world.is_quorate(1)));
        assert!(!world.is_quorate(2) && world.status(1).unrelated == [2].into());
        assert_eq!(world.agree(&[1]), key);
    }
}

#[test]
#[ignore = "slow"]
fn a_replaced_host_is_refused_after_more_changes_than_there_are_earlier_keys() {
    let (mut world, _) = keyed(&[1, 2], TWO);
    world.crash(&[2], false);
    let old = std::mem::take(&mut world.host(2).disk);
    world.agree(&[1]);
    for _ in 0..=MAX_EARLIER {
        world.admit(1, 2);
        world.agree(&[1]);
    }
    world.start(&[2], TWO);
    world.agree(&[1, 2]);
    world.crash(&[2], false);
    world.host(2).disk = old;
    world.start(&[2], TWO);
    world.wait(20);
    assert!(world.is_quorate(1) && !world.is_quorate(2));
    assert_eq!((world.status(1).refused, world.status(2).refused_by), ([2].into(), Some(node(1))));
    world.admit(1, 2);
    world.agree(&[1, 2]);
}

#[test]
fn a_node_that_was_cloned_from_another_is_locked_out_by_its_drop() {
    let (mut world, four) = (World::new(), Layout { version: 2, ..Layout::new(4) });
    boot(&mut world, &ALL, &Layout::new(3));
    world.agree(&ALL);
    world.host(4).disk = world.host(2).disk.clone();
    activate(&mut world, 1, &four);
    boot(&mut world, &[4], &four);
    let first = world.agree(&four.hosts());
    world.crash(&[4], false);
    world.agree(&ALL);
    activate(&mut world, 1, &Layout { version: 3, ..Layout::new(3) });
    assert_ne!(world.agree(&ALL), first);
    world.boot(4);
    world.wait(20);
    assert_eq!(world.host(4).disk.current.as_ref().map(|key| &key.secret), Some(&first));
}

#[test]
fn a_node_that_has_missed_the_end_of_an_era_brings_no_dropped_host_back() {
    let (mut world, _) = keyed(&[1, 2, 3, 4], FOUR);
    world.crash(&[1, 2, 3, 4], false);
    world.start(&[1, 2], THREE);
    world.agree(&[1, 2]);
    world.crash(&[1, 2], false);
    for name in (100..).take(MAX_DROPPED) {
        world.host(1).disk.roster.revoke(SeatId(name), 9, Tenancy::Dropped { mark: 0 });
    }
    world.start(&[1, 2], THREE);
    let key = world.agree(&[1, 2]);
    assert_eq!(world.host(2).disk.roster.seats().count(), 3);
    world.start(&[3], THREE);
    world.start(&[4], FOUR);
    world.wait(20);
    assert_eq!(world.agree(&ALL), key);
    assert!(world.host(4).disk.current.as_ref().is_some_and(|it| it.secret != key));

    world.crash(&ALL, false);
    world.start(&ALL, FOUR);
    assert_eq!(world.agree(&[1, 2, 3, 4]), key);
}

#[test]
fn files_that_were_set_back_drop_a_node_with_the_version_that_the_status_names() {
    let (mut world, new) = (World::new(), Layout { version: 7, ..Layout::new(3) });
    boot(&mut world, &ALL, &new);
    let first = world.agree(&ALL);
    world.crash(&ALL, false);
    boot(&mut world, &[1, 2], &Layout::new(2));
    world.wait(10);
    let later = world.status(1).later_version.expect("the files are older than the roster");
    activate(&mut world, 1, &Layout { version: later + 1, ..Layout::new(2) });
    assert_ne!(world.agree(&[1, 2]), first);
    assert_eq!(world.status(1).later_version, None);
}

#[test]
fn an_admission_does_not_make_a_node_give_its_key_up_for_a_host_that_would_refuse_it() {
    for higher in [1, 2] {
        let mut world = unrelated_pair(higher);
        world.start(&[1], TWO);
        world.agree(&[1]);
        world.admit(1, 2);
        let key = world.agree(&[1]);
        world.wait(20);
        world.start(&[2], TWO);
        world.wait(20);
        assert!(world.is_quorate(1) && !world.is_quorate(2));
        assert_eq!((world.agree(&[1]), world.status(1).unrelated), (key, [2].into()));
    }
}
