//! Announces that this node gives unsafe files a safe meaning: see [`quorum::safe_count`].

use quorum::Quorum;
use totem::NodeId;

use crate::sync::States;
use crate::wire::ServiceId;

/// The first piece of the state of the voting service. The last release reads node ids of four
/// bytes there, and ignores a shorter rest.
pub(super) const SUPPORT: [u8; 1] = [1];

/// Call this before the votes of the ring are counted.
pub(super) fn begin(quorum: &mut Quorum, states: &States) {
    let supports =
        |node: &NodeId| states.piece(ServiceId::Voting, *node).is_some_and(|it| it[..] == SUPPORT);
    quorum::safe_count::begin(quorum, states.members.iter().all(supports));
}
