//! Votes of a new configuration that apply only when nodes have joined that wait for it.
//!
//! A node can be on the ring without being a member, because it has another version of the
//! configuration. It joins a moment after the members have switched to a version that it can use.
//! If the members need its votes, they would lose their quorum for this moment, and all services
//! would stop. So they count by the old votes until it has joined.
//!
//! This cannot make a second partition quorate. The nodes on the ring have a majority of the new
//! votes, so the other nodes are not quorate by them. The delay ends with the ring.

use totem::NodeSet;

use super::Quorum;
use crate::config::Config;

/// Vote settings that do not apply yet.
#[derive(Clone, Debug)]
pub(super) struct Deferred {
    /// The new configuration; `None` on a node that replays the change and already uses it.
    config: Option<Config>,
    /// Nodes on the ring that can join with it.
    waiting: NodeSet,
}

impl Quorum {
    /// Applies a new configuration like [`Quorum::reconfigure`]. If the members need the votes of
    /// nodes in `waiting`, they keep the old settings until those have joined.
    ///
    /// # Panics
    /// As [`Quorum::reconfigure`].
    pub fn reconfigure_with(&mut self, config: &Config, waiting: &NodeSet) {
        self.deferred = None;
        if self.needs(config, waiting) {
            let (config, waiting) = (Some(config.clone()), waiting.clone());
            self.deferred = Some(Deferred { config, waiting });
        } else {
            self.reconfigure(config);
        }
    }

    /// Replays [`Quorum::reconfigure_with`] on a node that already uses the new configuration:
    /// discards vote settings that operators changed at runtime.
    pub fn replay_reconfiguration(&mut self, waiting: &NodeSet) {
        self.deferred = None;
        if self.needs(&self.config, waiting) {
            self.deferred = Some(Deferred { config: None, waiting: waiting.clone() });
        } else {
            self.discard_runtime_settings();
        }
    }

    /// Applies deferred settings, whether the waiting nodes have joined or not.
    pub fn end_deferral(&mut self) {
        if let Some(deferred) = self.deferred.take() {
            self.apply(deferred, &NodeSet::new());
        }
    }

    /// Applies deferred settings unless they still need nodes that are waiting.
    pub(super) fn review_deferred(&mut self) {
        if let Some(deferred) = self.deferred.take() {
            let waiting = deferred.waiting.clone();
            self.apply(deferred, &waiting);
        }
    }

    fn apply(&mut self, deferred: Deferred, waiting: &NodeSet) {
        match deferred.config {
            Some(config) => self.reconfigure_with(&config, waiting),
            None => self.replay_reconfiguration(waiting),
        }
    }

    /// Replaces the deferred settings by those of a newer file with the same votes. Returns whether
    /// there are any.
    pub(super) fn replace_deferred(&mut self, config: &Config) -> bool {
        let deferred = self.deferred.as_mut().and_then(|deferred| deferred.config.as_mut());
        deferred.map(|deferred| deferred.clone_from(config)).is_some()
    }

    /// A copy where these nodes are members as well, to predict the effect of a configuration
    /// that lets them join.
    #[must_use]
    pub fn with_members(&self, nodes: &NodeSet) -> Self {
        let mut copy = self.clone();
        for &node in nodes.iter().filter(|node| !self.electorate.voter(**node).present) {
            copy.electorate.enter(node, copy.config.expected);
        }
        copy
    }

    /// Whether the members are quorate, and stay so under this configuration only together with the
    /// waiting nodes.
    fn needs(&self, config: &Config, waiting: &NodeSet) -> bool {
        self.verdict.quorate
            && !self.what_if_configured(config).quorate
            && self.with_members(waiting).what_if_configured(config).quorate
    }
}
