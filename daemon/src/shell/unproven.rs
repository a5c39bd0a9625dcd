//! Keeps the id of a lost node from another host until the old one is proven to have stopped.
//!
//! The managers know nodes by their ids. The start of the new host, or a fencing of its port, would
//! count as the proof for the old one. So an id passes on only with evidence: `fenced` acts on this
//! node and does not list it. Without that list, every absent node may run services, unless it has
//! left cleanly or none is configured.

use std::collections::BTreeMap;

use client::map::UNPROVEN;
use totem::{Evidence, NodeId};

use crate::stack::command::{Command, MapCommand, NodeEntry, SessionId};
use crate::stack::effect::{Departure, Node, NodeState, Refusal};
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
    /// Whether the configuration in use has services.
    pub(super) has_services: bool,
}

impl Unproven {
    /// Follows the changes of the key.
    pub(super) fn on_command(&mut self, session: SessionId, command: &Command) {
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, value }) = command
            && key == UNPROVEN
        {
            self.listed = Some((session, parse(&value.to_string())));
        } else if let Command::Map(MapCommand::Delete { map: Which::Keys, key }) = command
            && key == UNPROVEN
        {
            self.listed = None;
        }
    }

    /// Drops the list of a `fenced` that has ended, because it lacks later losses.
    pub(super) fn on_disconnected(&mut self, session: SessionId) {
        self.listed.take_if(|(source, _)| *source == session);
    }

    /// Why no other host may take the place of this node now. `table` has the present nodes.
    pub(super) fn refusal(
        &mut self,
        node: NodeId,
        table: &[Node],
        is_quorate: bool,
    ) -> Option<Refusal> {
        if !is_quorate {
            return Some(Refusal::MayBeQuorate(node));
        }
        self.lost(table)?.contains_key(&node).then_some(Refusal::Unproven(node))
    }

    /// Why a configuration with the nodes `new` is refused, with the remedy.
    pub(super) fn objection(&mut self, table: &[Node], new: &[NodeEntry]) -> Option<String> {
        self.lost(table)?.iter().find_map(|(id, lost)| {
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

    /// The nodes without a proof. Every version passes here, so no dropped node is missed.
    fn lost(&mut self, table: &[Node]) -> Option<&Names> {
        for node in table {
            let has_left = node.departure == Some(Departure::Found(Evidence::Left));
            if has_left || matches!(node.state, NodeState::Member | NodeState::Leaving) {
                self.absent.remove(&node.id);
            } else {
                self.absent.insert(node.id, node.name.clone());
            }
        }
        let listed = self.listed.as_ref().map(|(_, names)| names);
        listed.or(self.has_services.then_some(&self.absent))
    }
}

fn parse(list: &str) -> Names {
    let node = |line: &str| {
        let (id, name) = line.split_once(' ')?;
        Some((NodeId::new(id.parse().ok()?)?, name.to_owned()))
    };
    list.lines().filter_map(node).collect()
}
