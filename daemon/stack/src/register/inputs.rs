//! The facts about members and votes by which the register chooses its voters.

use quorum::register::{Inputs, name_digest};
use totem::NodeId;

use crate::members::Members;

/// `has_id` says whether the configuration has a cluster id.
pub(super) fn of(members: &Members, has_id: bool) -> Inputs {
    let names = members.nodes.names().filter(|_| !has_id);
    let quorum = members.voting.quorum();
    let votes = |node: NodeId| u64::from(quorum.voter(node).votes.get());
    let mut configured: Vec<NodeId> = members.nodes.configured().collect();
    let voting = configured.iter().filter(|it| votes(**it) > 0).map(|it| it.get()).collect();
    configured.sort_by_key(|it| std::cmp::Reverse(votes(*it)));
    let mut inputs = Inputs {
        is_member: members.nodes.is_admitted(members.nodes.me()),
        is_quorate: members.is_quorate(),
        is_leaving: false,
        has_witness: quorum.config().witness().is_some(),
        needs_most: false,
        configured: configured.iter().map(|it| it.get()).collect(),
        voting,
        names: names.map(|(id, name)| (id.get(), name_digest(name))).collect(),
    };
    let sum = |nodes: &[NodeId]| nodes.iter().copied().map(votes).sum::<u64>();
    let verdict = quorum.verdict();
    // A device that is absent now has the votes that are expected beyond those of the nodes.
    let beyond = u64::from(verdict.expected.get()).saturating_sub(sum(&configured));
    let half = sum(&configured[..inputs.voting.len() / 2]);
    let leave = members.agreed_leave();
    let lowers_votes = leave.is_some_and(|it| it.remove || quorum.rules().allow_downscale);
    inputs.needs_most = half + beyond.max(verdict.device.get().into())
        < verdict.needed.get().into()
        && (quorum.rules().tie_breaker.is_none() || inputs.voting.len() % 2 == 1)
        && !lowers_votes;
    // Where a stop changes no voter, it needs no round.
    inputs.is_leaving = leave.is_some() && !inputs.needs_most;
    inputs
}
