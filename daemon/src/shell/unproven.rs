//! Keeps the id of a lost node from another host until the old one is proven to have stopped.
//!
//! The managers know nodes by their ids. The start of the new host, or a fencing of its port, would
//! count as the proof for the old one.

use client::map::UNPROVEN;
use totem::NodeId;

use crate::stack::command::{Command, MapCommand, NodeEntry};
use crate::stack::map::Which;

/// The value of [`UNPROVEN`].
#[derive(Debug)]
pub(super) struct Unproven(String);

impl Unproven {
    pub(super) const NONE: Self = Self(String::new());

    /// Follows the changes of the key.
    pub(super) fn on_command(&mut self, command: &Command) {
        if let Command::Map(MapCommand::Set { map: Which::Keys, key, value }) = command
            && key == UNPROVEN
        {
            self.0 = value.to_string();
        } else if let Command::Map(MapCommand::Delete { map: Which::Keys, key }) = command
            && key == UNPROVEN
        {
            self.0.clear();
        }
    }

    /// The id and the name of each node.
    fn nodes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().filter_map(|line| line.split_once(' '))
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.nodes().any(|(id, _)| id.parse() == Ok(node.get()))
    }

    /// Why a configuration with these nodes is refused, with the remedy.
    pub(super) fn objection(&self, nodes: &[NodeEntry]) -> Option<String> {
        self.nodes().find_map(|(id, lost)| {
            let new = nodes.iter().find(|node| id.parse() == Ok(node.id.get()))?;
            (!new.name.eq_ignore_ascii_case(lost)).then(|| {
                // Only the id is left of a node that was removed before the managers started.
                let old = if lost == id { format!("the former node {id}") } else { lost.into() };
                format!(
                    "{} would get the id of {old}, which is lost and may still run. Use another \
                     id; or switch that off, and run: cluster fence confirm {}",
                    new.name,
                    text::operand(lost)
                )
            })
        })
    }
}
