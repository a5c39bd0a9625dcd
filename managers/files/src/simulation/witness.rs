//! The model with a witness that fails or is emptied. Claims arrive late, and programs restart.
//!
//! Properties: a node that lacks an acknowledged version begins no push without `--force` or all
//! nodes; and after a restart of a healthy cluster, any one node may push alone.

use std::collections::BTreeMap;

use fastrand::Rng;
use runtime::copies::{Ballot, Currency};
use runtime::witness::Request;

use super::voters::Voters;
use super::{GROUP, NODES, World, index};
use crate::lineage::Stamp;
use crate::table::Table;
use crate::witness::{Need, Topic};

/// Steps of all nodes for which a push waits.
const ROUNDS: u32 = 16;

#[derive(Default)]
pub(super) struct Model {
    voters: Voters,
    ballots: BTreeMap<u32, Ballot>,
    needs: BTreeMap<u32, Need>,
    /// The last request of each daemon, until its program receives it.
    requests: BTreeMap<u32, Request>,
    /// The identity of the state of each node.
    wipes: BTreeMap<u32, u64>,
    /// The last version that a push could report as a success, unless its loss was accepted.
    acknowledged: Option<Stamp>,
}

const fn topic(table: &Table, me: u32) -> Topic<'_> {
    Topic { table, group: GROUP, nodes: &[0, 1, 2], me }
}

impl Model {
    /// Performs the step of a daemon, and returns its ballot.
    pub(super) fn step(&mut self, table: &Table, node: u32, random: &mut Rng) -> Ballot {
        self.voters.start(node, random);
        if random.u8(..4) > 0 {
            self.deliver(node, random);
        }
        let (view, data) = (self.voters.view(node), *self.wipes.entry(node).or_default());
        let (ballot, need) = (self.ballots.entry(node).or_default(), self.needs.get(&node));
        let request = topic(table, node).step(ballot, &view, Some(data), need.copied());
        self.requests.remove(&node);
        self.requests.extend(request.map(|it| (node, it)));
        ballot.clone()
    }

    fn deliver(&mut self, node: u32, random: &mut Rng) {
        self.requests.remove(&node).into_iter().for_each(|it| self.voters.request(node, it));
        (0..2).for_each(|_| _ = self.voters.access(node, random));
    }

    /// The program of the node keeps its claim.
    pub(super) fn end_daemon(&mut self, node: u32) {
        self.ballots.remove(&node);
        self.needs.remove(&node);
    }

    pub(super) fn wipe(&mut self, node: u32) {
        *self.wipes.entry(node).or_default() += 1;
    }
}

impl World {
    pub(super) fn harm_witness(&mut self, node: u32) {
        let Some(model) = &mut self.witness else { return };
        match self.random.u16(..400) {
            0..3 => model.voters.is_gone = true,
            3..15 => model.voters.is_gone = false,
            15 => model.voters.record = None,
            16..22 => model.voters.stop(node),
            22..60 => model.voters.probe(node),
            60..120 => model.deliver(node, &mut self.random),
            _ => {}
        }
    }

    fn stamp(&self, node: u32) -> Option<Stamp> {
        let base = self.nodes[index(node)].member.as_ref()?.store.base();
        Some(Stamp::of(base.number, &base.manifest))
    }

    fn is_granted(&self, node: u32) -> bool {
        let table = self.table.as_ref().filter(|_| self.members.contains(&node));
        table.is_some_and(|it| topic(it, node).verdict() == Currency::Granted)
    }

    /// Waits for the witness like a push. Only ballots are exchanged in that time.
    fn confirm(&mut self, node: u32, need: Need) -> bool {
        let (Some(model), Some(table)) = (&mut self.witness, &mut self.table) else { return false };
        model.needs.insert(node, need);
        for member in (0..ROUNDS).flat_map(|_| &self.members) {
            let ballot = model.step(table, *member, &mut self.random);
            let note = table.notes.get_mut(member).and_then(|it| it.get_mut(GROUP));
            note.into_iter().for_each(|it| it.ballot = Some(ballot.clone()));
        }
        model.needs.remove(&node);
        self.is_granted(node)
    }

    /// Whether a push may begin.
    pub(super) fn is_admitted(&mut self, node: u32, force: bool) -> bool {
        let Some(table) = self.table.as_ref().filter(|_| self.witness.is_some()) else {
            return true;
        };
        if topic(table, node).absent().is_empty() {
            return true;
        }
        let is_admitted = self.confirm(node, if force { Need::Override } else { Need::Grant });
        self.trace(format!("node {node} is admitted: {is_admitted}"));
        let model = self.witness.as_mut().unwrap();
        model.acknowledged.take_if(|_| force);
        let lineage = self.nodes[index(node)].member.as_ref().unwrap().store.lineage();
        let has_all = model.acknowledged.is_none_or(|it| lineage.has(it));
        assert!(has_all || !is_admitted, "node {node} pushes without an acknowledged version");
        is_admitted
    }

    /// Notes the installed version of a node, if a push could report its success now.
    pub(super) fn acknowledge(&mut self, node: u32) {
        let (Some(_), Some(table)) = (&self.witness, &self.table) else { return };
        let own = table.report(node).and_then(|it| it.installed.get(GROUP));
        let installed = self.nodes[index(node)].member.as_ref().map(|it| it.store.installed());
        let agreed = table.group(GROUP).map(|it| &it.agreed);
        let is_holder = [own, installed.as_ref()]
            .iter()
            .all(|it| it.zip(agreed).is_some_and(|(it, agreed)| it.has_same_files(agreed)));
        if is_holder && self.is_granted(node) {
            self.witness.as_mut().unwrap().acknowledged = self.stamp(node);
        }
    }

    /// All daemons and programs of the healthy cluster end, and one node returns. Then another
    /// one returns in its place.
    pub(super) fn check_restart(&mut self) {
        let Some(model) = &mut self.witness else { return };
        model.voters.is_gone = false;
        (0..NODES).for_each(|node| model.voters.probe(node));
        (0..3 * ROUNDS * NODES).for_each(|turn| self.act(turn % NODES, false));
        for node in 0..NODES {
            self.kill(node);
            self.witness.iter_mut().for_each(|it| it.voters.stop(node));
        }
        let node = self.random.u32(..NODES);
        self.join(node);
        (0..3).for_each(|_| self.act(node, false));
        assert!(self.is_admitted(node, false), "the current node {node} cannot push alone");
        self.kill(node);
        self.witness.iter_mut().for_each(|it| it.voters.stop(node));
        let other = (node + 1) % NODES;
        self.join(other);
        (0..3).for_each(|_| self.act(other, false));
        assert!(!self.is_admitted(other, false), "node {other} pushes after node {node} did");
    }
}
