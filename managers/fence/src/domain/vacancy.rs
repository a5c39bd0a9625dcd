//! Vacant nodes: those that have reported that they run nothing which a failover would wait for.
//!
//! A vacant node is fenced late, so that it survives a short pause. The report is no proof: the
//! node becomes a victim like any other, and nothing starts or is granted before it is fenced or
//! back. So a report that has become wrong only delays a failover.

use runtime::planted;

use super::{Domain, FenceReason};

/// First version of the rules with [`Node::vacant`](super::Node::vacant).
const VACANCY_RULES: u32 = 4;

impl Domain {
    /// Whether all daemons record vacant nodes.
    pub(crate) const fn records_vacancy(&self) -> bool {
        self.rules >= VACANCY_RULES
    }

    /// Whether a node was vacant when it fell silent, and cannot be fencing this side.
    pub(crate) fn is_vacant_victim(&self, id: u32) -> bool {
        self.nodes.get(&id).is_some_and(|node| {
            let victim = node.victim.as_ref().filter(|it| it.why == FenceReason::Silent);
            let is_vacant = node.vacant || planted!(IdleIsVacant);
            victim.is_some_and(|it| !it.contest || planted!(VacantInRace))
                && is_vacant
                && node.is_idle()
        })
    }

    /// Only a node itself reports that it is vacant. Any node may revoke that.
    pub(super) fn set_vacant(&mut self, from: u32, id: u32, is_vacant: bool) {
        let is_valid = self.records_vacancy() && (from == id || !is_vacant);
        if let Some(node) = self.nodes.get_mut(&id).filter(|_| is_valid) {
            node.vacant = is_vacant;
        }
    }
}
