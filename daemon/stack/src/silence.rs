//! Shows silent members in the map, and accepts reports that they are off. `fenced` and
//! `cluster fence watch` use this to end the wait for a host that has lost its power.
//!
//! | key | meaning |
//! |---|---|
//! | `runtime.silent.ID` | exists while the member is silent; a 64-bit number identifies the silence |
//! | `runtime.off.ID` | a client sets it to that number to remove the member; it is not stored |
//!
//! The ring probes for silence only while a client tracks the prefix `runtime.silent.`.

use std::collections::BTreeMap;

use confdb::Value;
use totem::{Instant, NodeId, NodeSet, Ring};

use super::map::KeyRefused;

/// Prefix of the keys of silent members.
pub(super) const SILENT: &str = "runtime.silent.";

/// Prefix of the keys that report a member as off.
pub(super) const OFF: &str = "runtime.off.";

#[derive(Debug, Default)]
pub(super) struct Silence {
    /// Time of the next round of probes; `None` while no client tracks the keys.
    pub(super) due: Option<Instant>,
    shown: BTreeMap<NodeId, Instant>,
    /// Nodes that were reported to be off on this node, and have not been on a ring since.
    pub(super) off: NodeSet,
}

impl Silence {
    /// Lets the ring probe. Returns whether the keys have changed.
    pub(super) fn probe(&mut self, now: Instant, ring: &mut Ring, is_tracked: bool) -> bool {
        self.due = is_tracked.then(|| ring.probe_for_silence(now));
        let silent = if is_tracked { ring.silent_members().clone() } else { BTreeMap::new() };
        std::mem::replace(&mut self.shown, silent) != self.shown
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = (String, Value)> {
        let key = |(node, since): (&NodeId, &Instant)| {
            (format!("{SILENT}{node}"), Value::U64(since.as_nanos()))
        };
        self.shown.iter().map(key)
    }

    /// Handles a report about the member whose id is `id`.
    pub(super) fn report_off(
        &mut self,
        now: Instant,
        ring: &mut Ring,
        id: &str,
        value: &Value,
    ) -> Result<(), KeyRefused> {
        let is_meant = |(node, since): &(&NodeId, &Instant)| {
            id.parse() == Ok(node.get()) && *value == Value::U64(since.as_nanos())
        };
        match self.shown.iter().find(is_meant) {
            Some((&node, &since)) if ring.report_off(now, node, since) => {
                self.off.insert(node);
                Ok(())
            }
            Some(_) | None => Err(KeyRefused::Absent(format!("{SILENT}{id}"))),
        }
    }
}
