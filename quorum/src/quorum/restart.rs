//! A switch to a `corosync.conf` that a member was restarted with. As in Corosync, votes that the
//! file adds are expected only when they are present.
//!
//! The file and the lower number apply in one step. A verdict between them could lack the quorum,
//! and would restart `wait_for_all`.

use totem::NodeSet;

use super::Quorum;
use crate::config::Config;
use crate::rule::majority;
use crate::votes::Votes;

/// The votes to expect with this file, which lets the nodes in `waiting` join. `None` if an
/// ordinary reload applies: the file adds no absent votes, or it adds votes of a device, which
/// could go to another partition, or the members would have no quorum.
#[must_use]
pub fn expected(quorum: &Quorum, config: &Config, waiting: &NodeSet) -> Option<Votes> {
    let present = quorum.with_members(waiting).what_if_configured(config).present;
    let votes = quorum.verdict.expected.max(present);
    let mut trial = quorum.clone();
    reconfigure(&mut trial, config, votes);
    let keeps_quorum = quorum.verdict.quorate && trial.verdict.quorate;
    let adds_nodes = votes < config.expected && config.device <= quorum.config.device;
    (quorum.follows_corosync() && keeps_quorum && adds_nodes).then_some(votes)
}

/// Whether each majority of `expected` overlaps with each majority of the votes of the file.
#[must_use]
pub fn majorities_overlap(config: &Config, expected: Votes) -> bool {
    let all = config.expected.to_u64();
    majority(expected.to_u64(), 0) + majority(all, 0) > all
}

/// Like [`Quorum::reconfigure`], with the result of [`expected`] on the proposing member.
pub fn reconfigure(quorum: &mut Quorum, config: &Config, expected: Votes) {
    quorum.deferred = None;
    quorum.apply_config(config, Some(expected));
}

/// Replays [`reconfigure`] on a node that already uses the file.
pub fn replay(quorum: &mut Quorum, expected: Votes) {
    quorum.deferred = None;
    quorum.count_by_config(expected);
}
