//! CMAN's *disallowed* mode: protection against merging two partitions whose applications have both
//! modified their state. It is active if the configuration enables `disallowed`.
//!
//! A side consists of the nodes that come from the same ring. When two sides with state meet, each
//! keeps out all nodes of the other, including those without state: a node that counted for both
//! sides would make both quorate. While there are disallowed nodes, nobody else can join. A new
//! node that learns of them leaves immediately, and is disallowed until then.
//!
//! A restarted node is never kept out, because its state ended with its process. Disallowed nodes
//! are killed only while this side is quorate. Otherwise an operator decides which side continues.
//!
//! CMAN decides for each node individually, based on the view of each observer. There, a node
//! without state may keep out nodes with state that do not keep it out in turn.

use totem::{Lane, NodeId, NodeSet};

use super::super::effect::{Disallowed, Exit, KillReason, Report};
use super::super::outbox::Outbox;
use super::Nodes;
use super::entry::Entry;
use super::hello::{Flags, Hello};
use super::message::Message;

impl Nodes {
    /// Marks this node as having state. Only a restart resets that.
    pub(crate) const fn set_dirty(&mut self) {
        self.dirty = true;
    }

    /// Whether this node has state.
    pub(crate) const fn has_state(&self) -> bool {
        self.dirty
    }

    /// Turns the protection on or off, effective with the next membership.
    pub(crate) const fn keep_out(&mut self, on: bool) {
        self.disallowed = on;
    }

    /// Whether nodes that rejoin with state are kept out.
    pub(crate) const fn keeps_out(&self) -> bool {
        self.disallowed
    }

    /// Names of the disallowed nodes.
    pub(crate) fn disallowed(&self) -> Vec<String> {
        let kept_out = self.entries.values().filter(|entry| entry.is_disallowed());
        kept_out.map(|entry| entry.name.clone()).collect()
    }

    /// Flags in the hello message of this node.
    pub(super) fn flags(&self) -> Flags {
        let sees_disallowed = self.entries.values().any(Entry::is_disallowed);
        Flags { dirty: self.has_state(), fresh: self.fresh, sees_disallowed }
    }

    /// Nodes that this node must keep out: all nodes of a side with state if this side has state
    /// too, those that are already disallowed, and new nodes while there are any of these.
    pub(super) fn nodes_to_disallow(&self, hellos: &[(NodeId, Hello)]) -> NodeSet {
        if !self.disallowed {
            return NodeSet::new();
        }
        let ours = |id: NodeId| id == self.me || self.is_admitted(id);
        let we_have_state = hellos.iter().any(|(id, hello)| ours(*id) && hello.flags.dirty);
        let others = || hellos.iter().filter(|(id, _)| !ours(*id));
        let crowded = self.entries.values().any(Entry::is_disallowed);
        let is_kept_out = |id: &NodeId| self.entries.get(id).is_some_and(Entry::is_disallowed);
        let stays_out = |(id, hello): &&(NodeId, Hello)| {
            let side =
                || others().filter(|(_, other)| hello.from.is_some() && other.from == hello.from);
            let has_state = hello.flags.dirty || side().any(|(_, other)| other.flags.dirty);
            is_kept_out(id) || has_state && we_have_state || hello.flags.fresh && crowded
        };
        others().filter(stays_out).map(|(id, _)| *id).collect()
    }

    /// A new node leaves a cluster that has disallowed nodes.
    pub(super) fn leaves_disallowed(
        &self,
        hellos: &[(NodeId, Hello)],
        outbox: &mut Outbox,
    ) -> Option<Exit> {
        if !self.disallowed || !self.fresh {
            return None;
        }
        let crowded =
            |(id, hello): &&(NodeId, Hello)| *id != self.me && hello.flags.sees_disallowed;
        let &(by, _) = hellos.iter().find(crowded)?;
        outbox.report(Report::SawDisallowed { by });
        Some(Exit::SawDisallowed)
    }

    /// Reports the disallowed nodes, and kills them if this side is quorate. The member with the
    /// lowest id sends the kill on behalf of all.
    pub(crate) fn expel(&mut self, quorate: bool, two_node: bool, outbox: &mut Outbox) {
        let me = self.me;
        let speaks = self.entries.iter().find(|(_, entry)| entry.is_admitted());
        let speaks = speaks.is_some_and(|(&id, _)| id == me);
        for (&node, entry) in self.entries.iter_mut().filter(|(_, entry)| entry.is_disallowed()) {
            let what = match (quorate, two_node && node < me) {
                (false, _) => Disallowed::KeptOut,
                (true, true) => Disallowed::Spared,
                (true, false) => Disallowed::Killed,
            };
            if entry.reported.replace(what) == Some(what) {
                continue;
            }
            outbox.report(Report::Disallowed { node, what });
            if what == Disallowed::Killed && speaks {
                let kill = Message::Kill { node, reason: KillReason::Rejoined };
                outbox.multicast(Lane::Sync, kill.encode());
            }
        }
    }

    /// Records that this node has been a member together with others.
    pub(super) fn update_fresh(&mut self) {
        let members = self.entries.values().filter(|entry| entry.is_admitted()).count();
        self.fresh &= members < 2;
    }
}
