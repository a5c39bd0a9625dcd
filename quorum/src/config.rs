//! Configuration of the vote counter: votes of each node, expected votes, and rules.
//!
//! [`Config::new`] and [`Config::with_rules`] refuse combinations that cannot be counted by. The
//! errors of `two_node` have CMAN's texts.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::time::Duration;

use totem::NodeId;

use crate::digest::Digest;
use crate::error::ConfigError;
#[cfg(feature = "planted")]
use crate::planted::Planted;
use crate::rule::tie::TieBreaker;
use crate::votes::Votes;

/// Default heartbeat timeout of a quorum device.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(10);

/// Default time within which a witness has to vote on a new membership.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// Default time for the vote of the configured witness, from the start of the new ring. A partition
/// that cannot reach the witness reports its quorum for this long beside the winner.
const VOTE_TIMEOUT: Duration = Duration::from_secs(4);

/// A valid configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    pub(crate) me: NodeId,
    pub(crate) votes: BTreeMap<NodeId, Votes>,
    pub(crate) expected: Votes,
    /// Expected votes without those of the quorum device, unless the file sets `expected_votes`.
    pub(crate) expected_without_device: Votes,
    /// The `expected_votes` of the file. Unlike `expected`, they are the same on all members.
    pub(crate) expected_in_file: Option<Votes>,
    pub(crate) device: Option<Votes>,
    pub(crate) witness: Option<Witness>,
    /// The expected votes are the sum of the votes of the nodes and the device.
    derives_expected: bool,
    pub(crate) two_node: bool,
    pub(crate) rules: Rules,
    /// Only for a `corosync.conf`: the digest of its rules as they are written.
    corosync_digest: Option<u64>,
    pub(crate) device_timeout: Duration,
    pub(crate) sync_timeout: Duration,
    pub(crate) vote_timeout: Duration,
    pub(crate) no_node_list: bool,
    /// See [`Config::with_never_waits`].
    pub(crate) never_waits: bool,
    /// The settings that are not in force: the literal ones, or the safe ones if `is_literal`.
    other_meaning: Option<Meaning>,
    /// A member has no safe meaning for unsafe files: see [`crate::safe_count`].
    pub(crate) is_literal: bool,
    #[cfg(feature = "planted")]
    pub(crate) planted: Option<Planted>,
}

/// The fields of a [`Config`] in which the literal and the safe meaning of a file can differ.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Meaning {
    pub(crate) expected: Votes,
    expected_without_device: Votes,
    expected_in_file: Option<Votes>,
    pub(crate) two_node: bool,
    wait_for_all: bool,
}

/// The witness that `cluster-witness` asks for its vote.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Witness {
    /// The only name under which a device may register.
    pub(crate) url: String,
    pub(crate) endpoint: Option<String>,
}

/// Quorum rules that CMAN does not have, named as in Corosync's votequorum. All are off by default.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rules {
    /// After a start, or after losing quorum, a node becomes quorate only when all nodes are
    /// present, or by joining a quorate partition.
    pub wait_for_all: bool,
    /// In an even split, the side with this node is quorate with half of the votes.
    pub tie_breaker: Option<TieBreaker>,
    /// After this time without a membership change, quorate members lower the expected votes to
    /// those present.
    pub last_man_standing: Option<Duration>,
    /// Quorate members no longer expect the votes of a node that left cleanly.
    pub allow_downscale: bool,
}

impl Rules {
    /// Hash of the rules, to compare nodes: equal rules have equal digests.
    pub(crate) fn digest(&self) -> u64 {
        let Self { wait_for_all, tie_breaker, last_man_standing, allow_downscale } = self;
        let mut digest = Digest::default();
        digest.add(u64::from(*wait_for_all));
        digest.add(u64::from(*allow_downscale));
        digest.add(u64::from(last_man_standing.is_some()));
        match tie_breaker {
            None => digest.add(0),
            Some(TieBreaker::Lowest) => digest.add(1),
            Some(TieBreaker::Highest) => digest.add(2),
            Some(TieBreaker::List(list)) => {
                digest.add(3);
                list.iter().for_each(|node| digest.add(node.get().into()));
            }
        }
        digest.value()
    }

    /// Whether a rule lets a minority of the nodes be quorate, which a quorum device could outvote.
    #[must_use]
    pub const fn excludes_device(&self) -> bool {
        self.tie_breaker.is_some() || self.lowers_expected()
    }

    /// Whether a rule lowers the expected votes at runtime.
    pub(crate) const fn lowers_expected(&self) -> bool {
        self.last_man_standing.is_some() || self.allow_downscale
    }
}

impl Config {
    /// The configuration of node `me`, given the votes of every configured node. `expected` is
    /// `expected_votes` of the file, or `None` for the sum of all votes. `two_node` lets each of
    /// two nodes stay quorate alone. It requires exactly two nodes with one vote each.
    ///
    /// # Errors
    /// `me` is not among the nodes, or two-node mode does not fit them.
    pub fn new(
        me: NodeId,
        votes: BTreeMap<NodeId, Votes>,
        expected: Option<Votes>,
        two_node: bool,
    ) -> Result<Self, ConfigError> {
        let own = *votes.get(&me).ok_or(ConfigError::Unlisted(me))?;
        let total = Votes::sum(votes.values().copied());
        if two_node {
            let misfit = ConfigError::NotTwoNodes { nodes: votes.len(), votes: total };
            if votes.len() != 2 {
                return Err(misfit);
            }
            if own != Votes::ONE {
                return Err(ConfigError::NotOneVote(own));
            }
            if total != 2 {
                return Err(misfit);
            }
        }
        let derives_expected = expected.is_none() && !two_node;
        // A sum above 32 bits cannot be stored exactly. Saturation is safe, because a quorum is
        // also more than half of the votes present.
        let expected = expected.unwrap_or(Votes::saturated(total));
        Ok(Self {
            me,
            votes,
            expected,
            expected_without_device: expected,
            expected_in_file: None,
            device: None,
            witness: None,
            derives_expected,
            two_node,
            rules: Rules::default(),
            corosync_digest: None,
            device_timeout: DEVICE_TIMEOUT,
            sync_timeout: SYNC_TIMEOUT,
            vote_timeout: VOTE_TIMEOUT,
            no_node_list: false,
            never_waits: false,
            other_meaning: None,
            is_literal: false,
            #[cfg(feature = "planted")]
            planted: None,
        })
    }

    /// Adds the `expected_votes` of a `corosync.conf`. An option may have replaced them here.
    #[must_use]
    pub const fn with_expected_in_file(mut self, votes: Option<Votes>) -> Self {
        self.expected_in_file = votes;
        self
    }

    /// Counts votes as Corosync does, for a `corosync.conf`. Replaces two-node mode and the rules,
    /// in any combination. `written` are the rules before Corosync resolves their conflicts.
    /// Nodes compare the digest of these.
    #[must_use]
    pub fn with_corosync_rules(self, two_node: bool, rules: Rules, written: &Rules) -> Self {
        Self { two_node, rules, corosync_digest: Some(written.digest()), ..self }
    }

    /// Sets whether a `corosync.conf` has `wait_for_all: 0`. Only that lets a node of a pair start
    /// alone although its record lists the other one.
    #[must_use]
    pub const fn with_never_waits(mut self, never_waits: bool) -> Self {
        self.never_waits = never_waits;
        self
    }

    /// Adds the count of the last release for an unsafe file: see [`crate::safe_count`]. Call this
    /// after the rules and the device are set in both.
    #[must_use]
    pub fn with_literal(self, literal: &Self) -> Self {
        Self { other_meaning: Some(literal.meaning()), ..self }
    }

    const fn meaning(&self) -> Meaning {
        Meaning {
            expected: self.expected,
            expected_without_device: self.expected_without_device,
            expected_in_file: self.expected_in_file,
            two_node: self.two_node,
            wait_for_all: self.rules.wait_for_all,
        }
    }

    /// The settings by which the last release counts.
    pub(crate) fn literal(&self) -> Meaning {
        self.other_meaning.filter(|_| !self.is_literal).unwrap_or(self.meaning())
    }

    /// This configuration in its literal or in its safe meaning.
    pub(crate) fn taken(&self, is_literal: bool) -> Self {
        let Some(other) = self.other_meaning.filter(|_| is_literal != self.is_literal) else {
            return Self { is_literal, ..self.clone() };
        };
        Self {
            expected: other.expected,
            expected_without_device: other.expected_without_device,
            expected_in_file: other.expected_in_file,
            two_node: other.two_node,
            rules: Rules { wait_for_all: other.wait_for_all, ..self.rules.clone() },
            other_meaning: Some(self.meaning()),
            is_literal,
            ..self.clone()
        }
    }

    /// Whether this is the result of [`Config::with_corosync_rules`].
    #[must_use]
    pub const fn is_corosync(&self) -> bool {
        self.corosync_digest.is_some()
    }

    /// Whether a node is configured.
    #[must_use]
    pub fn has(&self, node: NodeId) -> bool {
        self.votes.contains_key(&node)
    }

    /// Digest of the rules, which is the same in all releases.
    pub(crate) fn rules_digest(&self) -> u64 {
        self.corosync_digest.unwrap_or_else(|| self.rules.digest())
    }

    /// Adds a quorum device with this many votes. They are expected in addition to those of the
    /// nodes, unless the file sets `expected_votes`.
    #[must_use]
    pub fn with_device(mut self, votes: Votes) -> Self {
        self.device = Some(votes);
        if self.derives_expected {
            self.expected =
                Votes::saturated(self.expected_without_device.to_u64() + votes.to_u64());
        }
        self
    }

    /// Adds a witness: a quorum device with one vote, whose name is `url`. Every node expects the
    /// vote by itself, without a request of a member.
    #[must_use]
    pub fn with_witness(self, url: String, endpoint: Option<String>) -> Self {
        let config = self.with_device(Votes::ONE);
        let witness = Some(Witness { url, endpoint });
        Self { witness, expected_without_device: config.expected, ..config }
    }

    /// The URL of the witness, if one is configured.
    #[must_use]
    pub fn witness(&self) -> Option<&str> {
        self.witness.as_ref().map(|witness| witness.url.as_str())
    }

    /// Adds rules that CMAN does not have.
    ///
    /// # Errors
    /// The rules contradict each other or do not fit the nodes.
    pub fn with_rules(mut self, rules: Rules) -> Result<Self, ConfigError> {
        if self.two_node && rules.tie_breaker.is_some() {
            return Err(ConfigError::TieBreakerInTwoNode);
        }
        if self.two_node && rules.lowers_expected() {
            return Err(ConfigError::LoweringInTwoNode);
        }
        if rules.lowers_expected() && !rules.wait_for_all {
            return Err(ConfigError::LoweringWithoutWait);
        }
        let standing = rules.last_man_standing.is_some();
        if let Some((&node, &votes)) =
            self.votes.iter().find(|(_, votes)| standing && **votes != Votes::ONE)
        {
            return Err(ConfigError::LastManNeedsOneVote { node, votes });
        }
        if let Some(TieBreaker::List(list)) = &rules.tie_breaker {
            if list.is_empty() {
                return Err(ConfigError::EmptyTieBreaker);
            }
            if let Some(&node) = list.iter().find(|node| !self.votes.contains_key(node)) {
                return Err(ConfigError::Unlisted(node));
            }
        }
        self.rules = rules;
        Ok(self)
    }

    /// Changes the heartbeat timeout of the quorum device.
    #[must_use]
    pub const fn with_device_timeout(mut self, timeout: Duration) -> Self {
        self.device_timeout = timeout;
        self
    }

    /// Changes the time within which a witness has to vote on a new membership.
    #[must_use]
    pub const fn with_sync_timeout(mut self, timeout: Duration) -> Self {
        self.sync_timeout = timeout;
        self.vote_timeout = timeout;
        self
    }

    /// Starts without a configured node list (`cman_tool join -X`): each member announces its own
    /// votes. All members must run in this mode; their configuration versions keep other nodes out.
    #[must_use]
    pub const fn without_node_list(mut self) -> Self {
        self.no_node_list = true;
        self
    }

    /// Enables a deliberate bug, to test that the simulator finds it.
    #[cfg(feature = "planted")]
    #[must_use]
    pub const fn with_planted(mut self, bug: Planted) -> Self {
        self.planted = Some(bug);
        self
    }

    /// Id of this node.
    #[must_use]
    pub const fn me(&self) -> NodeId {
        self.me
    }

    /// Expected votes of this node.
    #[must_use]
    pub const fn expected(&self) -> Votes {
        self.expected
    }

    /// Whether two-node mode is configured.
    #[must_use]
    pub const fn two_node(&self) -> bool {
        self.two_node
    }

    /// Whether a quorum device is configured.
    #[must_use]
    pub const fn has_device(&self) -> bool {
        self.device.is_some()
    }

    /// The rules that CMAN does not have.
    #[must_use]
    pub const fn rules(&self) -> &Rules {
        &self.rules
    }
}

#[cfg(test)]
mod tests;
