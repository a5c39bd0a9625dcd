//! Decides whether another host may replace a lost node: only after the old one is proven to have
//! stopped.
//!
//! An id passes on only with evidence: `fenced` acts on this node and does not list it. Without
//! that list, every absent node may run services, unless it has left cleanly, or neither
//! services nor fence methods are configured.
//! The stack enforces this when a host joins. Versions, admissions and the tools ask here before,
//! because a new version could also point the fencing of the old host to the new one.

use std::collections::BTreeMap;

use client::map::{IRREPLACEABLE, UNPROVEN};
use confdb::Value;
use totem::{Evidence, NodeId};

use super::Shell;
use crate::stack;
use crate::stack::command::{Command, MapCommand, NodeEntry, SessionId};
use crate::stack::effect::{Departure, Found, Node, NodeState, Refusal, Reply};
use crate::stack::map::Which;

/// Names of nodes by their ids.
type Names = BTreeMap<NodeId, String>;

/// The nodes whose last hosts may still run.
#[derive(Debug, Default)]
pub(super) struct Unproven {
    /// The value of [`UNPROVEN`], and the session of the `fenced` that has set it.
    listed: Option<(SessionId, Names)>,
    /// Absent nodes that did not leave cleanly. They stay when a version drops them.
    absent: Names,
    /// Whether the configuration in use has services or fence methods.
    pub(super) needs_proofs: bool,
}

impl Unproven {
    /// Follows the changes of the key. Returns whether this was one.
    fn on_command(&mut self, session: SessionId, command: &Command) -> bool {
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, value }) = command
            && key == UNPROVEN
        {
            self.listed = Some((session, parse(&value.to_string())));
        } else if let Command::Map(MapCommand::Delete { map: Which::Keys, key }) = command
            && key == UNPROVEN
        {
            self.listed = None;
        } else {
            return false;
        }
        true
    }

    fn for_stack(&self, is_quorate: bool) -> stack::Unproven {
        match &self.listed {
            _ if !is_quorate => stack::Unproven::Everybody,
            Some((_, names)) => stack::Unproven::Listed(names.keys().copied().collect()),
            None if self.needs_proofs => stack::Unproven::UnlessLeft,
            None => stack::Unproven::Nobody,
        }
    }

    /// The value of [`IRREPLACEABLE`].
    fn names(&mut self, table: &[Node]) -> String {
        Vec::from_iter(self.lost(table).into_values()).join("\n")
    }

    /// Drops the list of a `fenced` that has ended, because it lacks later losses.
    pub(super) fn on_disconnected(&mut self, session: SessionId) {
        self.listed.take_if(|(source, _)| *source == session);
    }

    /// Why no other host may take the place of this node now. `table` has the present nodes.
    fn refusal(&mut self, node: NodeId, table: &[Node], is_quorate: bool) -> Option<Refusal> {
        if !is_quorate {
            return Some(Refusal::MayBeQuorate(node));
        }
        self.lost(table).contains_key(&node).then_some(Refusal::Unproven(node))
    }

    /// Why a configuration with the nodes `new` is refused, with the remedy.
    pub(super) fn objection(&mut self, table: &[Node], new: &[NodeEntry]) -> Option<String> {
        self.lost(table).iter().find_map(|(id, lost)| {
            let new = new.iter().find(|node| node.id == *id)?;
            let stays = new.name.eq_ignore_ascii_case(lost) && table.iter().any(|it| it.id == *id);
            (!stays).then(|| {
                // Only the id is left of a node that was removed before the managers started.
                let is_nameless = *lost == id.to_string();
                let old = if is_nameless { format!("the former node {id}") } else { lost.into() };
                format!(
                    "a new host for {} would get the id of {old}, which is lost and may still run. \
                     Use another id; or switch that off, let fenced run on all members, and run: \
                     cluster fence confirm {}",
                    new.name,
                    text::operand(lost)
                )
            })
        })
    }

    /// The absent nodes without a proof. Every version passes here, so no dropped node is missed.
    fn lost(&mut self, table: &[Node]) -> Names {
        let is_there = |node: &Node| matches!(node.state, NodeState::Member | NodeState::Leaving);
        for node in table {
            if node.departure == Some(Departure::Found(Evidence::Left)) || is_there(node) {
                self.absent.remove(&node.id);
            } else {
                self.absent.insert(node.id, node.name.clone());
            }
        }
        let listed = self.listed.as_ref().map(|(_, names)| names);
        let unproven = listed.or(self.needs_proofs.then_some(&self.absent));
        let mut lost = unproven.cloned().unwrap_or_default();
        lost.retain(|id, _| !table.iter().any(|node| node.id == *id && is_there(node)));
        lost
    }
}

impl Shell {
    /// Passes the present rule to the stack.
    pub(super) fn update_unproven(&mut self) {
        let unproven = self.faults.unproven.for_stack(self.stack.is_quorate());
        self.stack.set_unproven(unproven);
    }

    /// Follows the list of `fenced`. Returns the reply to a request that the stack must not get.
    pub(super) fn guard_replacements(
        &mut self,
        session: SessionId,
        command: &Command,
    ) -> Option<Reply> {
        let unproven = &mut self.faults.unproven;
        if unproven.on_command(session, command) {
            self.update_unproven();
        } else if let Command::AdmitHost(node) = command {
            let refusal = unproven.refusal(*node, &self.stack.nodes(), self.stack.is_quorate());
            return refusal.map(Reply::Refused);
        } else if let Command::Map(MapCommand::Get { map: Which::Keys, key }) = command
            && key == IRREPLACEABLE
        {
            let names = unproven.names(&self.stack.nodes());
            return Some(Reply::Map(Ok(Found::Value(Value::from(names)))));
        }
        None
    }
}

fn parse(list: &str) -> Names {
    let node = |line: &str| {
        let (id, name) = line.split_once(' ')?;
        Some((NodeId::new(id.parse().ok()?)?, name.to_owned()))
    };
    list.lines().filter_map(node).collect()
}
