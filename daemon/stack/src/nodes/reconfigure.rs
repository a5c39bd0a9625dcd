//! Applies a new configuration version to the node table.
//!
//! A node that is on the ring stays in the table even if it was removed from the configuration, as
//! in CMAN, because its messages continue to arrive. The addresses of a node on the ring come from
//! its own hello message. The configuration only adds those of new links, and removes links.

use totem::{NodeId, NodeSet};

use super::super::command::NodeEntry;
use super::super::reconfigure::Reconfigured;
use super::{Entry, Nodes};

impl Nodes {
    /// Replaces the configured nodes and the version.
    pub(crate) fn reconfigure(&mut self, entries: &[NodeEntry], version: u64) -> Reconfigured {
        self.cluster.config_version = version;
        let mut done = Reconfigured::default();
        for NodeEntry { id, name, addresses, votes: _ } in entries {
            let entry = self.entries.entry(*id).or_insert_with(|| {
                done.added.insert(*id);
                Entry::new(name.clone(), true, addresses.clone())
            });
            entry.configured = true;
            entry.name.clone_from(name);
            // Any link of a corosync.conf can be added or removed, so positions have no meaning.
            let is_replaced = self.is_corosync && !addresses.is_empty();
            if !entry.is_on_ring() || entry.addresses.is_empty() || is_replaced {
                entry.addresses.clone_from(addresses);
            } else if !addresses.is_empty() {
                let links = entry.addresses.len();
                entry.addresses.truncate(addresses.len());
                entry.addresses.extend(addresses.iter().skip(links));
            }
        }
        let listed: NodeSet = entries.iter().map(|entry| entry.id).collect();
        self.obsolete.retain(|id| !listed.contains(id));
        for (&id, entry) in &mut self.entries {
            if entry.configured && !listed.contains(&id) {
                entry.configured = false;
                self.obsolete.insert(id);
            }
        }
        done.removed = self.forget_obsolete();
        done.staying.clone_from(&self.obsolete);
        done
    }

    /// Updates the addresses of configured nodes after name resolution.
    pub(crate) fn locate(&mut self, entries: &[NodeEntry]) {
        for NodeEntry { id, addresses, .. } in entries {
            let is_news = |entry: &&mut Entry| entry.addresses.len() <= addresses.len();
            if let Some(entry) = self.entries.get_mut(id).filter(is_news) {
                entry.addresses.clone_from(addresses);
            }
        }
    }

    /// Removes nodes that are neither configured nor on the ring.
    pub(super) fn forget_obsolete(&mut self) -> NodeSet {
        let gone = |id: &NodeId| !self.entries.get(id).is_some_and(Entry::is_on_ring);
        let removed: NodeSet = self.obsolete.iter().copied().filter(gone).collect();
        for id in &removed {
            self.entries.remove(id);
            self.holders.remove(id);
            self.obsolete.remove(id);
        }
        removed
    }
}

#[cfg(test)]
mod tests;
