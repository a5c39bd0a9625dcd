//! Departure of nodes: killed, disallowed, or leaving with the permission of clients.

use super::super::effect::Disallowed;
use super::*;

const OBJECTOR: SessionId = SessionId(2);

impl World {
    fn ask_as(&mut self, session: SessionId, id: u32, command: Command) -> RequestId {
        self.requests += 1;
        let request = RequestId { session, number: self.requests };
        let stack = self.stacks.get_mut(&node(id)).expect("started");
        stack.command(self.now, request, command);
        self.drain(node(id));
        request
    }

    /// Waits until the stack of a node requests its exit, and removes the node.
    pub(super) fn ends(&mut self, id: u32, exit: Exit) {
        self.until("end", |world| world.has(id, |effect| *effect == Effect::Exit(exit)));
        self.kill(id);
    }

    /// Partitions these nodes from the others for `span`: packets between the two sides are
    /// dropped.
    pub(super) fn apart(&mut self, ids: &[u32], span: Duration) {
        self.network.partition(&Vec::from_iter(set(ids)), self.stacks.keys().copied());
        let end = self.now + span;
        while self.now < end {
            self.step();
        }
        self.network.cuts.clear();
    }
}

/// Three nodes, some with state, after the third was partitioned for a while.
fn parted(file: File, dirty: &[u32]) -> World {
    let mut world = World::new();
    world.start(&[1, 2, 3], file);
    world.wait_for_ring(&[1, 2, 3]);
    for &id in dirty {
        let request = world.ask(id, Command::SetDirty);
        assert_eq!(world.reply(id, request), Some(&Reply::Done));
        assert!(world.status(id).has_state);
    }
    world.apart(&[1, 2], Duration::from_secs(40));
    world
}

const STATEFUL: File = File { disallowed: true, ..THREE };

#[test]
fn a_killed_node_exits_and_peers_record_the_reason() {
    let mut world = World::new();
    world.start(&[1, 2, 3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    let begin = world.now;
    let request = world.ask(1, Command::Kill(node(2)));
    let (by, reason) = (node(1), KillReason::Operator);
    world.ends(2, Exit::Killed { by, reason });
    assert_eq!(world.reply(1, request), Some(&Reply::Done));
    let report = Report::Killed { node: node(2), by, reason };
    assert!(world.has(2, |effect| *effect == Effect::Report(report.clone())));
    world.wait_for_ring(&[1, 3]);
    assert!(world.now.since(begin) < Duration::from_millis(500), "no timeout was involved");
    for id in [1, 3] {
        assert_eq!(world.nodes(id)[1].departure, Some(Departure::Killed(reason)));
        assert_eq!(world.shown(id), (2, 3, 2, 1, 2, false), "expected votes do not change");
    }
}

#[test]
fn a_node_can_kill_itself() {
    let mut world = World::new();
    world.start(&[1, 2], TWO);
    world.wait_for_ring(&[1, 2]);
    let request = world.ask(1, Command::Kill(node(1)));
    world.ends(1, Exit::Killed { by: node(1), reason: KillReason::Operator });
    assert_eq!(world.reply(1, request), Some(&Reply::Done));
    world.wait_for_ring(&[2]);
}

#[test]
fn a_quorate_partition_kills_a_node_that_returns_with_state() {
    let mut world = parted(STATEFUL, &[1, 2, 3]);
    world.ends(3, Exit::Killed { by: node(1), reason: KillReason::Rejoined });
    world.wait_for_ring(&[1, 2]);
    for id in [1, 2] {
        assert!(world.has(id, |effect| matches!(
            effect,
            Effect::Report(Report::Disallowed { what: Disallowed::Killed, .. })
        )));
        assert_eq!(world.status(id).disallowed_nodes, Vec::<String>::new());
    }
    // After a restart it has no state, and is admitted.
    world.start(&[3], STATEFUL);
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(world.status(1).members, 3);
}

#[test]
fn a_returning_node_is_admitted_without_state_or_disallowed_mode() {
    for (file, dirty) in [(STATEFUL, &[1, 2][..]), (THREE, &[1, 2, 3])] {
        let mut world = parted(file, dirty);
        world.wait_for_ring(&[1, 2, 3]);
        assert_eq!(world.status(1).members, 3);
        assert_eq!(world.status(3).members, 3);
    }
}

/// Two partitions of two nodes each, neither of them quorate, so that no side kills the other.
#[test]
fn inquorate_partitions_disallow_each_other_until_a_node_is_killed() {
    use NodeState::{Disallowed, Member};
    let file = File { nodes: 4, ..STATEFUL };
    let mut world = World::new();
    world.start(&[1, 2, 3, 4], file);
    world.wait_for_ring(&[1, 2, 3, 4]);
    for id in [1, 2, 3, 4] {
        world.ask(id, Command::SetDirty);
    }
    world.apart(&[1, 2], Duration::from_secs(40));
    world.wait_for_ring(&[1, 2, 3, 4]);
    assert_eq!(states(&world.nodes(1)), [Member, Member, Disallowed, Disallowed]);
    assert_eq!(states(&world.nodes(4)), [Disallowed, Disallowed, Member, Member]);
    let status = world.status(1);
    assert_eq!((status.members, status.verdict.quorate), (2, false));
    assert_eq!(status.disallowed_nodes, ["iscsi3", "iscsi4"]);
    // A restarted node does not join a cluster with disallowed nodes.
    world.kill(4);
    world.start(&[4], file);
    world.ends(4, Exit::SawDisallowed);
    // The operator kills one side. Its nodes are admitted after a restart.
    world.wait_for_ring(&[1, 2, 3]);
    world.ask(1, Command::Kill(node(3)));
    world.ends(3, Exit::Killed { by: node(1), reason: KillReason::Operator });
    world.wait_for_ring(&[1, 2]);
    world.start(&[3], file);
    world.wait_for_ring(&[1, 2, 3]);
    assert_eq!(states(&world.nodes(1))[..3], [Member, Member, Member]);
    assert!(world.status(3).verdict.quorate);
}

#[test]
fn an_objecting_client_prevents_the_node_from_leaving() {
    let mut world = World::new();
    world.start(&[1, 2], TWO);
    world.wait_for_ring(&[1, 2]);
    world.ask_as(OBJECTOR, 1, Command::Watch { on: true, objects: true });
    let leave = Leave::default();
    let first = world.ask(1, Command::Leave(leave));
    assert!(world.status(1).shutdown);
    let question = Effect::Notify { to: OBJECTOR, notice: Notice::TryShutdown(leave) };
    assert!(world.has(1, |effect| *effect == question));
    world.ask_as(OBJECTOR, 1, Command::Agree(false));
    assert_eq!(world.reply(1, first), Some(&Reply::Refused(Refusal::Busy)));
    assert!(!world.status(1).shutdown);
    // The client does not answer the second question.
    let (begin, second) = (world.now, world.ask(1, Command::Leave(leave)));
    world.until("answer", |world| world.reply(1, second).is_some());
    assert_eq!(world.reply(1, second), Some(&Reply::Refused(Refusal::Busy)));
    let took = world.now.since(begin);
    assert!(Duration::from_secs(5) <= took && took < Duration::from_secs(6), "{took:?}");
    // The client disconnects during the third question.
    let third = world.ask(1, Command::Leave(leave));
    world.stacks.get_mut(&node(1)).expect("started").remove_session(world.now, OBJECTOR);
    world.drain(node(1));
    world.ends(1, Exit::Left);
    assert_eq!(world.reply(1, third), Some(&Reply::Done));
}

#[test]
fn the_service_manager_stops_a_node_despite_objections() {
    let mut world = World::new();
    world.start(&[1, 2], TWO);
    world.wait_for_ring(&[1, 2]);
    world.ask_as(OBJECTOR, 1, Command::Watch { on: true, objects: true });
    let asked = world.ask(1, Command::Leave(Leave::default()));
    let begin = world.now;
    world.ask(1, Command::Stop);
    assert_eq!(world.reply(1, asked), Some(&Reply::Refused(Refusal::Leaving)));
    world.ends(1, Exit::Left);
    assert!(world.now.since(begin) < Duration::from_millis(500));
}
