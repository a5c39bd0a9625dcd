//! Link reports between nodes.

use confdb::Value;
use totem::paths::PathStatus;

use super::super::effect::{LinkReport, NodeLinks};
use super::super::map::{Found, MapCommand, Which};
use super::*;

/// A link to a node with a loss rate of `loss` per thousand packets.
fn link(to: u32, loss: u32) -> LinkReport {
    let status = PathStatus {
        node: node(to),
        answers: true,
        inbound: true,
        copies: false,
        inbound_copies: false,
        mtu: 1500,
        round_trip: None,
        loss,
        since: Instant::ORIGIN,
        outages: 0,
    };
    LinkReport { link: 0, carries: true, way: status, via: None, earlier: Duration::ZERO }
}

impl World {
    /// Passes a link status to a node, as at the end of a probe round.
    fn judge(&mut self, id: u32, links: Vec<LinkReport>) {
        let stack = self.stacks.get_mut(&node(id)).expect("started");
        stack.update_links(self.now, links);
        self.drain(node(id));
    }

    fn links(&mut self, id: u32) -> Vec<NodeLinks> {
        let request = self.ask(id, Command::Links);
        let Some(Reply::Links { me, nodes }) = self.reply(id, request) else { panic!("no links") };
        assert_eq!(*me, node(id));
        nodes.clone()
    }

    /// Loss rates reported by all nodes, as received by one of them.
    fn losses(&mut self, id: u32) -> Vec<Option<u32>> {
        let lost = |node: NodeLinks| Some(node.links?.first()?.way.loss);
        self.links(id).into_iter().map(lost).collect()
    }
}

/// Waits until all nodes have announced the feature for link reports.
fn all_understand(world: &mut World, ids: &[u32]) {
    world.until("profiles", |world| {
        let common = |id: &u32| world.stacks[&node(*id)].common();
        ids.iter().all(|id| common(id).contains(totem::Features::LINKS))
    });
}

#[test]
fn link_reports_reach_all_nodes() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait_for_ring(&[1, 2]);
    all_understand(&mut world, &[1, 2]);
    world.judge(1, vec![link(2, 100)]);
    assert_eq!(world.losses(1), [Some(100), None]);
    world.judge(2, vec![link(1, 200)]);
    world.until("told", |world| world.losses(1) == [Some(100), Some(200)]);
    world.until("told", |world| world.losses(2) == [Some(100), Some(200)]);
    // A node that joins later receives all reports in the next round, although nothing has changed.
    world.start(&[3], THREE);
    world.wait_for_ring(&[1, 2, 3]);
    all_understand(&mut world, &[1, 2, 3]);
    assert_eq!(world.losses(3)[..2], [None, None]);
    world.judge(1, vec![link(2, 100)]);
    world.judge(2, vec![link(1, 200)]);
    world.until("told", |world| world.losses(3)[..2] == [Some(100), Some(200)]);
    world.kill(2);
    world.wait_for_ring(&[1, 3]);
    assert_eq!(world.losses(3)[0], Some(100));
    assert_eq!(world.links(3).len(), 2);
}

#[test]
fn links_are_listed_under_the_keys_of_corosync() {
    let mut world = World::new();
    world.start(&[1], THREE);
    // Packets from node 3 arrive, packets to it do not.
    let mut deaf = link(3, 0);
    deaf.way.answers = false;
    world.judge(1, vec![link(2, 0), deaf]);
    let list = MapCommand::List {
        map: Which::Statistics,
        prefix: "stats.knet.".to_owned(),
        after: String::new(),
    };
    let request = world.ask(1, Command::Map(list));
    let Some(Reply::Map(Ok(Found::Page(page)))) = world.reply(1, request) else { panic!("no map") };
    let keys = |(node, connected): (u32, u8)| {
        let key = |name: &str| format!("stats.knet.node{node}.link0.{name}");
        [
            (key("connected"), Value::U8(connected)),
            (key("down_count"), Value::U32(0)),
            (key("enabled"), Value::U8(1)),
            (key("latency_ave"), Value::U32(0)),
            (key("mtu"), Value::U32(1500)),
            (key("up_count"), Value::U32(connected.into())),
        ]
    };
    assert_eq!(page.entries, [(2, 1), (3, 0)].map(keys).concat());
}

#[test]
fn unchanged_links_cause_no_messages() {
    let mut world = World::new();
    world.start(&[1, 2], THREE);
    world.wait_for_ring(&[1, 2]);
    all_understand(&mut world, &[1, 2]);
    world.judge(1, vec![link(2, 100)]);
    world.until("told", |world| world.losses(2)[0] == Some(100));
    let messages = |world: &World| world.stacks[&node(2)].status().stats.messages_delivered;
    let before = messages(&world);
    for lost in [100, 101, 110] {
        world.judge(1, vec![link(2, lost)]);
        let end = world.now + Duration::from_secs(1);
        world.until("a while", |world| world.now >= end);
    }
    assert_eq!(messages(&world), before);
}
