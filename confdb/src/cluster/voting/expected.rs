//! Checks `expected_votes` against the votes of the nodes and the quorum device, and replaces a
//! number that allows two quorate partitions by their sum.

use super::super::reader::Reader;
use super::Voting;
use crate::cluster::Cluster;
use crate::error::Fault;
use crate::hazard::Hazard;
use crate::tree::Handle;

const KEY: Option<&str> = Some("expected_votes");

/// Call this when the nodes and the quorum disk are read.
pub(in crate::cluster) fn settle(
    reader: &mut Reader<'_>,
    cman: Option<Handle>,
    cluster: &mut Cluster,
) {
    // Invalid nodes are missing in the list, which would cause misleading problems.
    if reader.has_errors() {
        return;
    }
    let Cluster { voting, nodes, quorum_disk, .. } = cluster;
    if voting.two_node {
        return check_two_node(reader, cman, voting);
    }
    // A disk and another device can vote for different partitions, so both are expected.
    let devices = voting.device_votes.into_iter().chain(quorum_disk.as_ref().map(|it| it.votes));
    let device = devices.reduce(u32::saturating_add);
    let all = nodes.iter().map(|node| node.votes).chain(device).fold(0, u32::saturating_add);
    let expected = voting.expected_votes;
    if allows_two_quorums(voting, all) {
        voting.literal = voting.literal.or(Some(voting.counting()));
        voting.expected_votes = all;
        if voting.expected_votes_configured.is_some() {
            let what = format!(
                "\"{expected}\" would let two partitions be quorate, so all {all} votes are \
                 expected"
            );
            let fault = Fault::new(what).expected(format!("{all}, or no expected_votes"));
            reader.hazard(Hazard::LowExpectedVotes, cman, KEY, fault);
        }
    } else if expected / 2 + 1 > all && device.is_none() {
        let what = format!("\"{expected}\" is too high: even all nodes together are not quorate");
        reader.warning(cman, KEY, Fault::new(what).expected(all.to_string()));
    }
}

/// Whether `all` votes suffice for two quorums. With `allow_downscale`, a low number is the limit
/// of downscaling, and `wait_for_all` keeps the other nodes from a quorum.
fn allows_two_quorums(voting: &Voting, all: u32) -> bool {
    let expected = voting.expected_votes;
    let has_ties = voting.rules.tie_breaker.is_some();
    expected < all && (expected / 2 < all / 2 || has_ties) && !voting.rules.allow_downscale
}

fn check_two_node(reader: &mut Reader<'_>, cman: Option<Handle>, voting: &Voting) {
    match voting.expected_votes_configured {
        _ if reader.tree().original().is_some() => {}
        None => {
            let what = "two_node without expected_votes=\"1\": status shows 2 expected votes";
            reader.warning(cman, Some("two_node"), Fault::new(what));
        }
        Some(1) => {}
        Some(expected) => {
            let what = format!("\"{expected}\" has no effect with two_node: one node is enough");
            reader.warning(cman, KEY, Fault::new(what).expected("1"));
        }
    }
}
