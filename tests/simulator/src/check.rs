//! Checkers for the properties of Extended Virtual Synchrony, Totem, quorum and process groups.
//!
//! Each file below `check/` contains one property from the literature. All of them check every
//! event of every node, so a violation is reported at the event that causes it, while the trace
//! still shows the reason. Only convergence is checked at the end of a run. The checkers see what a
//! client of the node sees, never the internal state of a stack.
//!
//! - L. E. Moser, Y. Amir, P. M. Melliar-Smith, D. A. Agarwal, "Extended Virtual Synchrony", ICDCS
//!   1994. The numbers of properties are those of its section 3.
//! - Y. Amir, L. E. Moser, P. M. Melliar-Smith, D. A. Agarwal, P. Ciarfella, "The Totem Single-Ring
//!   Ordering and Membership Protocol", ACM TOCS 13(4), 1995: properties S1 to S5.

pub mod agreed_order;
pub mod causal_order;
pub mod configurations;
pub mod failure_atomicity;
pub mod group;
pub mod groups;
pub mod history;
pub mod liveness;
pub mod no_invention;
pub mod order_graph;
pub mod partitions;
pub mod quorum;
pub mod reasons;
pub mod safe_delivery;
pub mod self_delivery;
pub mod synchronization;
pub mod total_order;
pub mod versions;

use totem::{Cause, RingId};

use self::configurations::Configurations;
use self::failure_atomicity::FailureAtomicity;
use self::groups::Groups;
use self::history::{History, Seen};
use self::liveness::Missing;
use self::partitions::Partitions;
use self::quorum::{CountEvent, Counting, Quorum};
use self::reasons::Reasons;
use self::safe_delivery::SafeDelivery;
use self::total_order::TotalOrder;
use self::versions::Versions;
use crate::message::MessageId;

/// A violated property, with the nodes and messages that show it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Breach {
    /// Indices of the nodes.
    pub nodes: Vec<usize>,
    pub messages: Vec<MessageId>,
    pub detail: String,
}

impl Breach {
    fn new(
        nodes: impl IntoIterator<Item = usize>,
        messages: impl IntoIterator<Item = MessageId>,
        detail: impl Into<String>,
    ) -> Self {
        let mut nodes: Vec<usize> = nodes.into_iter().collect();
        nodes.dedup();
        Self { nodes, messages: messages.into_iter().collect(), detail: detail.into() }
    }

    /// A violation at one node, for callers that report the detail separately.
    #[must_use]
    pub fn of(node: usize) -> Self {
        Self::about([node], "")
    }

    fn about(nodes: impl IntoIterator<Item = usize>, detail: impl Into<String>) -> Self {
        Self::new(nodes, [], detail)
    }
}

/// Result of a check.
pub type CheckResult = Result<(), Breach>;

/// All checkers and their state.
#[derive(Clone, Debug)]
pub struct Checks {
    history: History,
    configurations: Configurations,
    failure_atomicity: FailureAtomicity,
    /// Events of process groups are passed to this checker directly.
    pub groups: Groups,
    quorum: Quorum,
    reasons: Reasons,
    safe_delivery: SafeDelivery,
    sides: Partitions,
    total_order: TotalOrder,
    versions: Versions,
}

impl Checks {
    /// Checkers for nodes with these votes.
    #[must_use]
    pub fn new(votes: Vec<u32>, two_node: bool) -> Self {
        let nodes = votes.len();
        Self {
            history: History::new(nodes),
            configurations: Configurations::default(),
            failure_atomicity: FailureAtomicity::default(),
            groups: Groups::default(),
            quorum: Quorum::new(votes, two_node),
            reasons: Reasons::default(),
            safe_delivery: SafeDelivery::default(),
            sides: Partitions::new(false),
            total_order: TotalOrder::new(nodes),
            versions: Versions::new(nodes),
        }
    }

    /// Sets whether the configuration keeps out nodes with state (`disallowed`).
    #[must_use]
    pub fn with_disallowed(self, keeps_out: bool) -> Self {
        Self { sides: Partitions::new(keeps_out), ..self }
    }

    /// Sets the rules for counting votes.
    #[must_use]
    pub fn counting(mut self, counting: Counting) -> Self {
        self.quorum = self.quorum.counting(counting);
        self
    }

    /// Sets the expected votes in the configuration file of each node.
    #[must_use]
    pub fn expecting(mut self, expected: Vec<u64>) -> Self {
        self.quorum = self.quorum.expecting(expected);
        self
    }

    #[must_use]
    pub const fn history(&self) -> &History {
        &self.history
    }

    #[must_use]
    pub const fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Checks one event against every property, then records it.
    ///
    /// # Errors
    /// The name of the violated property, and the violation.
    pub fn observe(&mut self, seen: &Seen<'_>) -> Result<(), (&'static str, Breach)> {
        let history = &self.history;
        let named = |name: &'static str| move |breach: Breach| (name, breach);
        self.configurations.judge(history, seen).map_err(named(configurations::NAME))?;
        no_invention::judge(history, seen).map_err(named(no_invention::NAME))?;
        self.versions.judge_members(history, seen).map_err(named(versions::NAME))?;
        let alike = self.versions.is_unchanged();
        synchronization::judge(history, seen, alike).map_err(named(synchronization::NAME))?;
        self.sides.judge(history, seen, alike).map_err(named(partitions::NAME))?;
        agreed_order::judge(history, seen).map_err(named(agreed_order::NAME))?;
        causal_order::judge(history, seen).map_err(named(causal_order::NAME))?;
        self_delivery::judge(history, seen).map_err(named(self_delivery::NAME))?;
        self.safe_delivery.judge(history, seen).map_err(named(safe_delivery::NAME))?;
        self.failure_atomicity.judge(history, seen).map_err(named(failure_atomicity::NAME))?;
        self.total_order.judge(seen).map_err(named(total_order::NAME))?;
        self.quorum.judge(history, self.versions.of(seen.node), seen)?;
        self.history.enter(seen);
        Ok(())
    }

    /// Checks a vote count that a node announced.
    ///
    /// # Errors
    /// The name of the violated property, and the violation.
    pub fn observe_count(
        &mut self,
        node: usize,
        counted: CountEvent,
    ) -> Result<(), (&'static str, Breach)> {
        self.quorum.judge_count(node, counted).map_err(|breach| (quorum::NAME, breach))
    }

    /// Checks why a node left its last ring. The caller does this when the node is in the next
    /// ring.
    ///
    /// # Errors
    /// The name of the violated property, and the violation.
    pub fn observe_reason(
        &mut self,
        node: usize,
        ring: RingId,
        cause: Cause,
    ) -> Result<(), (&'static str, Breach)> {
        let finding = self.reasons.judge(&self.history, node, ring, cause);
        finding.map_err(|breach| (reasons::NAME, breach))
    }

    /// Checks an event of the cluster configuration.
    ///
    /// # Errors
    /// The name of the violated property, and the violation.
    pub fn observe_version(
        &mut self,
        node: usize,
        event: versions::Event,
    ) -> Result<(), (&'static str, Breach)> {
        self.versions.judge(node, event).map_err(|breach| (versions::NAME, breach))
    }

    /// Reason why a healed cluster has not converged; `None` after convergence.
    #[must_use]
    pub fn missing(&self) -> Option<Missing> {
        liveness::missing(&self.history, &self.quorum).or_else(|| {
            let (nodes, detail) = self.versions.missing(self.history.alive())?;
            Some(Missing::Membership { nodes, detail })
        })
    }
}

#[cfg(test)]
mod tests;
