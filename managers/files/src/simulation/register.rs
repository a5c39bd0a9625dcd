//! A model of the register: one value with compare-and-swap that survives all faults. It waits
//! after each change until all members have made a step. Where hosts lose their state, the group
//! begins without a key, views may be old, and the proposer is slow.

use std::collections::BTreeSet;
use std::sync::Arc;

use runtime::replica::Shared;

use super::variants::{FOREIGN, Variant};
use super::{GROUP, World, index, name_of};
use crate::agent::Local;
use crate::agreement::Agreement;
use crate::attempt::{self, Step};
use crate::entry::Entry;
use crate::notes::Note;
use crate::ownership::{Claim, Owner};
use crate::table::{Command, Message, Refusal};
use crate::version::Version;

static NO_FOUNDERS: BTreeSet<u32> = BTreeSet::new();

#[derive(Clone, Debug, Default)]
pub(super) struct View {
    pub(super) stamp: u64,
    pub(super) version: Option<Version>,
}

#[derive(Debug, Default)]
pub(super) struct Register {
    pub(super) present: View,
    pub(super) committed: Vec<Version>,
    /// The nodes that have made a step since the last version, and since they have joined.
    pub(super) active: BTreeSet<u32>,
}

impl Register {
    pub(super) fn new(variant: Variant) -> Self {
        let version = (!variant.loses_state()).then(Version::default);
        Self { present: View { stamp: 0, version }, ..Self::default() }
    }
}

pub(super) fn owner() -> Owner {
    Owner { name: "model".to_owned(), origin: 1, ..Owner::default() }
}

impl World {
    fn swap(&mut self, node: u32, expected: u64, version: Version) -> bool {
        let is_expected = self.register.present.stamp == expected;
        self.trace(format!("node {node} swaps to version {}: {is_expected}", version.number));
        if is_expected {
            if self.register.present.version.as_ref() != Some(&version) {
                self.register.active.clear();
            }
            self.register.committed.push(version.clone());
            self.register.present = View { stamp: expected + 1, version: Some(version) };
        }
        for other in (0..3).filter(|it| *it == node || !self.variant.loses_state()) {
            self.nodes[index(other)].view = self.register.present.clone();
        }
        is_expected
    }

    fn agreement(&self, node: u32) -> Agreement<'_> {
        let (table, agreed) =
            (self.table.as_ref().unwrap(), self.nodes[index(node)].view.version.as_ref());
        Agreement { table, group: GROUP, nodes: &[0, 1, 2], agreed, founders: &NO_FOUNDERS }
    }

    /// The first step of a daemon.
    pub(super) fn claim(&mut self, node: u32) {
        let own = &mut self.nodes[index(node)];
        if owner().claim(own.owner.as_ref(), false) == Claim::SetAside {
            self.users.borrow().hosts[index(node)].free_disks();
            own.member.as_mut().unwrap().set_aside().unwrap();
        }
        let store = &own.member.as_ref().unwrap().store;
        let is_offered = |it: &Arc<Entry>| name_of(&it.path) == FOREIGN && !store.is_leftover(it);
        let is_foreign = own.owner.as_ref().is_some_and(|it| *it != owner());
        assert!(!(is_foreign && store.user_edits().iter().any(is_offered)), "a foreign edit");
        (own.owner, own.view) = (Some(owner()), self.register.present.clone());
    }

    /// Reads the register, sends the note, and creates the key or commits the push of this node.
    pub(super) fn use_register(&mut self, node: u32, mut note: Note, may_lag: bool) {
        if !may_lag || !self.variant.loses_state() || self.random.u8(..4) > 0 {
            self.nodes[index(node)].view = self.register.present.clone();
        }
        let own = &self.nodes[index(node)];
        let (stamp, lineage) = (own.view.stamp, own.member.as_ref().unwrap().store.lineage());
        let import = self.agreement(node).import(node, lineage).map(|it| it.cloned());
        note.has_diverged = matches!(import, Some(Err(_)));
        let notes = Message::Notes([(GROUP.to_owned(), note)].into());
        self.table.as_mut().unwrap().on_command(node, notes);
        if let Some(Ok(version)) = import {
            self.swap(node, stamp, version);
        }
        self.commit(node);
        self.register.active.insert(node);
    }

    /// The agreed version, unless the register waits. That matters only for a prepared change.
    pub(super) fn agreed(&self, node: u32, local: &Local) -> Option<&Version> {
        let is_current = self.members.is_subset(&self.register.active) || local.prepared.is_none();
        self.nodes[index(node)].view.version.as_ref().filter(|_| is_current)
    }

    /// Lets the proposer make its next step, during a step of the node `acting`.
    pub(super) fn commit(&mut self, acting: u32) {
        let users = self.users.borrow();
        let push = users.running.as_ref().filter(|it| !it.is_agreed);
        let Some(push) = push.filter(|it| it.node == acting || !self.variant.loses_state()) else {
            return;
        };
        let node = push.node;
        let (id, expected, version) = (push.id.clone(), push.expected, push.version.clone());
        drop(users);
        let is_replaced = self.nodes[index(node)].view.stamp != expected;
        let Some(step) = attempt::step(self.table.as_ref().unwrap(), GROUP, &id, is_replaced)
        else {
            return;
        };
        let group = GROUP.to_owned();
        if step == Step::Swap && self.swap(node, expected, version) {
            self.users.borrow_mut().running.as_mut().unwrap().is_agreed = true;
            self.send(node, Command::End { group, id });
        } else {
            self.users.borrow_mut().running = None;
            self.nodes[index(node)].member.as_mut().unwrap().end_proposal();
            self.send(node, Command::Refuse { group, id, refusal: Refusal::default() });
        }
    }

    pub(super) fn revoke(&mut self, node: u32) -> bool {
        let View { stamp, version } = self.nodes[index(node)].view.clone();
        self.swap(node, stamp, version.unwrap())
    }

    /// A user runs `cluster accept-loss`. Returns whether a version was given up.
    pub(super) fn consent(&mut self, node: u32) -> bool {
        if !self.members.contains(&node) || self.agreement(node).wait().is_none() {
            return false;
        }
        let kept = self.agreement(node).kept(node).unwrap().1.clone();
        self.swap(node, self.nodes[index(node)].view.stamp, kept)
    }
}
