//! Another host under the id of a lost node.

use super::super::command::Wanted;
use super::*;

const OLD: HostId = HostId { hardware: 3, system: 3 };
const NEW: HostId = HostId { hardware: 9, system: 9 };

impl World {
    fn set_unproven(&mut self, id: u32, unproven: Unproven) {
        self.stacks.get_mut(&node(id)).expect("started").set_unproven(unproven);
    }

    fn boot(&mut self, id: u32, host: HostId) {
        self.hosts.insert(node(id), host);
        self.start(&[id], THREE);
    }

    /// Starts a host as the third node, and returns whether it becomes a member.
    fn admits(&mut self, host: HostId) -> bool {
        let departure = self.nodes(1)[2].departure;
        self.boot(3, host);
        let is_refused = |world: &Self| world.has(3, |it| *it == Effect::Exit(Exit::OtherHost));
        self.until("a verdict", |world| is_refused(world) || world.status(1).members == 3);
        if !is_refused(self) {
            return true;
        }
        self.ends(3, Exit::OtherHost);
        self.wait_for_ring(&[1, 2]);
        assert_eq!(self.nodes(1)[2].departure, departure, "its end proves nothing");
        false
    }
}

/// Three nodes, each with its own host.
fn running(unproven: &Unproven) -> World {
    let mut world = World::new();
    for id in [1, 2, 3] {
        world.boot(id, HostId { hardware: id.into(), system: id.into() });
        world.set_unproven(id, unproven.clone());
    }
    world.wait_for_ring(&[1, 2, 3]);
    world
}

fn with_lost_node(unproven: &Unproven) -> World {
    let mut world = running(unproven);
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    world
}

#[test]
fn only_the_same_host_returns_without_a_proof() {
    for unproven in [Unproven::UnlessLeft, Unproven::Listed(set(&[1, 2, 3]))] {
        let mut world = with_lost_node(&unproven);
        for other in [NEW, HostId { hardware: 9, ..OLD }, HostId { system: 9, ..OLD }] {
            assert!(!world.admits(other), "{other:?}");
        }
        assert!(world.admits(HostId { system: 0, ..OLD }));
    }
    assert!(with_lost_node(&Unproven::Nobody).admits(NEW));
}

#[test]
fn a_host_that_appears_before_the_loss_is_noticed_is_refused() {
    for unproven in [Unproven::Listed(set(&[1, 2, 3])), Unproven::Nobody] {
        let mut world = running(&unproven);
        world.kill(3);
        world.boot(3, NEW);
        world.ends(3, Exit::OtherHost);
    }
}

#[test]
fn one_proof_or_a_clean_departure_frees_the_id() {
    let mut world = with_lost_node(&Unproven::UnlessLeft);
    world.set_unproven(2, Unproven::Listed(set(&[1, 2])));
    assert!(world.admits(NEW));

    let mut world = running(&Unproven::UnlessLeft);
    world.leave(3, false);
    world.wait_for_ring(&[1, 2]);
    world.set_unproven(1, Unproven::Everybody);
    assert!(!world.admits(NEW), "without quorum, the node may have returned unseen");
    world.set_unproven(1, Unproven::UnlessLeft);
    assert!(world.admits(NEW));
}

#[test]
fn the_last_host_is_remembered_while_the_members_restart_in_turn() {
    let listed = Unproven::Listed(set(&[1, 2, 3]));
    let mut world = with_lost_node(&listed);
    for id in [1, 2] {
        world.leave(id, false);
        world.start(&[id], THREE);
        world.wait_for_ring(&[1, 2]);
        world.set_unproven(id, listed.clone());
    }
    assert!(!world.admits(NEW));
}

#[test]
fn nodes_that_need_no_proofs_pass_on_the_last_host_too() {
    let mut world = with_lost_node(&Unproven::Nobody);
    for id in [1, 2] {
        world.leave(id, false);
        world.start(&[id], THREE);
        world.wait_for_ring(&[1, 2]);
    }
    world.set_unproven(1, Unproven::Everybody);
    assert!(!world.admits(NEW));
}

#[test]
fn a_node_that_has_missed_a_replacement_does_not_end_the_new_member() {
    let mut world = with_lost_node(&Unproven::UnlessLeft);
    let absent = world.stacks.remove(&node(2)).expect("started");
    world.kill(2);
    world.wait_for_ring(&[1]);
    world.set_unproven(1, Unproven::Nobody);
    world.boot(3, NEW);
    world.wait_for_ring(&[1, 3]);
    world.stacks.insert(node(2), absent);
    world.drain(node(2));
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(world.status(2).members, 3);
}

#[test]
fn a_replaced_host_that_has_kept_running_does_not_vote_beside_its_successor() {
    let mut world = running(&Unproven::Nobody);
    let old = world.stacks.remove(&node(3)).expect("started");
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    for host in [NEW, HostId { hardware: 7, system: 7 }] {
        assert!(world.admits(host));
        world.kill(3);
        world.wait_for_ring(&[1, 2]);
    }
    for id in [1, 2] {
        world.wait_for_ring(&[1, 2]);
        world.leave(id, false);
        world.start(&[id], THREE);
    }
    world.wait_for_ring(&[1, 2]);
    world.stacks.insert(node(3), old);
    world.drain(node(3));
    world.ends(3, Exit::OtherHost);
    world.wait_for_ring(&[1, 2]);
    assert!(world.admits(OLD), "after a restart");
}

#[test]
fn a_node_that_has_missed_the_return_of_the_first_host_does_not_end_it() {
    let mut world = with_lost_node(&Unproven::Nobody);
    assert!(world.admits(NEW));
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    let absent = world.stacks.remove(&node(2)).expect("started");
    world.kill(2);
    world.wait_for_ring(&[1]);
    world.boot(3, OLD);
    world.wait_for_ring(&[1, 3]);
    world.stacks.insert(node(2), absent);
    world.drain(node(2));
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(world.status(2).members, 3);
}

#[test]
fn a_node_that_has_missed_a_replacement_does_not_speak_for_the_old_host() {
    let mut world = with_lost_node(&Unproven::Nobody);
    let absent = world.stacks.remove(&node(2)).expect("started");
    world.kill(2);
    world.wait_for_ring(&[1]);
    world.boot(3, NEW);
    world.wait_for_ring(&[1, 3]);
    world.kill(3);
    world.stacks.insert(node(2), absent);
    world.drain(node(2));
    world.wait_for_ring(&[1, 2]);
    [1, 2].into_iter().for_each(|id| world.set_unproven(id, Unproven::Everybody));
    assert!(!world.admits(OLD));
    assert!(world.admits(NEW));
}

#[test]
fn the_host_of_a_node_that_was_on_the_ring_before_its_addition_is_known() {
    let mut world = World::new();
    let two = File { nodes: 2, ..THREE };
    for (id, file) in [(1, two), (2, two), (3, THREE)] {
        world.hosts.insert(node(id), HostId { hardware: id.into(), system: id.into() });
        world.start(&[id], file);
        world.set_unproven(id, Unproven::UnlessLeft);
        world.wait_for_ring(&Vec::from_iter(1..=id));
    }
    (world.file, world.next) = (6, THREE);
    versions::reload(&mut world, 1, Wanted::default()).expect("all accept it");
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    assert!(!world.admits(NEW));
}

#[test]
fn a_node_whose_file_lacks_an_id_does_not_record_a_refused_host() {
    let mut world = with_lost_node(&Unproven::UnlessLeft);
    world.leave(2, false);
    world.wait_for_ring(&[1]);
    world.start(&[2], File { nodes: 2, version: 4, ..THREE });
    world.boot(3, NEW);
    world.ends(3, Exit::OtherHost);
    world.wait_for_ring(&[1, 2]);
    world.until("the new version", |world| world.status(2).config_version == 5);
    assert!(world.has(2, |it| matches!(it, Effect::Report(Report::OtherHost { .. }))));
    assert!(!world.admits(NEW));
}

#[test]
fn a_host_that_leaves_before_its_verdict_frees_no_id() {
    let mut world = with_lost_node(&Unproven::UnlessLeft);
    world.boot(3, NEW);
    let is_joining =
        |world: &mut World| world.stacks[&node(1)].nodes()[2].state == NodeState::Joining;
    world.until("a ring with the new host", is_joining);
    world.ask(3, Command::Stop);
    world.until("its end", |world| world.has(3, |it| matches!(it, Effect::Exit(_))));
    world.kill(3);
    world.wait_for_ring(&[1, 2]);
    assert!(!world.admits(NEW));
}
