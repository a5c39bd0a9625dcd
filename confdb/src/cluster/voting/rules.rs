//! Optional quorum rules of Corosync's votequorum that CMAN does not have. All are off by default.
//!
//! Combinations that allow a split brain are refused. Expected votes may only be lowered together
//! with `wait_for_all`, because then no node becomes quorate before it has met the others.

use core::num::NonZeroU32;
use core::time::Duration;

use super::super::nodes::ClusterNode;
use super::super::reader::Reader;
use super::super::schema::cman as rows;
use super::Voting;
use crate::error::Fault;
use crate::tree::Handle;

/// Maximum number of nodes in `auto_tie_breaker`.
const MAX_TIE_BREAKERS: usize = 128;

/// Quorum rules that CMAN does not have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rules {
    /// After a start or a loss of quorum, the cluster becomes quorate only when all nodes are
    /// members.
    pub wait_for_all: bool,
    /// After an even split, the half with this node stays quorate.
    pub tie_breaker: Option<TieBreaker>,
    /// Quorate members lower the expected votes to their own after this time without a change.
    pub last_man_standing: Option<Duration>,
    /// The votes of nodes that leave cleanly are no longer expected.
    pub allow_downscale: bool,
}

/// The node that decides an even split.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TieBreaker {
    /// The node with the lowest id.
    Lowest,
    /// The node with the highest id.
    Highest,
    /// The first of these nodes that was in the last quorate membership.
    List(Vec<NonZeroU32>),
}

pub(super) fn read(reader: &mut Reader<'_>, cman: Option<Handle>, nodes: &[ClusterNode]) -> Rules {
    let standing = reader.is_enabled(cman, &rows::LAST_MAN_STANDING);
    let window = reader.duration_or_default(cman, &rows::LAST_MAN_STANDING_WINDOW);
    Rules {
        wait_for_all: reader.is_enabled(cman, &rows::WAIT_FOR_ALL),
        tie_breaker: tie_breaker(reader, cman, nodes),
        last_man_standing: window.filter(|_| standing),
        allow_downscale: reader.is_enabled(cman, &rows::ALLOW_DOWNSCALE),
    }
}

/// Parses `lowest`, `highest`, or a list of node ids in order of preference. `0` means none.
fn tie_breaker(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    nodes: &[ClusterNode],
) -> Option<TieBreaker> {
    let key = Some("auto_tie_breaker");
    let text = reader.text(cman, "auto_tie_breaker")?;
    match text.as_str() {
        "0" => return None,
        "lowest" => return Some(TieBreaker::Lowest),
        "highest" => return Some(TieBreaker::Highest),
        _ => {}
    }
    let mut list: Vec<NonZeroU32> = Vec::new();
    let words = text.split([',', ' ']).filter(|word| !word.is_empty());
    for word in words.take(MAX_TIE_BREAKERS + 1) {
        let Some(id) = word.parse().ok().filter(|_| list.len() < MAX_TIE_BREAKERS) else {
            let expected = "0, lowest, highest or ids of nodes";
            reader.error(cman, key, Fault::value(&text, expected));
            return None;
        };
        if !list.contains(&id) {
            list.push(id);
        }
    }
    if list.is_empty() {
        reader.error(cman, key, Fault::value(&text, "0, lowest, highest or ids of nodes"));
        return None;
    }
    // Invalid nodes are missing in the list. Corosync accepts unknown ids.
    if !reader.has_errors() && reader.tree().original().is_none() {
        for id in list.iter().filter(|id| !nodes.iter().any(|node| node.id == **id)) {
            let what = format!("\"{id}\" is not the id of a node");
            reader.error(cman, key, Fault::new(what));
        }
    }
    Some(TieBreaker::List(list))
}

/// Reports all invalid combinations of rules.
pub(super) fn check(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    voting: &Voting,
    nodes: &[ClusterNode],
) {
    let Rules { wait_for_all, tie_breaker, last_man_standing, allow_downscale } = &voting.rules;
    let lowering =
        [("last_man_standing", last_man_standing.is_some()), ("allow_downscale", *allow_downscale)];
    let refuse = |reader: &mut Reader<'_>, key: &str, what: String| {
        reader.error(cman, Some(key), Fault::new(what));
    };
    if tie_breaker.is_some() && voting.two_node {
        let what = "auto_tie_breaker with two_node: each node can continue alone".to_owned();
        refuse(reader, "auto_tie_breaker", what);
    }
    for (key, _) in lowering.into_iter().filter(|(_, on)| *on) {
        if voting.two_node {
            refuse(reader, key, format!("{key} with two_node: each node can continue alone"));
        } else if !wait_for_all {
            let what = format!(
                "{key} needs wait_for_all=\"1\": otherwise the missing nodes could also become \
                 quorate"
            );
            refuse(reader, key, what);
        }
    }
    if last_man_standing.is_some() {
        for node in nodes.iter().filter(|node| node.votes != 1) {
            let (name, votes) = (&node.name, node.votes);
            let what =
                format!("last_man_standing needs one vote per node: {name} has \"{votes}\" votes");
            reader.error(Some(node.object), Some("votes"), Fault::new(what).expected("1"));
        }
    }
    let window = reader.text(cman, "last_man_standing_window").is_some();
    if window && last_man_standing.is_none() {
        let what = "last_man_standing_window without last_man_standing has no effect";
        reader.warning(cman, Some("last_man_standing_window"), Fault::new(what));
    }
    if reader.tree().find(&super::quorum_device()).is_empty() {
        return;
    }
    if tie_breaker.is_some() {
        let what =
            "auto_tie_breaker cannot be combined with a quorum device: both break ties".to_owned();
        refuse(reader, "auto_tie_breaker", what);
    }
    for (key, _) in lowering.into_iter().filter(|(_, on)| *on) {
        refuse(
            reader,
            key,
            format!("{key} cannot be combined with a quorum device: its votes must be expected"),
        );
    }
}

#[cfg(test)]
mod tests;
